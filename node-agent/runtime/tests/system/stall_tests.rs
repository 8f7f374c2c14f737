//! The lease holds while an engine stalls in the middle of a start, and a shutdown waits for it.
//! The engine is Docker, behind a proxy that holds requests back.

use std::panic::{AssertUnwindSafe, resume_unwind};
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use bosun_host::{ByteStream, Host};
use bosun_runtime::{ContainerSpec, LEASE_EXPIRED, Runtime, RuntimeKind, StopSignal};
use bosun_runtime_testing::behaviour::Rig;
use bosun_runtime_testing::behaviour::pause_tests::{LEASE, LIMIT};
use bosun_runtime_testing::behaviour::ticks::Ticks;
use bosun_runtime_testing::engines;
use futures::FutureExt as _;
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader, copy_bidirectional};
use tokio::sync::{Notify, watch};

#[derive(Clone, Copy, Default, PartialEq, Eq)]
enum Stall {
    #[default]
    Nothing,
    /// Requests to start a container are lost.
    LostStarts,
    /// Containers are started, but the responses wait.
    StartResponses,
    /// Requests for the state of a container wait.
    Inspects,
    /// Requests to remove a container wait.
    Removals,
}

#[derive(Default)]
struct Proxy {
    stall: watch::Sender<Stall>,
    /// A request to start a container was lost.
    lost: Notify,
}

impl Proxy {
    async fn listen(self: &Arc<Self>, socket: &Path) {
        let listener = Host::system().network.listen_local(socket).await.unwrap();
        let proxy = Arc::clone(self);
        tokio::spawn(async move {
            while let Ok(client) = listener.accept().await {
                tokio::spawn(Arc::clone(&proxy).forward(client));
            }
        });
    }

    /// Each request has a connection of its own.
    async fn forward(self: Arc<Self>, client: Box<dyn ByteStream>) -> std::io::Result<()> {
        let mut client = BufReader::new(client);
        let mut line = String::new();
        client.read_line(&mut line).await?;
        // Sandboxes are asked for by name.
        let is_handle = |part: &str| part.len() == 64 && part.chars().all(|it| it.is_ascii_hexdigit());
        let is = |call: &str| line.contains(call) && line.split('/').any(is_handle);
        let mut stall = self.stall.subscribe();
        if is("/start ") && *stall.borrow() == Stall::LostStarts {
            self.lost.notify_one();
            return Ok(());
        }
        if is("/json ") {
            drop(stall.wait_for(|stall| *stall != Stall::Inspects).await);
        }
        if line.starts_with("DELETE ") {
            drop(stall.wait_for(|stall| *stall != Stall::Removals).await);
        }
        let network = Host::system().network;
        let mut engine = network.connect_local(Path::new(engines::DOCKER_SOCKET)).await?;
        engine.write_all(line.as_bytes()).await?;
        if is("/start ") {
            while !line.ends_with("\r\n\r\n") {
                let sent = line.len();
                client.read_line(&mut line).await?;
                engine.write_all(&line.as_bytes()[sent..]).await?;
            }
            drop(stall.wait_for(|stall| *stall != Stall::StartResponses).await);
        }
        copy_bidirectional(&mut client, &mut engine).await.map(drop)
    }

    fn recover(&self) {
        self.stall.send_replace(Stall::Nothing);
    }
}

/// Requests a fenced container under a valid lease, with an engine that stalls. Then calls `then`.
async fn check(
    stall: Stall,
    pause_limit: Duration,
    then: impl AsyncFnOnce(&mut Rig, &Proxy, &Ticks, &ContainerSpec),
) {
    let (_, image) = engines::require("docker");
    let directory = tempfile::tempdir().unwrap();
    let socket = directory.path().join("docker.sock");
    let proxy = Arc::<Proxy>::default();
    proxy.listen(&socket).await;
    let mut rig = Rig::of(Host::system(), RuntimeKind::Docker(socket), image).await;
    let checking = async {
        let ticks = Ticks::new(&rig, "main");
        let spec = ContainerSpec {
            pause_limit,
            ..ticks.container(&rig, "p")
        };
        rig.extend_lease();
        rig.prepare(&spec.id).await;
        proxy.stall.send_replace(stall);
        rig.runtime().start(spec.clone());
        then(&mut rig, &proxy, &ticks, &spec).await;
    };
    let result = AssertUnwindSafe(checking).catch_unwind().await;
    proxy.recover();
    rig.clean_up().await;
    result.unwrap_or_else(|panic| resume_unwind(panic));
}

#[tokio::test]
async fn a_shutdown_waits_for_an_engine_that_removes_sandboxes_slowly() {
    check(Stall::Removals, LIMIT, async |rig, proxy, _, spec| {
        rig.started().await;
        rig.runtime().signal(&spec.id, StopSignal::Kill);
        rig.ended().await;
        let mut stopping = Box::pin(rig.runtime().stop_all());
        let stopped = tokio::time::timeout(Duration::from_secs(2), &mut stopping).await;
        assert!(stopped.is_err(), "the sandbox is left behind");
        proxy.recover();
        stopping.await;
    })
    .await;
}

#[tokio::test]
async fn a_start_is_not_repeated_after_the_lease_has_expired() {
    check(Stall::LostStarts, LIMIT, async |rig, proxy, ticks, _| {
        proxy.lost.notified().await;
        rig.clock.go_ahead(LEASE);
        proxy.recover();
        let ended = rig.ended().await;
        assert_eq!((ended.reason.as_str(), ended.started_at), (LEASE_EXPIRED, None));
        assert_eq!(ticks.count(), 0);
    })
    .await;
}

#[tokio::test]
async fn a_container_whose_start_is_not_answered_is_killed_when_the_lease_expires() {
    check(Stall::StartResponses, LIMIT, async |rig, proxy, ticks, _| {
        ticks.go_on().await;
        rig.clock.go_ahead(LEASE);
        ticks.end().await;
        proxy.recover();
        rig.started().await;
        let ended = rig.ended().await;
        assert_eq!(ended.reason, LEASE_EXPIRED);
        assert!(ended.message.contains("still starting"), "{ended:?}");
    })
    .await;
}

#[tokio::test]
async fn a_container_that_cannot_be_inspected_is_killed_when_the_lease_expires() {
    check(Stall::Inspects, Duration::ZERO, async |rig, proxy, ticks, _| {
        ticks.go_on().await;
        rig.clock.go_ahead(LEASE);
        ticks.end().await;
        proxy.recover();
        rig.started().await;
        assert_eq!(rig.ended().await.reason, LEASE_EXPIRED);
    })
    .await;
}

#[tokio::test]
async fn a_container_that_cannot_be_inspected_can_be_paused_and_killed() {
    check(Stall::Inspects, LIMIT, async |rig, _, ticks, spec| {
        rig.started().await;
        ticks.go_on().await;
        rig.clock.go_ahead(LEASE);
        rig.paused().await;
        let count = ticks.count();
        rig.runtime().signal(&spec.id, StopSignal::Kill);
        ticks.end().await;
        ticks.assert_stopped_at(count);
    })
    .await;
}
