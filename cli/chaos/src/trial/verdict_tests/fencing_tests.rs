//! The verdict on fencing.

use super::*;

#[test]
fn a_lost_pod_that_runs_beside_its_replacement_breaks_fencing() {
    let mut history = history();
    pod(&mut history, "a", ("Job", "j"), "Running");
    pod(&mut history, "b", ("Job", "j"), "Running");
    pod(&mut history, "a", ("Job", "j"), "Failed");
    pod(&mut history, "c", ("Job", "j"), "Running");
    for pods in ["a b", "a b", "a b c", "b c"] {
        run(&mut history, pods);
    }
    check(&history, &[], "fencing", Status::Untested, "freeze-agent");
    run(&mut history, "a b c");
    run(&mut history, "a b c");
    check(
        &history,
        &[],
        "fencing",
        Status::Broken,
        "pod/a still ran on n at 10.0 s, beside its replacement pod/c",
    );
    let waking = Awakening {
        node: "n".into(),
        seconds: 9.5..10.5,
    };
    check(&history, &[waking], "fencing", Status::Untested, "");
}

#[test]
fn fencing_holds_only_if_a_lost_pod_could_have_run_beside_its_replacement() {
    for (fault, action, at_replacement, subject, status, text) in [
        (
            Fault::CutOffNode,
            "pause",
            "-a1 a2",
            "fencing",
            Status::Held,
            "1 fenced pod ",
        ),
        (Fault::PauseAgent, "stop", "a2", "fencing", Status::Held, ""),
        (Fault::CutOffNode, "pause", "a2", "fencing", Status::Untested, ""),
        (Fault::CutOffNode, "pause", "-a1", "fencing", Status::Untested, ""),
        (
            Fault::PauseNode,
            "pause",
            "-a1 a2",
            "fencing",
            Status::Untested,
            "",
        ),
        (Fault::KillNode, "stop", "a2", "fencing", Status::Untested, ""),
        (Fault::CutOffNode, "stop", "a1 a2", "fencing", Status::Broken, ""),
        (
            Fault::CutOffNode,
            "keep",
            "a1 a2",
            "replicaset/a",
            Status::Held,
            "pod/a2 for 1.0 s, which the pod annotation bosun.dev/on-node-loss: stop",
        ),
    ] {
        let history = &mut history();
        one_replica(history, "a", "n");
        run(history, "a1");
        strike(history, fault);
        for _ in 0..8 {
            run(history, "a1");
        }
        let lost = json!({"spec": {"nodeName": "n"}, "status": {"phase": "Failed", "onNodeLoss": {"action": action}}});
        show(history, "Pod", "a1", Some(("ReplicaSet", "a")), lost);
        pod(history, "a2", ("ReplicaSet", "a"), "Running");
        for _ in 0..3 {
            run(history, at_replacement);
        }
        check(history, &[], subject, status, text);
    }
}
