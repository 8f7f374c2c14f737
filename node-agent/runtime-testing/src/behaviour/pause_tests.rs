//! Fenced containers are paused when the lease expires, and run no instruction until an agent resumes them.
#![expect(clippy::disallowed_methods, reason = "reads real files of the machine")]

use std::ffi::OsString;
use std::time::Duration;

use bosun_host::Clock as _;
use bosun_runtime::{
    Cleanup, ContainerSpec, ExecRequest, LEASE_EXPIRED, NODE_SHUTDOWN, RunState, Runtime, RuntimeEvent,
    StopSignal, StreamRequest,
};

use super::Rig;
use super::ticks::Ticks;

/// No test lasts as long, however busy the machine is.
pub const LEASE: Duration = Duration::from_hours(1);
/// The pause limit of the containers.
pub const LIMIT: Duration = Duration::from_hours(10);

impl Rig {
    pub fn extend_lease(&self) {
        self.runtime().extend_lease(self.clock.instant() + LEASE);
    }

    pub async fn paused(&mut self) {
        let event = self.next().await;
        assert!(matches!(event, RuntimeEvent::Paused { .. }), "{event:?}");
    }

    /// Starts a container that can be paused, with these changes.
    pub(super) async fn ticking(
        &mut self,
        change: impl FnOnce(&mut ContainerSpec),
    ) -> (ContainerSpec, Ticks) {
        let ticks = Ticks::new(self, "main");
        let mut spec = ticks.container(self, "p");
        spec.pause_limit = LIMIT;
        change(&mut spec);
        self.extend_lease();
        self.start(&spec).await;
        self.started().await;
        ticks.go_on().await;
        (spec, ticks)
    }

    /// Starts a container and lets the lease expire. Also returns the count of its ticks.
    async fn with_paused(&mut self) -> (ContainerSpec, Ticks, u64) {
        let (spec, ticks) = self.ticking(|_| {}).await;
        self.clock.go_ahead(LEASE);
        self.paused().await;
        let count = ticks.count();
        (spec, ticks, count)
    }

    /// Runs another container. Afterwards the supervisor has handled all earlier requests, and other processes have had time to run.
    pub(super) async fn run_another(&mut self, pod: &str) {
        let other = self.shell(pod, "true");
        assert_eq!(self.run(&other).await.exit_code, 0);
    }

    pub(super) async fn resume(&mut self, spec: &ContainerSpec) {
        self.extend_lease();
        self.runtime().resume(&spec.id, self.clock.instant() + LEASE);
        self.started().await;
    }

    /// The state of a container in the inventory of the latest agent.
    fn found(&self, spec: &ContainerSpec) -> &RunState {
        let mut all = self.inventory.containers.iter();
        &all.find(|(id, _)| *id == spec.id).unwrap().1
    }

    async fn replace_supervisor(&mut self, meanwhile: impl FnOnce(&Self)) {
        drop(self.runtime.take());
        self.supervisor.kill();
        meanwhile(self);
        self.connect().await;
    }

    /// The reason why a container has ended, or ends next.
    async fn reason(&mut self, spec: &ContainerSpec) -> String {
        match self.found(spec) {
            RunState::Ended(ended) => ended.reason.clone(),
            RunState::Running { .. } | RunState::Paused { .. } => self.ended().await.reason,
        }
    }
}

pub async fn only_a_timely_request_under_a_lease_ends_a_pause(rig: &mut Rig) {
    let (spec, ticks, count) = rig.with_paused().await;
    rig.runtime().resume(&spec.id, rig.clock.instant() + LEASE);
    rig.run_another("without-lease").await;
    rig.extend_lease();
    rig.runtime().resume(&spec.id, rig.clock.instant());
    rig.runtime().signal(&spec.id, StopSignal::Terminate);
    let refusal = rig.exec(&spec.id, &["true"]).await.unwrap_err();
    assert!(refusal.contains("paused"), "{refusal}");
    rig.run_another("late").await;
    rig.connect().await;
    assert!(matches!(rig.found(&spec), RunState::Paused { .. }));
    ticks.assert_stopped_at(count);
    rig.extend_lease();
    rig.runtime().resume(&spec.id, rig.clock.instant() + LEASE);
    // The container exits at once, so `Ended` can come without `Started`.
    let ended = match rig.next().await {
        RuntimeEvent::Started { .. } => rig.ended().await,
        RuntimeEvent::Ended { ended, .. } => ended,
        event @ RuntimeEvent::Paused { .. } => panic!("{event:?}"),
    };
    assert_eq!(ended.exit_code, 7, "it gets SIGTERM after the pause");
}

pub async fn commands_are_paused_with_their_container(rig: &mut Rig) {
    // The runtime has to recognise each command in /proc, whatever the injected clock says.
    rig.clock.go_ahead(LEASE);
    let (spec, ticks) = rig.ticking(|_| {}).await;
    for (name, tty) in [("pipes", false), ("terminal", true)] {
        let of_command = Ticks::new(rig, name);
        let request = ExecRequest {
            id: spec.id.clone(),
            command: ["sh", "-c", &of_command.script()].map(OsString::from).to_vec(),
            stdin: tty,
            tty,
        };
        let command = rig.runtime().connect(StreamRequest::Exec(request)).await.unwrap();
        of_command.go_on().await;
        rig.clock.go_ahead(LEASE);
        rig.paused().await;
        let counts = (ticks.count(), of_command.count());
        // The hang-up of a command includes SIGCONT.
        drop(command);
        rig.run_another(name).await;
        ticks.assert_stopped_at(counts.0);
        of_command.assert_stopped_at(counts.1);
        rig.resume(&spec).await;
        ticks.go_on().await;
        of_command.end().await;
    }
    assert_eq!(rig.exec(&spec.id, &["true"]).await, Ok((String::new(), 0)));
    rig.runtime().signal(&spec.id, StopSignal::Kill);
    assert_eq!(rig.ended().await.reason, "Error");
}

/// The supervisor has prepared the pause by then.
pub async fn a_container_runs_until_its_lease_ends(rig: &mut Rig) {
    let (spec, ticks) = rig.ticking(|spec| spec.lease_delay = LEASE).await;
    let end = rig.clock.instant() + LEASE;
    rig.runtime().extend_lease(end);
    rig.run_another("extended").await;
    rig.clock
        .go_ahead(end + LEASE - Duration::from_secs(2) - rig.clock.instant());
    // The supervisor checks all containers before it takes a lease.
    rig.extend_lease();
    rig.run_another("prepared").await;
    ticks.go_on().await;
    rig.clock.go_ahead(2 * LEASE);
    rig.paused().await;
    let count = ticks.count();
    rig.run_another("paused").await;
    ticks.assert_stopped_at(count);
    rig.resume(&spec).await;
    ticks.go_on().await;
}

/// The busy processes are in the supervisor's session, so the kernel does not treat them as one group.
pub async fn hundreds_of_containers_are_paused_on_a_busy_node(rig: &mut Rig) {
    const PAUSED: usize = 250;
    const BUSY_FOR_EACH_CPU: usize = 25;
    let end = rig.clock.instant() + LEASE;
    rig.runtime().extend_lease(end);
    for number in 0..PAUSED {
        let spec = ContainerSpec {
            fenced: true,
            pause_limit: LIMIT,
            ..rig.shell(&format!("p{number}"), "sleep 1000; true")
        };
        rig.start(&spec).await;
        rig.started().await;
    }
    let busy = BUSY_FOR_EACH_CPU * std::thread::available_parallelism().unwrap().get();
    let spin = format!("for i in $(seq {busy}); do (while :; do :; done) & done; wait");
    let load = rig.shell("load", &spin);
    rig.start(&load).await;
    rig.started().await;
    // The last seconds pass in real time, because the supervisor uses them.
    rig.clock
        .go_ahead(end - Duration::from_secs(4) - rig.clock.instant());
    for _ in 0..PAUSED {
        rig.paused().await;
    }
    rig.runtime().signal(&load.id, StopSignal::Kill);
    rig.ended().await;
}

pub async fn a_paused_container_is_killed_without_running_again(rig: &mut Rig) {
    let (spec, ticks, count) = rig.with_paused().await;
    rig.runtime().signal(&spec.id, StopSignal::Kill);
    let ended = rig.ended().await;
    assert_eq!((ended.exit_code, ended.reason.as_str()), (137, "Error"));
    ticks.end().await;
    ticks.assert_stopped_at(count);
    assert_no_control_group_is_left(rig);
}

pub async fn a_node_that_stops_kills_paused_containers(rig: &mut Rig) {
    let (_, ticks, count) = rig.with_paused().await;
    rig.runtime.take().unwrap().stop_all().await;
    let ended = rig.ended().await;
    assert_eq!((ended.exit_code, ended.reason.as_str()), (137, NODE_SHUTDOWN));
    ticks.assert_stopped_at(count);
}

pub async fn the_paused_containers_of_a_finished_pod_are_killed(rig: &mut Rig) {
    let (spec, ticks, count) = rig.with_paused().await;
    rig.runtime().clean_up(Cleanup::AllButOutput(spec.id.pod_uid));
    assert_eq!(rig.ended().await.exit_code, 137);
    ticks.assert_stopped_at(count);
}

pub async fn the_delay_and_the_pause_limit_hold_without_an_agent(rig: &mut Rig) {
    let (spec, ticks) = rig.ticking(|spec| spec.lease_delay = LEASE * 2).await;
    rig.clock.go_ahead(LEASE * 2);
    rig.extend_lease();
    rig.run_another("within-delay").await;
    ticks.go_on().await;
    // The supervisor may not have noticed the expiry when the extension arrives.
    rig.clock.go_ahead(LEASE * 3);
    rig.extend_lease();
    rig.paused().await;
    let count = ticks.count();
    drop(rig.runtime.take());
    rig.clock.go_ahead(LIMIT);
    ticks.end().await;
    ticks.assert_stopped_at(count);
    rig.connect().await;
    assert_eq!(rig.reason(&spec).await, LEASE_EXPIRED);
}

/// Containers in an engine stay paused, and their limit goes on. Processes end with the supervisor.
pub async fn paused_containers_after_the_death_of_their_supervisor(rig: &mut Rig) {
    let (spec, ticks, _) = rig.with_paused().await;
    if !rig.kind.is_engine() {
        let count = ticks.count();
        rig.replace_supervisor(|_| {}).await;
        ticks.end().await;
        ticks.assert_stopped_at(count);
        assert_no_control_group_is_left(rig);
        return;
    }
    rig.replace_supervisor(|_| {}).await;
    assert!(matches!(rig.found(&spec), RunState::Paused { .. }));
    rig.resume(&spec).await;
    ticks.go_on().await;
    rig.replace_supervisor(|_| {}).await;
    assert!(matches!(rig.found(&spec), RunState::Running { .. }));
    rig.clock.go_ahead(LEASE);
    rig.paused().await;
    let count = ticks.count();
    rig.replace_supervisor(|rig| rig.clock.go_ahead(LIMIT / 2)).await;
    assert!(matches!(rig.found(&spec), RunState::Paused { .. }));
    rig.clock.go_ahead(LIMIT / 2);
    let ended = rig.ended().await;
    assert_eq!(ended.reason, LEASE_EXPIRED);
    assert!(ended.message.contains("pause limit"), "{ended:?}");
    ticks.assert_stopped_at(count);
}

/// The command waited for the end of the pause, and the container's first process for the end of the command.
pub async fn a_paused_container_ends_although_the_client_of_a_command_has_left(rig: &mut Rig) {
    let (spec, _) = rig.ticking(|_| {}).await;
    let request = ExecRequest {
        id: spec.id.clone(),
        command: vec!["sleep".into(), "1000".into()],
        ..ExecRequest::default()
    };
    let command = rig.runtime().connect(StreamRequest::Exec(request)).await.unwrap();
    rig.clock.go_ahead(LEASE);
    rig.paused().await;
    drop(command);
    rig.run_another("other").await;
    rig.runtime().signal(&spec.id, StopSignal::Kill);
    assert_eq!(rig.ended().await.exit_code, 137);
}

/// The pause waited for the command, and killed the container when its time was over.
pub async fn a_pause_cancels_a_command_that_starts_slowly(rig: &mut Rig) {
    // Searching this PATH takes many seconds, once /l is a long link to itself.
    let path = format!("/bin{}", ":/l".repeat(30_000));
    let link = format!("{}l", "bin/../".repeat(140));
    let spec = ContainerSpec {
        fenced: true,
        pause_limit: LIMIT,
        environment: vec![("PATH".to_owned(), path.into())],
        ..rig.shell("p", "sleep 1000")
    };
    rig.extend_lease();
    rig.start(&spec).await;
    rig.started().await;
    rig.exec(&spec.id, &["ln", "-s", &link, "/l"]).await.unwrap();
    // The lease must expire before the time limit of the command's start.
    let rest = Duration::from_mins(1);
    rig.clock.go_ahead(LEASE.saturating_sub(rest));
    let slow = async { rig.exec(&spec.id, &["missing"]).await.unwrap_err() };
    let expire = async {
        let until_starting = "until ps | grep -q 'launch-[c]ontainer'; do :; done";
        rig.exec(&spec.id, &["sh", "-c", until_starting]).await.unwrap();
        rig.clock.go_ahead(rest);
    };
    let (refusal, ()) = tokio::join!(slow, expire);
    assert!(refusal.contains("paused"), "{refusal}");
    rig.paused().await;
}

/// As systemd and Docker do in a container.
pub async fn a_container_may_move_into_control_groups_of_its_own(rig: &mut Rig) {
    let moving = "cd /sys/fs/cgroup; [ ! -d cpu ] || cd cpu; mkdir own && echo 1 >own/cgroup.procs || exit; \
                  [ -e tasks ] || echo +cpu +memory >cgroup.subtree_control || exit";
    let change = |spec: &mut ContainerSpec| {
        spec.security.privileged = true;
        spec.command[2] = format!("{moving}; {}", spec.command[2].display()).into();
    };
    let (spec, ticks) = rig.ticking(change).await;
    assert_eq!(rig.exec(&spec.id, &["true"]).await, Ok((String::new(), 0)));
    rig.clock.go_ahead(LEASE);
    rig.paused().await;
    let count = ticks.count();
    rig.runtime().signal(&spec.id, StopSignal::Kill);
    rig.ended().await;
    ticks.assert_stopped_at(count);
    assert_no_control_group_is_left(rig);
}

/// Such a container may have run beside its replacement.
pub async fn a_container_whose_lease_expired_without_a_supervisor_is_killed(rig: &mut Rig) {
    let (spec, _) = rig.ticking(|_| {}).await;
    rig.replace_supervisor(|rig| rig.clock.go_ahead(LEASE)).await;
    assert_eq!(rig.reason(&spec).await, LEASE_EXPIRED);
}

/// Its supervisor died in the middle of pausing it, after an extension of the lease.
pub async fn a_frozen_container_without_a_record_is_killed(rig: &mut Rig) {
    let (spec, ticks, count) = rig.with_paused().await;
    rig.extend_lease();
    rig.run_another("other").await;
    let lose_records = |rig: &Rig| std::fs::remove_dir_all(rig.supervisor.path().join("paused")).unwrap();
    rig.replace_supervisor(lose_records).await;
    assert_eq!(rig.reason(&spec).await, LEASE_EXPIRED);
    ticks.assert_stopped_at(count);
}

/// A container from an image is paused all the same.
pub async fn a_process_without_a_pid_namespace_is_killed_and_says_why(rig: &mut Rig) {
    let (spec, ticks) = rig.ticking(|spec| spec.host_pid = true).await;
    rig.clock.go_ahead(LEASE);
    if rig.has_images() {
        rig.paused().await;
        rig.resume(&spec).await;
        ticks.go_on().await;
        rig.clock.go_ahead(LEASE);
        rig.paused().await;
        let count = ticks.count();
        rig.runtime().signal(&spec.id, StopSignal::Kill);
        assert_eq!(rig.ended().await.exit_code, 137);
        ticks.assert_stopped_at(count);
    } else {
        let ended = rig.ended().await;
        assert_eq!(ended.reason, LEASE_EXPIRED);
        assert!(ended.message.contains("no PID namespace"), "{ended:?}");
    }
    ticks.end().await;
}

fn assert_no_control_group_is_left(rig: &Rig) {
    let owner = std::fs::read_to_string(rig.supervisor.path().join("owner")).unwrap();
    for root in [
        "/sys/fs/cgroup",
        "/sys/fs/cgroup/cpu",
        "/sys/fs/cgroup/unified",
        "/sys/fs/cgroup/freezer",
    ] {
        let groups = std::fs::read_dir(format!("{root}/bosun")).into_iter().flatten();
        for name in groups.flatten().map(|group| group.file_name()) {
            let name = name.to_str().unwrap();
            assert!(!name.ends_with(&owner), "{name} in {root}");
        }
    }
}

pub async fn a_container_sees_its_target_and_is_paused_with_it(rig: &mut Rig) {
    let (target, _) = rig.ticking(|_| {}).await;
    let ticks = Ticks::new(rig, "debug");
    let mut debug = ContainerSpec {
        target: Some(target.id.clone()),
        pause_limit: LIMIT,
        ..ticks.container(rig, "p")
    };
    debug.id.container = "debug".into();
    rig.start(&debug).await;
    rig.started().await;
    let (first, _) = rig.exec(&debug.id, &["cat", "/proc/1/cmdline"]).await.unwrap();
    assert!(first.contains("ticks/main"), "{first}");
    ticks.go_on().await;
    rig.clock.go_ahead(LEASE);
    rig.paused().await;
    rig.paused().await;
    let count = ticks.count();
    rig.run_another("other").await;
    ticks.assert_stopped_at(count);
    rig.resume(&target).await;
    rig.resume(&debug).await;
    ticks.go_on().await;
    rig.runtime().signal(&target.id, StopSignal::Kill);
    rig.ended().await;
    rig.ended().await;
}
