//! Which ended containers are uploaded, and that pods stay until their output was read.

use bosun_host::OpenMode;
use bosun_host_testing::Pipes;
use bosun_proto::api::tails_server::{self, TailsServer};
use bosun_proto::api::{
    FindTailsRequest, FindTailsResponse, KeepTailsRequest, KeepTailsResponse, KeepWholeResponse, WholeOutput,
};
use bosun_runtime::{
    ContainerId, ContainerSpec, Ended, LogRequest, LogStream, Recovery, RuntimeError, RuntimeEvent,
    StopSignal, StreamError,
};
use futures::StreamExt as _;
use tokio::sync::{oneshot, watch};
use tokio::time::sleep;
use tonic::{Request, Response, Status, Streaming};

use super::whole_output::WholeOutputUploads;
use super::*;
use crate::pod::new_record;
use crate::pod::testing::{at, pod};
use crate::session::testing::{SERVER, session};

fn ended(exit_code: i32, silent: bool) -> ContainerState {
    ContainerState::Ended(Ended {
        usage: Default::default(),
        exit_code,
        signal: 0,
        reason: "Error".to_owned(),
        message: String::new(),
        started_at: Some(at(1)),
        finished_at: at(2),
        silent,
    })
}

fn record() -> PodRecord {
    let json = r#"{
        "metadata": {
            "name": "p", "namespace": "n", "uid": "u",
            "ownerReferences": [
                {"apiVersion": "v1", "kind": "Other", "name": "o", "uid": "1"},
                {"apiVersion": "batch/v1", "kind": "Job", "name": "j", "uid": "2", "controller": true}
            ]
        },
        "spec": {"containers": [{"name": "a"}, {"name": "b"}]}
    }"#;
    new_record(pod(json), &[], at(0))
}

#[test]
fn an_exit_is_uploaded_once_and_only_if_there_is_something_to_keep() {
    let mut record = record();
    assert!(new_ends(&mut record, "node-1").is_empty());
    record.containers[0].state = ended(0, true);
    record.containers[1].state = ended(3, true);
    let told = new_ends(&mut record, "node-1");
    assert_eq!(told.len(), 1, "one went well without a word");
    let tail = &told[0].tail;
    assert_eq!(
        (&*tail.container, tail.exit_code, told[0].may_have_output),
        ("b", 3, false)
    );
    assert_eq!(
        (&*tail.owner_kind, &*tail.owner_name, &*tail.owner_uid),
        ("Job", "j", "2")
    );
    assert_eq!(tail.default_container, "", "one of two has to be named");
    assert!(new_ends(&mut record, "node-1").is_empty());
}

/// The runtime's answer to a request for output.
type Output = Result<&'static str, &'static str>;

/// Returns output as soon as there is any, and records what was removed.
#[derive(Default)]
struct Played {
    output: watch::Sender<Option<Output>>,
    removed: watch::Sender<Vec<String>>,
}

impl Runtime for Played {
    async fn recover(&self, _: mpsc::Sender<RuntimeEvent>) -> Result<Recovery, RuntimeError> {
        Ok(Recovery::default())
    }

    fn start(&self, _: ContainerSpec) {}

    fn signal(&self, _: &ContainerId, _: StopSignal) {}

    fn clean_up(&self, what: Cleanup) {
        self.removed.send_modify(|removed| match what {
            Cleanup::Pod(pod_uid) => removed.push(pod_uid.to_string()),
            Cleanup::AllPodsExcept(kept) => removed.extend(kept.iter().map(|uid| format!("all but {uid}"))),
            Cleanup::AllButOutput(_) | Cleanup::UnusedImages => {}
        });
    }

    async fn logs(&self, _: LogRequest) -> Result<LogStream, StreamError> {
        let mut output = self.output.subscribe();
        let output = output.wait_for(Option::is_some).await.unwrap().unwrap();
        let (pieces, stream) = mpsc::channel(1);
        let output = output.map_err(|problem| StreamError::Failed(problem.to_owned()))?;
        pieces.try_send(Ok(output.into())).unwrap();
        Ok(stream)
    }

    async fn stop_all(&self) {}
}

#[tokio::test(start_paused = true)]
async fn a_pod_is_removed_after_its_output_was_read() {
    let runtime = Arc::new(Played::default());
    let (host, _) = bosun_host_testing::host(1, at(0));
    let (_sender, sessions) = watch::channel(Some(session(&host)));
    let (mut uploads, uploading) = LogUploads::new(&host, Path::new("/data"), &runtime, &sessions);
    let uploading = tokio::spawn(uploading);
    let mut record = record();
    record.containers[0].state = ended(0, false);
    uploads.take(&mut record, "node-1");
    uploads.remove(&"u".into());
    uploads.remove(&"other".into());
    uploads.retain(BTreeSet::new());
    let mut removed = runtime.removed.subscribe();
    assert_eq!(*removed.borrow_and_update(), ["other", "all but u"]);
    runtime.output.send_replace(Some(Err("nothing is there")));
    timeout(RETRY_MAX / 2, removed.changed()).await.unwrap_err();
    timeout(RETRY_MAX, removed.changed()).await.unwrap().unwrap();
    assert_eq!(removed.borrow().last().map(String::as_str), Some("u"));
    uploading.abort();
}

/// How long the object store of [`FakeServer`] takes for a write.
const WRITE_TIME: Duration = Duration::from_mins(5);

/// A server that may refuse uploads.
#[derive(Clone, Default)]
struct FakeServer {
    refuses: watch::Sender<bool>,
    kept: watch::Sender<Vec<Tail>>,
}

#[tonic::async_trait]
impl tails_server::Tails for FakeServer {
    async fn keep(&self, request: Request<KeepTailsRequest>) -> Result<Response<KeepTailsResponse>, Status> {
        if *self.refuses.borrow() {
            return Err(Status::unavailable("the disk is full"));
        }
        let mut tails = request.into_inner().tails;
        self.kept.send_modify(|kept| kept.append(&mut tails));
        Ok(Response::new(KeepTailsResponse::default()))
    }

    async fn keep_whole(
        &self,
        request: Request<Streaming<WholeOutput>>,
    ) -> Result<Response<KeepWholeResponse>, Status> {
        let mut pieces = request.into_inner();
        while pieces.message().await?.is_some() {}
        sleep(WRITE_TIME).await;
        Ok(Response::new(KeepWholeResponse {}))
    }

    async fn find(&self, _: Request<FindTailsRequest>) -> Result<Response<FindTailsResponse>, Status> {
        Err(Status::unimplemented("nobody looks"))
    }
}

/// A host that reaches this server.
fn host_beside(server: &FakeServer) -> Host {
    let (mut host, _) = bosun_host_testing::host(1, at(0));
    let network = Pipes::default();
    let serving = tonic::transport::Server::builder().add_service(TailsServer::new(server.clone()));
    tokio::spawn(serving.serve_with_incoming(network.serve(SERVER)));
    host.network = Arc::new(network);
    host
}

/// Uploads one whole output. Returns when the agent no longer needs the output.
async fn upload_whole(host: Host) {
    let runtime = Arc::new(Played::default());
    runtime.output.send_replace(Some(Ok("word\n")));
    let (_sender, sessions) = watch::channel(Some(session(&host)));
    let mut uploads = WholeOutputUploads::new(host, runtime, sessions);
    let (finish, finished) = oneshot::channel();
    uploads.deliver(Tail::default(), move |_| finish.send(()).unwrap());
    finished.await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn a_whole_output_waits_for_a_slow_store() {
    let uploading = tokio::spawn(upload_whole(host_beside(&FakeServer::default())));
    timeout(WRITE_TIME * 2, uploading).await.unwrap().unwrap();
}

#[tokio::test(start_paused = true)]
async fn a_whole_output_is_sent_again_if_its_server_hangs() {
    let (mut host, _) = bosun_host_testing::host(1, at(0));
    let network = Pipes::default();
    let unanswered = network.serve(SERVER).take(2).collect::<Vec<_>>();
    host.network = Arc::new(network);
    let uploading = tokio::spawn(upload_whole(host));
    let connections = timeout(Duration::from_mins(2), unanswered).await.unwrap();
    assert_eq!(connections.len(), 2);
    uploading.abort();
}

/// Without an object store, the output was lost after some attempts.
#[tokio::test(start_paused = true)]
async fn output_waits_for_an_engine_or_servers_that_are_away_for_hours() {
    let (runtime, server) = (Arc::new(Played::default()), FakeServer::default());
    let host = host_beside(&server);
    let (_sender, sessions) = watch::channel(Some(session(&host)));
    let (mut uploads, uploading) = LogUploads::new(&host, Path::new("/data"), &runtime, &sessions);
    let uploading = tokio::spawn(uploading);
    let mut record = record();
    record.containers[0].state = ended(3, false);
    runtime.output.send_replace(Some(Err("the engine is away")));
    uploads.take(&mut record, "node-1");
    uploads.remove(&"u".into());
    sleep(Duration::from_hours(2)).await;
    assert_eq!(
        server.kept.borrow().len(),
        1,
        "how it has ended is told, and once"
    );
    server.refuses.send_replace(true);
    runtime.output.send_replace(Some(Ok("word\n")));
    sleep(Duration::from_hours(2)).await;
    assert!(runtime.removed.borrow().is_empty());
    server.refuses.send_replace(false);
    let mut removed = runtime.removed.subscribe();
    removed.wait_for(|removed| *removed == ["u"]).await.unwrap();
    assert_eq!(server.kept.borrow().last().unwrap().lines, "word\n");
    uploading.abort();
}

/// `bosun logs` did not find a pod that had just been deleted.
#[tokio::test(start_paused = true)]
async fn the_end_of_a_deleted_pod_waits_for_its_output_but_not_for_ever() {
    let (runtime, server) = (Arc::new(Played::default()), FakeServer::default());
    let host = host_beside(&server);
    let (_sender, sessions) = watch::channel(Some(session(&host)));
    let (mut uploads, uploading) = LogUploads::new(&host, Path::new("/data"), &runtime, &sessions);
    let uploading = tokio::spawn(uploading);
    let pod_uid = "u".into();
    assert!(uploads.sending(&pod_uid).is_none());
    let mut record = record();
    record.containers[0].state = ended(0, false);
    uploads.take(&mut record, "node-1");
    // The runtime does not return the output yet.
    uploads.sending(&pod_uid).unwrap().await;
    assert!(server.kept.borrow().is_empty());
    runtime.output.send_replace(Some(Ok("word\n")));
    uploads.sending(&pod_uid).unwrap().await;
    assert_eq!(server.kept.borrow()[0].lines, "word\n");
    assert!(uploads.sending(&pod_uid).is_none());
    uploading.abort();
}

/// The file was decoded as output of a pod without a uid. Removing that pod would have removed the directory of all
/// pods.
#[test]
fn an_incomplete_file_belongs_to_no_pod() {
    let (host, _) = bosun_host_testing::host(1, at(0));
    let note = Path::new("/data/undelivered/u.main.0.new");
    host.disk.create_directory(note.parent().unwrap()).unwrap();
    host.disk.open(note, OpenMode::CreateNew).unwrap();
    assert_eq!(PendingUploads::open(&host, Path::new("/data")).1, []);
    assert!(host.disk.read(note).is_err(), "nobody reads it again");
}

#[tokio::test]
async fn a_pod_that_only_waits_for_its_upload_can_be_removed_early() {
    let runtime = Arc::new(Played::default());
    let (_sender, sessions) = watch::channel(None);
    let (host, _) = bosun_host_testing::host(1, at(0));
    let (mut uploads, _uploading) = LogUploads::new(&host, Path::new("/data"), &runtime, &sessions);
    let mut record = record();
    record.containers[0].state = ended(0, false);
    uploads.take(&mut record, "node-1");
    assert_eq!(uploads.remove_waiting_pods(), 0, "its pod is still there");
    uploads.remove(&"u".into());
    assert_eq!(uploads.remove_waiting_pods(), 1);
    assert_eq!(*runtime.removed.borrow(), ["u"]);
    assert_eq!(uploads.remove_waiting_pods(), 0);
}

#[tokio::test]
async fn a_removed_pod_that_is_assigned_again_is_cleaned_up_before_it_starts_and_not_later() {
    let runtime = Arc::new(Played::default());
    let (_sender, sessions) = watch::channel(None);
    let (host, _) = bosun_host_testing::host(1, at(0));
    let (mut uploads, _uploading) = LogUploads::new(&host, Path::new("/data"), &runtime, &sessions);
    let mut first = record();
    first.containers[0].state = ended(0, false);
    uploads.take(&mut first, "node-1");
    uploads.remove(&first.uid);
    uploads.take(&mut record(), "node-1");
    assert_eq!(*runtime.removed.borrow(), ["u"]);
    assert_eq!(uploads.remove_waiting_pods(), 0);
}

/// Only outputs that a server had requested were recorded. If the agent was killed before that, the output of pods
/// that were deleted in the meantime was lost.
#[tokio::test]
async fn uploads_that_an_agent_did_not_finish_wait_for_the_next() {
    let runtime = Arc::new(Played::default());
    let (_sender, sessions) = watch::channel(None);
    let (host, _) = bosun_host_testing::host(1, at(0));
    let begin = || LogUploads::new(&host, Path::new("/data"), &runtime, &sessions);
    let mut record = record();
    record.containers[0].state = ended(0, false);
    let (mut killed, _uploading) = begin();
    killed.take(&mut record, "node-1");
    let (uploads, _uploading) = begin();
    uploads.retain(BTreeSet::new());
    assert_eq!(*runtime.removed.borrow(), ["all but u"]);
}

#[tokio::test(start_paused = true)]
async fn the_servers_learn_which_output_was_dropped() {
    let (runtime, server) = (Arc::new(Played::default()), FakeServer::default());
    let host = host_beside(&server);
    let (_sender, sessions) = watch::channel(Some(session(&host)));
    let (mut uploads, uploading) = LogUploads::new(&host, Path::new("/data"), &runtime, &sessions);
    runtime.output.send_replace(Some(Ok("")));
    let mut pod = Pod::clone(&record().pod);
    for number in 0..=WAITING_MAX {
        pod.metadata_mut().uid = number.to_string();
        let mut record = new_record(pod.clone(), &[], at(0));
        record.containers[0].state = ended(0, false);
        uploads.take(&mut record, "node-1");
    }
    uploads.remove_now(&"0".into());
    let uploading = tokio::spawn(uploading);
    uploads.pending.settled().await;
    let kept = server.kept.borrow();
    let cut: Vec<_> = kept
        .iter()
        .filter(|tail| tail.cut)
        .map(|tail| tail.pod_uid.parse::<usize>().unwrap())
        .collect();
    assert_eq!(cut, [0, WAITING_MAX]);
    uploading.abort();
}
