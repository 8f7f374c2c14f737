//! Reports that are computed from the state: the scheduler's queue, what is wrong, the loss of nodes, and the facts of claims and directories.

use axum::response::Response;
use bosun_core::access::rbac::AccessRequest;
use bosun_core::problems::ProblemReport;
use bosun_core::rehearsal;
use bosun_core::volumes::bin::BinEntry;
use bosun_core::volumes::{ClaimFacts, UnclaimedDirectory, lines};
use bosun_proto::api::NodeLossRequest;
use bosun_proto::{Key, Kind};
use bosun_scheduler::{DataPlacement, QueueReport};
use http::{Method, StatusCode};
use serde_json::json;

use super::Rest;
use super::query::Query;
use super::responses::{RestError, json_response};
use crate::replica::Freshness;

/// A path that names a report of a namespace, or of all.
pub(super) struct ReportPath<'a> {
    /// Empty for all namespaces.
    namespace: &'a str,
    report: Report,
}

enum Report {
    Queue,
    Problems,
    Claims,
    /// Where the pod of the claim in the query could run, if its data were there.
    Placement,
    Directories,
    /// What would happen if the nodes in the query died.
    NodeLoss,
}

/// Whether the path names the facts of claims or directories. Only the leader has the agents' measurements.
pub(crate) fn is_claims_report(path: &str) -> bool {
    ReportPath::parse(path).is_some_and(|path| matches!(path.report, Report::Claims | Report::Directories))
}

impl<'a> ReportPath<'a> {
    /// `None` for all other paths.
    pub(super) fn parse(path: &'a str) -> Option<Self> {
        let rest = path.strip_prefix("/apis/bosun.dev/v1/")?;
        let (namespace, name) = match rest.strip_prefix("namespaces/") {
            Some(rest) => rest.split_once('/')?,
            None => ("", rest),
        };
        let report = match name {
            "queue" => Report::Queue,
            "problems" => Report::Problems,
            "nodeloss" => Report::NodeLoss,
            "claims" => Report::Claims,
            "placement" if !namespace.is_empty() => Report::Placement,
            "directories" if namespace.is_empty() => Report::Directories,
            _ => return None,
        };
        Some(Self { namespace, report })
    }

    /// Each report is a summary of pods or claims, so it needs the right to list all of these.
    pub(super) fn access(&self) -> AccessRequest<'_> {
        let kind = match self.report {
            Report::Queue | Report::Problems | Report::Placement | Report::NodeLoss => Kind::Pod,
            Report::Claims => Kind::PersistentVolumeClaim,
            // They belong to no namespace, and a new volume with the name of one gets its data.
            Report::Directories => return AccessRequest::on_kind("create", Kind::PersistentVolume, "", ""),
        };
        AccessRequest::on_kind("list", kind, self.namespace, "")
    }
}

impl Rest {
    /// Responds with a report.
    pub(super) async fn report(
        &self,
        path: &ReportPath<'_>,
        method: &Method,
        query: &Query,
    ) -> Result<Response, RestError> {
        if method != Method::GET || query.flag("watch") {
            return Err(RestError::method_not_allowed(method));
        }
        let namespace = (!path.namespace.is_empty()).then_some(path.namespace);
        let document = match path.report {
            Report::Claims => {
                let snapshot = self.operations.snapshot(Freshness::MostRecent).await?;
                let usages = self.sessions.usages();
                let items = ClaimFacts::all(&snapshot, namespace, &usages);
                let sees_volumes =
                    self.operations
                        .authorization()
                        .may_list(&snapshot, Kind::PersistentVolume, "");
                let mut bin = BinEntry::all(&snapshot, namespace, &usages);
                bin.retain(|entry| sees_volumes || !entry.is_of_former_namespace);
                // Clients of 0.6.0 choose the script of a backup by the format.
                json!({"items": items, "bin": bin, "lines": lines::all(&snapshot), "entryFormat": snapshot.entry_format(),
                    "isRehearsal": rehearsal::is_on(&snapshot)})
            }
            Report::Placement => {
                let snapshot = self.operations.snapshot(Freshness::MostRecent).await?;
                let claim = Key::new(Kind::PersistentVolumeClaim, path.namespace, query.text("claim"));
                let node = Some(query.text("node")).filter(|node| !node.is_empty());
                json!(DataPlacement::of(&snapshot, &claim, node, self.now()))
            }
            Report::Directories => {
                let snapshot = self.operations.snapshot(Freshness::MostRecent).await?;
                json!({"items": UnclaimedDirectory::all(&snapshot, &self.sessions.usages())})
            }
            Report::NodeLoss => {
                let request = NodeLossRequest {
                    nodes: query.all("node").map(str::to_owned).collect(),
                    namespace: path.namespace.to_owned(),
                };
                json!(self.operations.node_loss(request).await?)
            }
            Report::Queue => {
                let snapshot = self.operations.snapshot(Freshness::MostRecent).await?;
                json!(QueueReport::of(&snapshot, path.namespace))
            }
            Report::Problems => {
                // The web page also has to work without a leader.
                let snapshot = self.operations.snapshot(Freshness::Any).await?;
                let may_list = |kind| {
                    self.operations
                        .authorization()
                        .may_list(&snapshot, kind, path.namespace)
                };
                json!(ProblemReport::of(&snapshot, namespace, may_list, self.now()))
            }
        };
        Ok(json_response(StatusCode::OK, &document))
    }
}
