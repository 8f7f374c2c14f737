//! The Jobs service: decides who may do what, and starts and cancels Jobs.

use bosun_core::access::rbac::AccessRequest;
use bosun_core::admission::DeleteRequest;
use bosun_core::kinds::job::outcome_of;
use bosun_core::kinds::job::retry::manual_run;
use bosun_core::refusal::Refusal;
use bosun_core::state::{NO_REQUEST, RequestId};
use bosun_proto::api::jobs_server::Jobs;
use bosun_proto::api::run_job_request::Work;
use bosun_proto::api::{
    CancelJobRequest, CancelJobResponse, FollowJobRequest, JobEvent, JobResult, RunJobRequest,
    StartJobResponse, TriggerRequest, TriggerResponse, WaitForJobRequest,
};
use bosun_proto::batch_v1::{CronJob, Job};
use bosun_proto::meta_v1::{DeleteOptions, Preconditions};
use bosun_proto::{Key, Kind, Object, Resource as _};
use futures::stream::BoxStream;
use tonic::{Request, Response, Status};

use super::cursor::Cursor;
use super::new_job::{self, WORK_ANNOTATION};
use super::{follower, lookup, trigger};
use crate::api::object_operations::WriteOptions;
use crate::api::operations::{Api, Operations};
use crate::caller::Requester;
use crate::refusals::status_of;
use crate::replica::Freshness;

type Events = BoxStream<'static, Result<JobEvent, Status>>;

/// Runs Jobs for gRPC clients.
pub(crate) struct JobsService(pub(crate) Api);

/// The Job of a request.
struct Started {
    uid: String,
    /// The version at which this request has created it; `None` if an earlier one has.
    created_at: Option<u64>,
    warnings: Vec<String>,
}

#[tonic::async_trait]
impl Jobs for JobsService {
    type RunStream = Events;
    type FollowStream = Events;

    async fn run(&self, request: Request<RunJobRequest>) -> Result<Response<Events>, Status> {
        let (requester, metadata, request) = Requester::of_call(request)?;
        respond(async {
            if let Some(cursor) = Cursor::parse(&request.cursor)? {
                return self.resume(&requester, cursor).await;
            }
            let job = self
                .job_of(&requester, &request, requester.request_id(metadata.as_ref())?)
                .await?;
            let key = job.key();
            // Before the start, so that no Job runs whose client was refused.
            let reader = self.reader(&requester, &key).await?;
            let started = self.start_once(requester, job, &request.key).await?;
            let cursor = Cursor::new(&key, &started.uid);
            Ok(reader.events(cursor, started.created_at, started.warnings))
        })
        .await
    }

    async fn start(&self, request: Request<RunJobRequest>) -> Result<Response<StartJobResponse>, Status> {
        let (requester, metadata, request) = Requester::of_call(request)?;
        respond(async {
            let job = self
                .job_of(&requester, &request, requester.request_id(metadata.as_ref())?)
                .await?;
            let key = job.key();
            let started = self.start_once(requester, job, &request.key).await?;
            Ok(StartJobResponse {
                namespace: key.namespace.to_string(),
                name: key.name.to_string(),
                created: started.created_at.is_some(),
                warnings: started.warnings,
            })
        })
        .await
    }

    async fn follow(&self, request: Request<FollowJobRequest>) -> Result<Response<Events>, Status> {
        let (requester, _, request) = Requester::of_call(request)?;
        respond(async {
            let key = key_of(Kind::Job, &request.namespace, &request.name);
            let reader = self.reader(&requester, &key).await?;
            let cursor = match Cursor::parse(&request.cursor)? {
                None => Cursor::new(&key, &lookup::uid_of(&reader.of_job, named(&key)?).await?),
                Some(cursor) if cursor.job() == key => return self.resume(&requester, cursor).await,
                Some(cursor) => {
                    let message = format!(
                        "it belongs to {}; name that Job, or leave the cursor out",
                        cursor.job()
                    );
                    return Err(Refusal::BadField("cursor", message));
                }
            };
            Ok(reader.events(cursor, None, Vec::new()))
        })
        .await
    }

    async fn wait(&self, request: Request<WaitForJobRequest>) -> Result<Response<JobResult>, Status> {
        let (requester, _, request) = Requester::of_call(request)?;
        respond(async {
            let key = key_of(Kind::Job, &request.namespace, &request.name);
            let operations = self
                .0
                .authorize(requester, &AccessRequest::on_object("get", &key))
                .await?;
            let uid = lookup::uid_of(&operations, named(&key)?).await?;
            let (mut snapshots, mut revocation) = (
                operations.replica().subscribe(),
                operations.authorization().revocation(),
            );
            loop {
                let snapshot = snapshots.borrow_and_update().clone();
                if let Some(result) = lookup::result(&operations, &snapshot, &key, &uid).await? {
                    return Ok(result);
                }
                drop(snapshot);
                tokio::select! {
                    Ok(()) = snapshots.changed() => {}
                    refusal = operations.lead_lost() => return Err(refusal),
                    refusal = revocation.ended() => return Err(refusal),
                }
            }
        })
        .await
    }

    async fn cancel(
        &self,
        request: Request<CancelJobRequest>,
    ) -> Result<Response<CancelJobResponse>, Status> {
        let (requester, _, request) = Requester::of_call(request)?;
        respond(async {
            let key = key_of(Kind::Job, &request.namespace, &request.name);
            let operations = self
                .0
                .authorize(requester.clone(), &AccessRequest::on_object("delete", &key))
                .await?;
            let snapshot = operations.snapshot(Freshness::MostRecent).await?;
            if let Some((cron_job, others)) = trigger::without_run(&snapshot, &key) {
                let of_cron_job = self
                    .0
                    .authorize(requester, &AccessRequest::on_object("patch", &cron_job.key()))
                    .await?;
                return match trigger::store(&of_cron_job, cron_job, &others).await {
                    Err(Refusal::Conflict(_, why)) => Err(Refusal::Unavailable(why)),
                    stored => stored.map(|_| CancelJobResponse { had_ended: false }),
                };
            }
            let uid = lookup::uid_of(&operations, named(&key)?).await?;
            let snapshot = operations.replica().snapshot();
            if lookup::stored(&snapshot, &key, &uid).is_none_or(|job| outcome_of(job).is_some()) {
                return Ok(CancelJobResponse { had_ended: true });
            }
            let options = DeleteOptions {
                // The Job stays until its pods have ended, so that its result comes after their output.
                propagation_policy: Some("Foreground".into()),
                preconditions: Some(Preconditions {
                    uid: Some(uid),
                    resource_version: None,
                }),
                ..DeleteOptions::default()
            };
            operations
                .delete(NO_REQUEST, &DeleteRequest { key, options })
                .await?;
            Ok(CancelJobResponse { had_ended: false })
        })
        .await
    }

    async fn trigger(&self, request: Request<TriggerRequest>) -> Result<Response<TriggerResponse>, Status> {
        let (requester, metadata, request) = Requester::of_call(request)?;
        respond(async {
            let id = requester.request_id(metadata.as_ref())?;
            let key = key_of(Kind::CronJob, &request.namespace, &request.cron_job);
            let wanted = AccessRequest::on_object("patch", &key);
            let operations = self.0.authorize(requester, &wanted).await?;
            if key.name.is_empty() {
                return Err(Refusal::BadField("cron_job", "required".into()));
            }
            trigger::trigger(&operations, &key, request, id).await
        })
        .await
    }
}

impl JobsService {
    /// The Job that a request asks for, with its name and namespace.
    async fn job_of(
        &self,
        requester: &Requester,
        request: &RunJobRequest,
        id: RequestId,
    ) -> Result<Object, Refusal> {
        let required = || {
            Refusal::BadField(
                "work",
                "required; set one of: command, manifest, job, cron_job".into(),
            )
        };
        let work = request.work.as_ref().ok_or_else(required)?;
        let mut job = match work {
            Work::Command(command) => new_job::of_command(command)?,
            Work::Manifest(text) => new_job::of_manifest(text)?,
            Work::Job(job) => Job::clone(job),
            Work::CronJob(name) => {
                let key = key_of(Kind::CronJob, &request.namespace, name);
                let operations = self
                    .0
                    .authorize(requester.clone(), &AccessRequest::on_object("get", &key))
                    .await?;
                let snapshot = operations.snapshot(Freshness::MostRecent).await?;
                let cron_job = snapshot
                    .find_key::<CronJob>(&key)
                    .ok_or_else(|| Refusal::NotFound(key.clone()))?;
                let mut job = manual_run(cron_job, "");
                name.clone_into(&mut job.metadata_mut().generate_name);
                job
            }
        };
        let namespace = new_job::namespace_of(&request.namespace, &job)?.to_owned();
        job.metadata_mut().namespace = namespace;
        new_job::identify(&mut job, work, &request.key, &id)?;
        Ok(job.into())
    }

    /// Creates a Job, unless an earlier request has.
    async fn start_once(
        &self,
        requester: Requester,
        job: Object,
        request_key: &str,
    ) -> Result<Started, Refusal> {
        let key = job.key();
        let wanted = AccessRequest::on_kind("create", Kind::Job, &key.namespace, "");
        let operations = self.0.authorize(requester, &wanted).await?;
        let has_run = !request_key.is_empty() && is_found(lookup::uid_of(&operations, &key).await)?;
        if !has_run {
            let created = if request_key.is_empty() {
                operations
                    .create(NO_REQUEST, job.clone(), &WriteOptions::default())
                    .await
            } else {
                operations.create_for_key(job.clone()).await
            };
            match created {
                Ok(written) => {
                    let metadata = written.object.metadata();
                    return Ok(Started {
                        uid: metadata.uid.clone(),
                        created_at: metadata.resource_version.parse().ok(),
                        warnings: written.warnings,
                    });
                }
                Err(Refusal::AlreadyExists(_)) => {}
                Err(refusal) => return Err(refusal),
            }
        }
        let work = |job: &Object| job.metadata().annotations.get(WORK_ANNOTATION).cloned();
        if operations
            .replica()
            .snapshot()
            .get(&key)
            .is_some_and(|stored| work(stored) != work(&job))
        {
            return Err(Refusal::AlreadyExists(key));
        }
        Ok(Started {
            uid: lookup::uid_of(&operations, &key).await?,
            created_at: None,
            warnings: Vec::new(),
        })
    }

    async fn resume(&self, requester: &Requester, cursor: Cursor) -> Result<Events, Refusal> {
        let reader = self.reader(requester, &cursor.job()).await?;
        // The cursor may come from a leader that was ahead of this server.
        reader.of_job.snapshot(Freshness::MostRecent).await?;
        Ok(reader.events(cursor, None, Vec::new()))
    }

    async fn reader(&self, requester: &Requester, job: &Key) -> Result<Reader, Refusal> {
        let output = AccessRequest::on_kind("get", Kind::Pod, &job.namespace, "").at("log");
        Ok(Reader {
            of_job: self
                .0
                .authorize(requester.clone(), &AccessRequest::on_object("get", job))
                .await?,
            of_output: self.0.authorize(requester.clone(), &output).await?,
        })
    }
}

/// The rights to read a Job and the output of its pods.
struct Reader {
    of_job: Operations,
    of_output: Operations,
}

impl Reader {
    fn events(self, cursor: Cursor, created_at: Option<u64>, warnings: Vec<String>) -> Events {
        let events = follower::events(self.of_output.clone(), cursor, created_at, warnings);
        let events = self.of_output.authorization().revocation().limit(events);
        self.of_job.authorization().revocation().limit(events)
    }
}

/// Every request of this service may be repeated. So an unknown outcome is UNAVAILABLE, the one code after which clients do that.
async fn respond<T>(answer: impl Future<Output = Result<T, Refusal>>) -> Result<Response<T>, Status> {
    answer.await.map(Response::new).map_err(|refusal| match refusal {
        Refusal::Undecided(why) | Refusal::Overloaded(why) => status_of(Refusal::Unavailable(why)),
        Refusal::AlreadyExists(job) => {
            let status = status_of(Refusal::AlreadyExists(job));
            let message = format!("{}, with other work: use another key or name", status.message());
            Status::with_details(status.code(), message, status.details().to_vec().into())
        }
        refusal => status_of(refusal),
    })
}

fn is_found<T>(found: Result<T, Refusal>) -> Result<bool, Refusal> {
    match found {
        Err(Refusal::NotFound(_)) => Ok(false),
        found => found.map(|_| true),
    }
}

fn key_of(kind: Kind, namespace: &str, name: &str) -> Key {
    Key::new(
        kind,
        if namespace.is_empty() {
            "default"
        } else {
            namespace
        },
        name,
    )
}

fn named(key: &Key) -> Result<&Key, Refusal> {
    if key.name.is_empty() {
        return Err(Refusal::BadField("name", "required".into()));
    }
    Ok(key)
}
