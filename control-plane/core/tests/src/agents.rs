//! Agents that the test controls: each function is a status report that passes through the same admission as a real
//! one.

use bosun_core::admission::pod_status;
use bosun_core::kinds::pod;
use bosun_proto::Resource;
use bosun_proto::core_v1::{
    ContainerState, ContainerStateRunning, ContainerStateTerminated, ContainerStatus, Pod, PodCondition,
    PodStatus,
};
use bosun_proto::scalars::Time;

use super::fixture::{Fixture, NAMESPACE};

impl Fixture {
    /// The pod's containers have started and are ready.
    pub(crate) fn run(&mut self, name: &str) {
        let now = self.now();
        self.report(name, false, |pod, status| {
            status.phase = pod::phase::RUNNING.into();
            status.start_time = Some(now);
            status.container_statuses = containers(pod, |_| running(now));
            set_ready(status, true, "", now);
        });
    }

    /// The pod's containers have started, but are not ready.
    pub(crate) fn run_unready(&mut self, name: &str) {
        let now = self.now();
        self.report(name, false, |pod, status| {
            status.phase = pod::phase::RUNNING.into();
            status.start_time = Some(now);
            status.container_statuses = containers(pod, |_| running(now));
            for container in &mut status.container_statuses {
                container.ready = false;
            }
            set_ready(status, false, "ContainersNotReady", now);
        });
    }

    /// The pod's containers have ended with this exit code, and so has the pod.
    pub(crate) fn finish(&mut self, name: &str, exit_code: i32) {
        let now = self.now();
        self.report(name, true, |pod, status| {
            let phase = if exit_code == 0 {
                pod::phase::SUCCEEDED
            } else {
                pod::phase::FAILED
            };
            status.phase = phase.into();
            status.start_time.get_or_insert(now);
            let started = |before: Option<&ContainerStatus>| {
                let running = before?.state.as_ref()?.running.as_ref()?;
                running.started_at
            };
            status.container_statuses = containers(pod, |before| terminated(exit_code, started(before), now));
            set_ready(
                status,
                false,
                if exit_code == 0 {
                    "PodCompleted"
                } else {
                    "PodFailed"
                },
                now,
            );
        });
    }

    /// The pod has succeeded with this termination message.
    pub(crate) fn succeed_with(&mut self, name: &str, message: &str) {
        let mut state = terminated(0, None, self.now());
        state.terminated.get_or_insert_default().message = message.into();
        self.report(name, true, |pod, status| {
            status.phase = pod::phase::SUCCEEDED.into();
            status.container_statuses = containers(pod, |_| state.clone());
        });
    }

    /// The pod has this address, on a node with the address 192.0.2.1.
    pub(crate) fn give_address(&mut self, name: &str, address: &str) {
        self.report(name, false, |_, status| {
            (status.pod_ip, status.host_ip) = (address.into(), "192.0.2.1".into());
        });
    }

    /// The pod has failed with code 1.
    pub(crate) fn fail(&mut self, name: &str) {
        self.finish(name, 1);
    }

    /// The pod's containers have failed and were restarted in place.
    pub(crate) fn restart(&mut self, name: &str) {
        let now = self.now();
        self.report(name, false, |_, status| {
            for container in &mut status.container_statuses {
                container.restart_count += 1;
                container.last_state = container.state.replace(running(now)).map(Into::into);
            }
        });
    }

    /// The processes of a pod that is being deleted have stopped.
    pub(crate) fn stop(&mut self, name: &str) {
        self.report(name, true, |_, _| {});
    }

    /// [`Fixture::stop`] for every pod that is being deleted and has a node; then settles.
    pub(crate) fn stop_ending(&mut self) {
        self.stop_all();
        self.settle();
    }

    /// The same without settling.
    pub(crate) fn stop_all(&mut self) {
        let ending = |pod: &Pod| pod::is_terminating(pod) && !pod::spec(pod).node_name.is_empty();
        for pod in self.pods().into_iter().filter(ending) {
            self.stop(&pod.metadata().name);
        }
    }

    pub(crate) fn report(&mut self, name: &str, stopped: bool, change: impl FnOnce(&Pod, &mut PodStatus)) {
        let snapshot = self.snapshot();
        let (namespace, name) = name.split_once('/').unwrap_or((NAMESPACE, name));
        let stored = snapshot
            .find::<Pod>(namespace, name)
            .unwrap_or_else(|| panic!("no pod {name}"));
        assert!(
            !pod::spec(stored).node_name.is_empty(),
            "pod {name} has no node, so no agent speaks for it"
        );
        let mut status = pod::status(stored).clone();
        change(stored, &mut status);
        let writes = pod_status::report(&snapshot, stored, status, stopped, self.now());
        self.must(writes);
    }
}

fn containers(pod: &Pod, state: impl Fn(Option<&ContainerStatus>) -> ContainerState) -> Vec<ContainerStatus> {
    let before = |name: &str| {
        pod::status(pod)
            .container_statuses
            .iter()
            .find(|status| status.name == name)
    };
    let containers = pod::spec(pod).containers.iter();
    let status = containers.map(|container| {
        let before = before(&container.name);
        let state = state(before);
        ContainerStatus {
            name: container.name.clone(),
            ready: state.running.is_some(),
            started: Some(state.running.is_some()),
            restart_count: before.map_or(0, |before| before.restart_count),
            state: Some(state),
            ..ContainerStatus::default()
        }
    });
    status.collect()
}

fn running(now: Time) -> ContainerState {
    let running = ContainerStateRunning {
        started_at: Some(now),
    };
    ContainerState {
        running: Some(running),
        ..ContainerState::default()
    }
}

fn terminated(exit_code: i32, started_at: Option<Time>, now: Time) -> ContainerState {
    let terminated = ContainerStateTerminated {
        exit_code,
        reason: if exit_code == 0 { "Completed" } else { "Error" }.into(),
        started_at: started_at.or(Some(now)),
        finished_at: Some(now),
        ..ContainerStateTerminated::default()
    };
    ContainerState {
        terminated: Some(terminated),
        ..ContainerState::default()
    }
}

fn set_ready(status: &mut PodStatus, ready: bool, reason: &str, now: Time) {
    for condition_type in ["Initialized", "ContainersReady", "Ready"] {
        let holds = ready || condition_type == "Initialized";
        let condition = PodCondition {
            r#type: condition_type.into(),
            status: if holds { "True" } else { "False" }.into(),
            reason: reason.into(),
            last_transition_time: Some(now),
            ..PodCondition::default()
        };
        pod::set_condition(status, condition);
    }
}
