//! Reads the output of containers.

use crate::client::Client;
use crate::error::ApiError;
use crate::retry::RetrySafety;
use bosun_proto::api;
use bytes::Bytes;
use tonic::Streaming;

/// Which output to read.
#[derive(Clone, Debug, Default)]
pub struct LogOptions {
    /// The pod's namespace.
    pub namespace: String,
    /// The pod's name.
    pub pod: String,
    /// The container; may be empty if the pod has only one.
    pub container: String,
    /// Continue until the container ends.
    pub follow: bool,
    /// The output of the run before the current one.
    pub previous: bool,
    /// Only the last lines.
    pub tail_lines: Option<i64>,
    /// Begin each line with its time.
    pub timestamps: bool,
    /// Only the lines of the last seconds.
    pub since_seconds: Option<i64>,
}

impl LogOptions {
    /// Everything that a container has written so far.
    pub fn of(namespace: &str, pod: &str, container: &str) -> Self {
        Self {
            namespace: namespace.to_owned(),
            pod: pod.to_owned(),
            container: container.to_owned(),
            ..Self::default()
        }
    }
}

impl From<LogOptions> for api::LogsRequest {
    fn from(options: LogOptions) -> Self {
        Self {
            namespace: options.namespace,
            pod: options.pod,
            container: options.container,
            follow: options.follow,
            previous: options.previous,
            tail_lines: options.tail_lines,
            timestamps: options.timestamps,
            since_seconds: options.since_seconds,
            since_time: None,
            limit_bytes: None,
        }
    }
}

impl Client {
    /// The output of exactly one run of a container, also if the pod is deleted or its name is used again.
    ///
    /// # Errors
    /// When the request is refused.
    pub async fn run_logs(&self, request: api::RunLogsRequest) -> Result<LogStream, ApiError> {
        let opening = self.call(RetrySafety::Safe, || {
            let (mut runs, request) = (self.container_runs(), request.clone());
            async move { runs.logs(request).await }
        });
        Ok(LogStream {
            stream: opening.await?,
            client: self.clone(),
        })
    }
}

/// The output in chunks of whole lines. A [mark](bosun_proto::output_gap) stands where output is missing.
#[derive(Debug)]
pub struct LogStream {
    client: Client,
    stream: Streaming<api::LogChunk>,
}

impl LogStream {
    pub(crate) async fn open(client: &Client, options: LogOptions) -> Result<Self, ApiError> {
        let request = api::LogsRequest::from(options);
        let stream = client
            .call(RetrySafety::Safe, || {
                let (mut objects, request) = (client.objects(), request.clone());
                async move { objects.logs(request).await }
            })
            .await?;
        Ok(Self {
            client: client.clone(),
            stream,
        })
    }

    /// The next lines; `None` at the end.
    ///
    /// # Errors
    /// When the stream breaks. It does not resume by itself, because lines could be lost or repeated; the caller decides.
    pub async fn next(&mut self) -> Result<Option<Bytes>, ApiError> {
        let chunk = self
            .stream
            .message()
            .await
            .map_err(|status| self.client.error(&status))?;
        Ok(chunk.map(|chunk| chunk.data))
    }
}
