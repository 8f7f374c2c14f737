//! Runs Jobs, and follows them across lost connections and changes of leader.

use crate::client::{Client, with_id};
use crate::error::ApiError;
use crate::retry::{Attempts, RetrySafety};
use bosun_proto::api::job_event::Event;
use bosun_proto::api::run_job_request::Work;
use bosun_proto::api::{
    CancelJobRequest, CancelJobResponse, FollowJobRequest, JobCommand, JobEvent, JobResult, RunJobRequest,
    StartJobResponse, TriggerRequest, TriggerResponse, WaitForJobRequest,
};
use std::time::Duration;
use tokio::time::{Instant, sleep, timeout};
use tonic::Streaming;
use tonic::metadata::AsciiMetadataValue;

/// How long one request waits for the end of a Job. Less than the time after which a request counts as failed.
const WAIT_TURN: Duration = Duration::from_secs(25);

/// A request to run a program with these arguments once, as a host process. Requests with the same `key` start one Job.
pub fn command(key: &str, args: &[&str]) -> RunJobRequest {
    let command = JobCommand {
        args: args.iter().map(|&word| word.to_owned()).collect(),
        ..JobCommand::default()
    };
    RunJobRequest {
        key: key.to_owned(),
        work: Some(Work::Command(command)),
        ..RunJobRequest::default()
    }
}

impl Client {
    /// Starts a Job and follows it. The request is sent with the first [`JobEvents::next`]. The [crate's page](crate) has an example.
    pub fn run_job(&self, request: RunJobRequest) -> JobEvents {
        let cursor = request.cursor.clone();
        JobEvents::new(
            self,
            Source::Run(Box::new(request), self.new_request_id()),
            cursor,
        )
    }

    /// Follows any Job, from its first line or from the [cursor](JobEvents::cursor) in the request.
    pub fn follow_job(&self, request: FollowJobRequest) -> JobEvents {
        let cursor = request.cursor.clone();
        JobEvents::new(self, Source::Follow(request), cursor)
    }

    /// Starts a Job, or a CronJob now, and does not wait for it.
    ///
    /// ```no_run
    /// # async fn example(client: bosun_client::Client) -> Result<(), bosun_client::ApiError> {
    /// use bosun_client::proto::api::{RunJobRequest, run_job_request::Work};
    ///
    /// let work = Some(Work::CronJob("nightly".into()));
    /// let job = client.start_job(RunJobRequest { work, ..Default::default() }).await?;
    /// let result = client.wait_for_job(&job.namespace, &job.name).await?;
    /// println!("{:?}", result.outcome());
    /// # Ok(()) }
    /// ```
    pub async fn start_job(&self, request: RunJobRequest) -> Result<StartJobResponse, ApiError> {
        self.call_once(request, |request| {
            let mut jobs = self.jobs();
            async move { jobs.start(request).await }
        })
        .await
    }

    /// Waits until a Job has ended, however long that takes.
    pub async fn wait_for_job(&self, namespace: &str, name: &str) -> Result<JobResult, ApiError> {
        let request = WaitForJobRequest {
            namespace: namespace.to_owned(),
            name: name.to_owned(),
        };
        loop {
            let waiting = self.call(RetrySafety::Safe, || {
                let (mut jobs, request) = (self.jobs(), request.clone());
                async move { jobs.wait(request).await }
            });
            if let Ok(result) = timeout(WAIT_TURN, waiting).await {
                return result;
            }
        }
    }

    /// Asks for a run of a CronJob or of its pipeline, which starts when `concurrencyPolicy` allows it.
    pub async fn trigger(&self, request: TriggerRequest) -> Result<TriggerResponse, ApiError> {
        self.call_once(request, |request| {
            let mut jobs = self.jobs();
            async move { jobs.trigger(request).await }
        })
        .await
    }

    /// Deletes a Job unless it has ended. Its pods get their grace period.
    pub async fn cancel_job(&self, namespace: &str, name: &str) -> Result<CancelJobResponse, ApiError> {
        let request = CancelJobRequest {
            namespace: namespace.to_owned(),
            name: name.to_owned(),
        };
        self.call_once(request, |request| {
            let mut jobs = self.jobs();
            async move { jobs.cancel(request).await }
        })
        .await
    }
}

/// The progress, the output and the result of a Job. Resumes by itself, and neither loses nor repeats a line.
#[derive(Debug)]
pub struct JobEvents {
    client: Client,
    source: Source,
    cursor: String,
    stream: Option<Streaming<JobEvent>>,
    has_ended: bool,
}

#[derive(Clone, Debug)]
enum Source {
    /// With the id that makes a request without a key safe to repeat.
    Run(Box<RunJobRequest>, AsciiMetadataValue),
    Follow(FollowJobRequest),
}

impl JobEvents {
    fn new(client: &Client, source: Source, cursor: String) -> Self {
        Self {
            client: client.clone(),
            source,
            cursor,
            stream: None,
            has_ended: false,
        }
    }

    /// With this in its request, another process goes on after the last event.
    pub fn cursor(&self) -> &str {
        &self.cursor
    }

    /// The next event; `None` after the result.
    ///
    /// # Errors
    /// When the request is refused, or no server answers within the [retry timeout](Client::with_retry_timeout). A later call tries again.
    pub async fn next(&mut self) -> Result<Option<Event>, ApiError> {
        let mut attempts = Attempts::new(self.client.retry_timeouts);
        while !self.has_ended {
            let Some(stream) = &mut self.stream else {
                self.stream = Some(self.open().await?);
                continue;
            };
            let status = match stream.message().await {
                Ok(Some(JobEvent { cursor, event })) => {
                    self.cursor = cursor;
                    self.has_ended = matches!(event, Some(Event::Result(_)));
                    // A later release may have other events.
                    if event.is_some() {
                        return Ok(event);
                    }
                    continue;
                }
                Ok(None) => tonic::Status::unavailable("the server has ended the stream before the Job"),
                Err(status) => status,
            };
            self.stream = None;
            let error = self.client.error(&status);
            sleep(
                attempts
                    .pause_after(&error, RetrySafety::Safe, Instant::now())
                    .ok_or(error)?,
            )
            .await;
        }
        Ok(None)
    }

    async fn open(&self) -> Result<Streaming<JobEvent>, ApiError> {
        let opening = self.client.call(RetrySafety::Safe, || {
            let (mut jobs, source, cursor) = (self.client.jobs(), self.source.clone(), self.cursor.clone());
            async move {
                match source {
                    Source::Run(request, id) => {
                        jobs.run(with_id(RunJobRequest { cursor, ..*request }, &id)).await
                    }
                    Source::Follow(request) => jobs.follow(FollowJobRequest { cursor, ..request }).await,
                }
            }
        });
        opening.await
    }
}
