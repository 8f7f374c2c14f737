//! The audit log: who has changed what, run commands in pods, or read Secrets, and what was refused. It is about people and programs, not
//! about servers, agents and controllers.
//!
//! The authenticator begins an [`AuditedRequest`] for each request. It travels with the request, and gathers what each part of the server knows:
//! who wants to do what where that is decided, the name of the new object where it is written, and the status of the answer in the authenticator
//! again. The server that decides a request writes its line. So there is one line, also if another server has forwarded the request.
//!
//! [`event`] has the form of a line, [`line_writer`] collects lines for the disk, and [`log_file`] keeps the files small.

mod client;
mod event;
mod line_writer;
mod log_file;
mod owned_request;
mod request;

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use bosun_host::{Clock, Host};
use http::{Request, header};
use tokio_util::sync::CancellationToken;
use tonic::body::Body;

pub(crate) use client::AuditedClient;
use event::Stage;
use line_writer::LineWriter;
pub(crate) use owned_request::OwnedRequest;
use request::AuditRecord;
pub(crate) use request::{AuditedRequest, Identity, code_of};

use crate::shared_value::SharedValue;

/// The folder in the data directory.
const DIRECTORY: &str = "audit";
/// What somebody was allowed to do, also if it has failed.
const ALLOWED: &str = "audit.log";
/// What was refused, or wanted by somebody whom the cluster does not know. In a file of its own: anybody who can reach the server could
/// fill it, and would otherwise remove the lines about what was done.
const REFUSED: &str = "refused.log";
/// The bytes that may wait for the disk: about 10,000 lines.
const ALLOWED_BYTES_MAX: usize = 8 << 20;
/// The same for refused requests. It makes about 1,500 lines in a second. Somebody whom the cluster does not know must not keep the disk busy,
/// because the raft log needs it, too.
const REFUSED_BYTES_MAX: usize = 256 << 10;
/// The length of the part of an id that all requests to one server share, until it restarts.
const COMMON_ID_LENGTH: usize = 24;

/// The audit log of one server. Cheap to clone.
#[derive(Clone)]
pub(crate) struct AuditLog(SharedValue<Parts>);

struct Parts {
    clock: Arc<dyn Clock>,
    /// The beginning of a random UUID. The number of a request completes it.
    common_id: String,
    requests: AtomicU64,
    allowed: LineWriter,
    refused: LineWriter,
}

impl AuditLog {
    /// The log in this data directory. It is written in the background until `end`, and by [`Self::flush`].
    pub(crate) fn start(host: &Host, data_directory: &Path, end: &CancellationToken) -> Self {
        let writer = |name: &str, waiting_bytes_max| {
            let path = data_directory.join(DIRECTORY).join(name);
            let writer = LineWriter::new(host, path, waiting_bytes_max);
            bosun_host::spawn(writer.clone().write_until(end.clone()));
            writer
        };
        let mut common_id = host.entropy.uuid().to_string();
        common_id.truncate(COMMON_ID_LENGTH);
        Self(SharedValue::new(Parts {
            clock: Arc::clone(&host.clock),
            common_id,
            requests: AtomicU64::new(0),
            allowed: writer(ALLOWED, ALLOWED_BYTES_MAX),
            refused: writer(REFUSED, REFUSED_BYTES_MAX),
        }))
    }

    /// Begins the record of a request that this client has sent.
    pub(crate) fn begin(&self, client: AuditedClient, request: &Request<Body>) -> AuditedRequest {
        let record = AuditRecord {
            number: self.0.requests.fetch_add(1, Ordering::Relaxed),
            received: self.0.clock.wall(),
            client,
            user_agent: request.headers().get(header::USER_AGENT).cloned(),
            uri: request.uri().clone(),
            decided: None,
            created: String::new(),
            code: None,
            annotations: BTreeMap::new(),
        };
        AuditedRequest::new(self.clone(), record)
    }

    /// Adds a line about a request, if this server has decided it.
    fn write(&self, record: &AuditRecord, stage: Stage) {
        let Some(decided) = &record.decided else { return };
        let parts = &*self.0;
        let id = format!("{}{:012x}", parts.common_id, record.number);
        let line = event::line(record, decided, stage, &id, parts.clock.wall());
        let is_allowed = decided.refusal.is_empty() && !decided.identity.user.name.is_empty();
        let writer = if is_allowed {
            &parts.allowed
        } else {
            &parts.refused
        };
        writer.add(&line);
    }

    /// Writes all lines that wait. For the end of the server.
    pub(crate) async fn flush(&self) {
        self.0.allowed.write().await;
        self.0.refused.write().await;
    }
}
