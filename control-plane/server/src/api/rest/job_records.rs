//! The resource `jobrecords` of the group bosun.dev: Jobs that have ended, also when they are deleted. `bosun history`
//! shows the same.

use axum::response::Response;
use bosun_core::access::rbac::AccessTarget;
use bosun_core::job_records::{self, COLUMNS, GROUP, KIND, RESOURCE, VERSION};
use bosun_core::refusal::Refusal;
use bosun_proto::api::FindJobRecordsRequest;
use bosun_proto::records_v1::JobRecord;
use bosun_proto::selector::FieldSelector;
use bosun_proto::{Kind, Time};
use http::{HeaderMap, Method, StatusCode};
use serde_json::{Value, json};

use super::query::Query;
use super::representation::Representation;
use super::resource_path::group_version;
use super::responses::{RestError, json_response};
use super::view::View;
use super::{Rest, table};

/// The verbs of the resource.
pub(super) const VERBS: [&str; 1] = ["list"];

/// A path that names the records of a namespace, or all.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct JobRecordsPath<'a> {
    /// Empty for all namespaces.
    namespace: &'a str,
}

impl<'a> JobRecordsPath<'a> {
    /// `None` for all other paths.
    pub(super) fn parse(path: &'a str) -> Option<Self> {
        let (group, version, rest) = group_version(path)?;
        let in_namespace = || {
            rest.strip_prefix("namespaces/")?
                .strip_suffix(RESOURCE)?
                .strip_suffix('/')
        };
        let namespace = if rest == RESOURCE { "" } else { in_namespace()? };
        let is_ours = (group, version) == (GROUP, VERSION) && !namespace.contains('/');
        is_ours.then_some(Self { namespace })
    }

    /// What roles know it as.
    pub(super) fn target(&self) -> AccessTarget<'_> {
        job_records::access(self.namespace).target
    }
}

impl Rest {
    /// Responds with the latest records.
    pub(super) async fn job_records(
        &self,
        path: &JobRecordsPath<'_>,
        method: &Method,
        headers: &HeaderMap,
        query: &Query,
    ) -> Result<Response, RestError> {
        if method != Method::GET || query.flag("watch") {
            return Err(RestError::method_not_allowed(method));
        }
        // The view matters only for stored objects.
        let representation = Representation::negotiate(headers, query, View::Stored(Kind::Job))?;
        let request = FindJobRecordsRequest {
            namespace: path.namespace.to_owned(),
            limit: query.number("limit")?.unwrap_or(0),
            limit_per_cron_job: query.number("limitPerCronJob")?.unwrap_or(0),
            since: time(query, "since")?,
            until: time(query, "until")?,
            with_due_times: query.flag("dueTimes"),
            page_token: query.text("continue").to_owned(),
            ..selected(query.text("fieldSelector"))?
        };
        let found = self.operations.job_records(request).await?;
        let records = found.records;
        let mut document = match representation {
            Representation::Table { api_version, .. } => self.table_of_records(api_version, &records),
            Representation::Full(_) | Representation::Metadata => json!({
                "kind": format!("{KIND}List"),
                "apiVersion": format!("{GROUP}/{VERSION}"),
                "metadata": {"resourceVersion": ""},
                "items": records.iter().map(job_records::document).collect::<Vec<_>>(),
            }),
        };
        if found.more {
            document["metadata"]["continue"] = found.next_page_token.into();
        }
        Ok(json_response(StatusCode::OK, &document))
    }

    fn table_of_records(&self, api_version: &str, records: &[JobRecord]) -> Value {
        let columns = COLUMNS.iter().map(table::definition);
        let row = |record: &JobRecord| {
            let metadata = record.metadata.clone().unwrap_or_default();
            let mut cells = vec![metadata.name.clone()];
            cells.extend(job_records::cells(record, self.now()));
            let object = json!({
                "kind": "PartialObjectMetadata", "apiVersion": "meta.k8s.io/v1", "metadata": metadata,
            });
            json!({"cells": cells, "object": object})
        };
        json!({
            "kind": "Table",
            "apiVersion": api_version,
            "metadata": {"resourceVersion": ""},
            "columnDefinitions": std::iter::once(table::name_definition()).chain(columns).collect::<Vec<_>>(),
            "rows": records.iter().map(row).collect::<Vec<_>>(),
        })
    }
}

fn time(query: &Query, name: &str) -> Result<Option<Time>, Refusal> {
    let wrong = |_| Refusal::BadRequest(format!("{name} must be a time like 2026-01-31T03:00:00Z"));
    let text = Some(query.text(name)).filter(|text| !text.is_empty());
    text.map(|text| text.parse().map_err(wrong)).transpose()
}

/// The request for the records that a field selector selects.
fn selected(selector: &str) -> Result<FindJobRecordsRequest, Refusal> {
    let wrong = |why: String| Refusal::BadRequest(format!("field selector \"{selector}\": {why}"));
    let fields: FieldSelector = selector.parse().map_err(|error| wrong(format!("{error}")))?;
    let mut request = FindJobRecordsRequest::default();
    for term in fields.terms {
        let field = match term.path.as_str() {
            "metadata.name" => &mut request.job,
            "cronJob" => &mut request.cron_job,
            "result" => &mut request.result,
            other => {
                return Err(wrong(format!(
                    "\"{other}\" is none of metadata.name, cronJob and result"
                )));
            }
        };
        if !term.equal {
            return Err(wrong("only = is supported".to_owned()));
        }
        *field = term.value;
    }
    Ok(request)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn paths_name_one_namespace_or_all() {
        let namespace = |path| JobRecordsPath::parse(path).map(|path| path.namespace);
        for (path, expected) in [
            ("/apis/bosun.dev/v1/jobrecords", Some("")),
            ("/apis/bosun.dev/v1/namespaces/shop/jobrecords", Some("shop")),
            ("/apis/bosun.dev/v1/namespaces/shop/jobrecords/a", None),
            ("/apis/bosun.dev/v1/namespaces/a/b/jobrecords", None),
            ("/apis/bosun.dev/v1/namespaces/myjobrecords", None),
            ("/apis/bosun.dev/v1/users", None),
            ("/apis/batch/v1/jobrecords", None),
        ] {
            assert_eq!(namespace(path), expected, "{path}");
        }
    }

    #[test]
    fn records_are_selected_by_three_fields() {
        let found = selected("cronJob=nightly,result==Failed").unwrap();
        assert_eq!((&*found.cron_job, &*found.result), ("nightly", "Failed"));
        for (selector, expected) in [
            ("node=a", "cronJob"),
            ("result!=Failed", "only ="),
            ("x", "write it"),
        ] {
            let refusal = selected(selector).unwrap_err().to_string();
            assert!(refusal.contains(expected), "{refusal}");
        }
    }
}
