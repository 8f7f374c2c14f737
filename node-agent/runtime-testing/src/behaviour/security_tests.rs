//! The security options of containers.

use bosun_runtime::{
    Mount, MountSource, Propagation, Runtime, RuntimeEvent, SandboxSpec, Seccomp, SecurityOptions, User,
};

use super::{Rig, logs};

/// Prints the capabilities, whether more can be gained, whether system calls are filtered, and the groups.
const STATUS: &str = "sed -n 's/^\\(CapBnd\\|NoNewPrivs\\|Seccomp\\):[^0-9a-f]*//p' /proc/self/status; id -G";
/// Succeeds if the container could make the node run any program as root. It writes nothing.
const BREAK_OUT: &str = "exec 3<>/proc/sys/kernel/core_pattern";

pub async fn security_options_are_applied(rig: &mut Rig) {
    let restricted = SecurityOptions {
        added_capabilities: vec!["CHOWN".to_owned()],
        dropped_capabilities: vec!["ALL".to_owned()],
        read_only_root: true,
        no_new_privileges: true,
        seccomp: Seccomp::RuntimeDefault,
        groups: vec![7],
        ..SecurityOptions::default()
    };
    let mut spec = rig.shell("restricted", &format!("exec 2>&1; {STATUS}; touch /file"));
    spec.security = restricted;
    assert_eq!(rig.run(&spec).await.exit_code, 1);
    let said = rig.output(logs("restricted")).await;
    let expected = "0000000000000001\n1\n2\n0 7\n";
    assert!(said.starts_with(expected) && said.contains("Read-only"), "{said}");

    // The default capabilities.
    let spec = rig.shell(
        "usual",
        &format!("exec 2>&1; touch /file; cat /proc/keys; {BREAK_OUT}"),
    );
    assert_ne!(rig.run(&spec).await.exit_code, 0);
    let said = rig.output(logs("usual")).await;
    assert!(
        said.starts_with("sh: can't create /proc") && said.contains("Read-only"),
        "{said}"
    );
}

pub async fn a_privileged_container_may_open_the_settings_of_the_kernel(rig: &mut Rig) {
    let mut spec = rig.shell("privileged", BREAK_OUT);
    spec.security.privileged = true;
    let sandbox = SandboxSpec {
        privileged: true,
        ..SandboxSpec::default()
    };
    rig.prepare_in(&spec.id, sandbox).await;
    rig.runtime().start(spec);
    if let RuntimeEvent::Ended { ended, .. } = rig.next().await {
        panic!("the container did not start; Docker needs a machine with all capabilities for it: {ended:?}");
    }
    assert_eq!(rig.ended().await.exit_code, 0);
}

pub async fn the_group_of_the_volumes_may_read_them(rig: &mut Rig) {
    let mut spec = rig.shell("p", "umask 027; echo word >/tmp/bosun-test-a/file; id -G");
    spec.security.groups = vec![7, 8];
    spec.mounts = vec![Mount {
        path: "/tmp/bosun-test-a".to_owned(),
        source: MountSource::Volume {
            name: "a".to_owned(),
            memory: false,
            size_limit: None,
            group: Some(7),
        },
        sub_path: String::new(),
        read_only: false,
        propagation: Propagation::Private,
    }];
    rig.run(&spec).await;
    assert_eq!(rig.output(logs("p")).await, "0 7 8\n");
    spec.user = Some(User {
        uid: Some(1234),
        gid: Some(5),
    });
    spec.command = ["sleep", "1000"].map(Into::into).to_vec();
    // A host process with limits changes its user in another way.
    for (name, memory) in [("free", None), ("limited", Some(100 << 20))] {
        spec.id.container = name.into();
        spec.limits.memory = memory;
        rig.start(&spec).await;
        rig.started().await;
        let script =
            "cat /tmp/bosun-test-a/file; id -G; awk '/^(Uid|CapEff)/ {print $2 $3 $4}' /proc/self/status";
        let expected = "word\n5 7 8\n123412341234\n0000000000000000\n".to_owned();
        assert_eq!(
            rig.exec(&spec.id, &["sh", "-c", script]).await,
            Ok((expected, 0)),
            "{name}"
        );
    }
    // Nothing of this stays with the thread that has started them.
    rig.run(&rig.shell("other", "id -u; id -G | grep -cw 7")).await;
    assert_eq!(rig.output(logs("other")).await, "0\n0\n");
}

pub async fn a_pod_gets_its_sysctls_or_runs_without_them(rig: &mut Rig) {
    for (pod, value, expected, ignored) in [("valid", "1", "1\n", 0), ("invalid", "x", "0\n", 1)] {
        let spec = rig.shell(pod, "cat /proc/sys/kernel/shm_rmid_forced");
        let sandbox = SandboxSpec {
            sysctls: [("kernel.shm_rmid_forced".to_owned(), value.to_owned())].into(),
            ..SandboxSpec::default()
        };
        let prepared = rig.prepare_in(&spec.id, sandbox).await;
        assert_eq!(prepared.ignored_sysctls.len(), ignored, "{prepared:?}");
        rig.run(&spec).await;
        assert_eq!(rig.output(logs(pod)).await, expected);
    }
}
