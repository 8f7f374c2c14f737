//! Log collectors in pods. These tests are here because the lab has a node of each runtime, each with its own /var/log.

use crate::network::{CONTAINERD, DOCKER, Team};

/// `placement` has the fields of the spec that choose the runtime. The pod mounts /var/log and `other_directory`.
pub(super) fn start_collector(team: &Team, name: &str, placement: &str, other_directory: &str) {
    let volumes = format!(
        "[{{name: log, hostPath: {{path: /var/log}}}}, {{name: other, hostPath: {{path: {other_directory}}}}}]"
    );
    let mounts =
        format!("[{{name: log, mountPath: /var/log}}, {{name: other, mountPath: {other_directory}}}]");
    let container =
        format!("{{name: c, image: 'busybox:lab', command: [sleep, '600'], volumeMounts: {mounts}}}");
    let spec = format!(
        "{placement}, terminationGracePeriodSeconds: 0, volumes: {volumes}, containers: [{container}]"
    );
    team.apply("v1", "Pod", name, &format!("spec: {{{spec}}}"));
    team.bosun(&format!("wait --for condition=Ready --timeout 90s pod/{name}"));
}

/// Checks that a collector reads a pod that ran before it, and one that ends at once.
pub(super) fn check_collector(team: &Team, placement: &str, other_directory: &str) {
    let start = |name: &str, rest: &str| {
        let container =
            format!("{{name: main, image: 'busybox:lab', command: [sh, -c, 'echo I am {name}; {rest}']}}");
        let spec = format!(
            "{placement}, restartPolicy: Never, terminationGracePeriodSeconds: 0, containers: [{container}]"
        );
        team.apply("v1", "Pod", name, &format!("spec: {{{spec}}}"));
    };
    start("early", "sleep 600");
    team.bosun("wait --for condition=Ready --timeout 90s pod/early");
    start_collector(team, "collector", placement, other_directory);
    start("short", "true");
    let namespace = &team.namespace;
    // The collector itself writes nothing.
    let own = format!("cat /var/log/containers/collector_{namespace}_c-*.log && echo has a file");
    team.expect("collector", &own, "has a file");
    for pod in ["early", "short"] {
        let uid = team.field(&format!("pod/{pod}"), ".metadata.uid");
        for link in [
            format!("pods/{namespace}_{pod}_{uid}/main/0.log"),
            format!("containers/{pod}_{namespace}_main-*.log"),
        ] {
            team.expect(
                "collector",
                &format!("cat /var/log/{link}"),
                &format!("I am {pod}"),
            );
        }
    }
}

#[test]
fn a_collector_reads_the_output_of_an_engine() {
    for (node, other_directory) in [(DOCKER, "/run/docker-root/containers"), (CONTAINERD, "/tmp")] {
        check_collector(&Team::new(), &format!("nodeName: node-{node}"), other_directory);
    }
}
