//! Whether a container can have written any output, by the status of its pod.

use bosun_proto::Resource;
use bosun_proto::core_v1::{ContainerStateTerminated, ContainerStatus, Pod};

use super::{STATUS_UNKNOWN, container_status, is_finished, is_reported_running, reported_end, status};

/// Why a container has no output: its last run (with `previous`, the one before it) could not be started, or the pod
/// ended before the container started. `None` when it may have output, now or later.
pub fn why_no_output(pod: &Pod, container: &str, previous: bool) -> Option<String> {
    let told = container_status(pod, container);
    let state = told.and_then(|told| told.state.clone()).unwrap_or_default();
    let name = &pod.metadata().name;
    let last = told.and_then(last_end);
    let end = match (previous, told.is_some_and(is_reported_running), &state.waiting) {
        // It has output, or the status does not tell: that of a waiting container says nothing about the run before
        // the last one.
        (false, true, _) | (true, _, Some(_)) => return None,
        (false, false, _) => told.and_then(reported_end).or(last),
        (true, _, None) => last,
    };
    match end {
        Some(end) if has_run(end) => None,
        Some(end) => Some(format!(
            "container \"{container}\" in pod \"{name}\" was not started: {}",
            sentence(&end.reason, &end.message)
        )),
        None if is_finished(pod) && !previous => Some(format!(
            "container \"{container}\" in pod \"{name}\" was never started: {}",
            why_ended(pod)
        )),
        None => None,
    }
}

/// Whether a container runs or has run, or will never run any more.
pub fn is_past_waiting(pod: &Pod, container: &str) -> bool {
    is_finished(pod) || run_state(pod, container, 0) != RunState::NotBegun
}

/// How far one run of a container is.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum RunState<'a> {
    /// It has not begun, and perhaps never will.
    NotBegun,
    /// It runs.
    Running,
    /// It has ended. The status only says how if the run is one of the last two.
    Ended(Option<&'a ContainerStateTerminated>),
}

/// How far the run with this number is, by the last report of its node. The first run is 0.
pub fn run_state<'a>(pod: &'a Pod, container: &str, run: u32) -> RunState<'a> {
    let Some(told) = container_status(pod, container) else {
        return RunState::NotBegun;
    };
    let latest = told.restart_count.unsigned_abs();
    let ended = reported_end(told);
    // The last state is that of the latest run during a back-off, and else that of the run before. Its id ends with the number.
    let number = |end: &ContainerStateTerminated| end.container_id.rsplit('/').next()?.parse().ok();
    let last = last_end(told).filter(|end| number(end).or(latest.checked_sub(1)) == Some(run));
    match ended.filter(|_| run == latest).or(last) {
        Some(end) => RunState::Ended(Some(end)),
        None if run < latest => RunState::Ended(None),
        None if run == latest && is_reported_running(told) => RunState::Running,
        None => RunState::NotBegun,
    }
}

/// Whether a run that ended like this can have written any output.
pub fn has_run(end: &ContainerStateTerminated) -> bool {
    if end.reason == STATUS_UNKNOWN {
        // Only started containers have an id.
        return !end.container_id.is_empty();
    }
    end.started_at.is_some() || end.finished_at.is_none()
}

fn last_end(told: &ContainerStatus) -> Option<&ContainerStateTerminated> {
    told.last_state.as_ref()?.terminated.as_ref()
}

/// Why a pod ended before all of its containers were started.
fn why_ended(pod: &Pod) -> String {
    let status = status(pod);
    if !status.reason.is_empty() {
        return sentence(&status.reason, &status.message);
    }
    let failed = status.init_container_statuses.iter().find_map(|told| {
        let end = reported_end(told)?;
        (end.exit_code != 0).then_some((&told.name, end))
    });
    match failed {
        Some((name, end)) if has_run(end) => format!(
            "init container \"{name}\" failed with exit code {}; its output may say why (-c {name})",
            end.exit_code
        ),
        Some((name, end)) => format!(
            "init container \"{name}\" was not started: {}",
            sentence(&end.reason, &end.message)
        ),
        None => "the pod ended first".to_owned(),
    }
}

fn sentence(reason: &str, message: &str) -> String {
    if message.is_empty() {
        reason.to_owned()
    } else {
        format!("{reason}: {message}")
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::kinds::fixtures::{changed, object};

    const POD: &str = "
apiVersion: v1
kind: Pod
metadata: {name: p, namespace: default}
spec:
  initContainers: [{name: i, image: busybox}]
  containers: [{name: c, image: busybox}]
status: {phase: Failed}
";
    const RUN: &str =
        r#""exitCode":3,"reason":"Error","startedAt":"2027-01-15T08:00:00Z","containerID":"docker://1""#;
    const NOT_RUN: &str = r#""exitCode":128,"reason":"StartError","message":"no such file","finishedAt":"2027-01-15T08:00:00Z""#;

    /// Changes of the pod, whether the previous run is asked for, and part of the message.
    #[test]
    fn a_container_that_never_ran_says_why() {
        const I: &str = "status.initContainerStatuses[0]";
        const C: &str = "status.containerStatuses[0]";
        let cases = [
            (format!(r#"C = {{"name":"c","state":{{"terminated":{{{RUN}}}}}}}"#), false, ""),
            (
                format!(r#"C = {{"name":"c","state":{{"terminated":{{{NOT_RUN}}}}}}}"#),
                false,
                "container \"c\" in pod \"p\" was not started: StartError: no such file",
            ),
            (
                format!(r#"C = {{"name":"c","state":{{"terminated":{{{RUN}}}}},"lastState":{{"terminated":{{{NOT_RUN}}}}}}}"#),
                true,
                "was not started: StartError",
            ),
            (
                format!(r#"C = {{"name":"c","state":{{"waiting":{{"reason":"CrashLoopBackOff"}}}},"lastState":{{"terminated":{{{NOT_RUN}}}}}}}"#),
                false,
                "was not started: StartError",
            ),
            (
                format!(r#"C = {{"name":"c","state":{{"waiting":{{"reason":"CrashLoopBackOff"}}}},"lastState":{{"terminated":{{{NOT_RUN}}}}}}}"#),
                true,
                "",
            ),
            (
                r#"C = {"name":"c","state":{"terminated":{"exitCode":137,"reason":"ContainerStatusUnknown","containerID":"docker://1"}}}"#.into(),
                false,
                "",
            ),
            (
                format!(r#"I = {{"name":"i","state":{{"terminated":{{{RUN}}}}}}}"#)
                    + "\n"
                    + r#"C = {"name":"c","state":{"waiting":{"reason":"PodInitializing"}}}"#,
                false,
                "was never started: init container \"i\" failed with exit code 3",
            ),
            (
                "status.reason = \"OutOfcpu\"\nstatus.message = \"too little\"".into(),
                false,
                "was never started: OutOfcpu: too little",
            ),
            ("status.phase = \"Pending\"".into(), false, ""),
            (r#"C = {"name":"c","state":{"running":{}}}"#.into(), false, ""),
        ];
        for (changes, previous, expected) in cases {
            let changes = changes
                .replace("I = ", &format!("{I} = "))
                .replace("C = ", &format!("{C} = "));
            let pod = changed(&object(POD), &changes);
            let why = why_no_output(Pod::from_object(&pod).unwrap(), "c", previous);
            let why = why.unwrap_or_default();
            assert_eq!(why.is_empty(), expected.is_empty(), "{changes}: {why}");
            assert!(why.contains(expected), "{changes}: {why}");
        }
    }
}
