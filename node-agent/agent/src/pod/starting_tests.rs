//! Starting containers, and what prevents it, as short scripts.

use std::sync::Arc;

use bosun_csi::MountState;

use super::claimed_volumes::VolumeData;
use super::container_spec::hostname;
use super::lifecycle::{PathProblem, Step, advance, cannot_start};
use super::settings::{Entries, SettingsKey, SettingsKind};
use super::testing::{at, container, life, node, pod, simple};
use super::*;

#[test]
fn a_container_with_neither_command_nor_args_fails_with_the_reason() {
    let mut life = life("Never", &[], &[r#"{"name": "a"}"#.to_owned()], "");
    assert_eq!(life.step(), "");
    assert_eq!(
        (life.phase(), life.told("a").as_str()),
        ((Phase::Failed, true), "terminated 128 ContainerCannotRun x0")
    );
    assert!(
        life.notes[0].contains("no image to take an entrypoint from"),
        "{:?}",
        life.notes
    );
    // With restarts, it waits like any container that fails.
    let mut life = self::life("Always", &[], &[r#"{"name": "a"}"#.to_owned()], "");
    assert_eq!((life.step().as_str(), life.requeue_at), ("", Some(10)));
    assert_eq!(life.told("a"), "waiting CrashLoopBackOff x1 | 128");
}

/// `kubectl run x --image=busybox -- echo hi` creates such a container, and so do clients that rely on the
/// entrypoint of an image.
#[test]
fn args_without_a_command_are_the_command_where_there_is_no_image() {
    let json = r#"{"name": "a", "image": "busybox", "args": ["echo", "hi"]}"#;
    let mut life = life("Never", &[], &[json.to_owned()], "");
    let done = advance(&mut life.record, &node(), at(0));
    let [Step::Start(spec)] = &done.steps[..] else {
        panic!("{done:?}")
    };
    assert_eq!(spec.command, ["echo", "hi"]);
    assert!(!spec.image_entrypoint);
}

#[test]
fn a_failed_start_is_reported() {
    let mut life = simple("Never");
    life.step();
    life.ended("a", 128);
    assert_eq!(life.phase(), (Phase::Failed, true));
    assert_eq!(life.notes, ["Failed: container \"a\" cannot be started: "]);
}

#[test]
fn a_missing_reference_keeps_the_container_waiting() {
    let broken = r#"{"name": "b", "command": ["run"], "envFrom": [{"secretRef": {"name": "s"}}]}"#.to_owned();
    let mut life = life("Never", &[], &[container("a"), broken], "");
    assert_eq!(life.step(), "start a/0");
    life.started("a");
    assert_eq!(life.told("b"), "waiting CreateContainerConfigError x0");
    life.ended("a", 0);
    assert_eq!((life.phase(), life.notes.len()), ((Phase::Pending, false), 1));
    assert_eq!(life.delete(30), "");
    assert_eq!(life.phase(), (Phase::Failed, true));
}

#[test]
fn a_container_starts_when_what_it_refers_to_arrives() {
    let waiting = r#"{"name": "a", "command": ["run"], "envFrom": [{"secretRef": {"name": "s"}}],
        "volumeMounts": [{"name": "v", "mountPath": "/v"}]}"#;
    let volumes = r#", "volumes": [{"name": "v", "secret": {"secretName": "s"}}]"#;
    let mut life = life("Never", &[], &[waiting.to_owned()], volumes);
    assert_eq!((life.step(), life.step()), (String::new(), String::new()));
    assert_eq!(life.notes.len(), 1, "{:?}", life.notes);
    life.node.settings.set(
        SettingsKey {
            kind: SettingsKind::Secret,
            namespace: "n".to_owned(),
            name: "s".to_owned(),
        },
        Some(Entries::default()),
    );
    assert_eq!(life.step(), "files v, start a/0");
    life.started("a");
    assert_eq!(life.step(), "", "they are written once");
    life.record.files_due = true;
    assert_eq!(life.step(), "files v", "and again when they may have changed");
}

#[test]
fn a_failed_preparation_is_retried_and_reported_once() {
    let mut life = simple("Never");
    for second in [0, 2] {
        assert_eq!(life.at(second).step(), "start a/0");
        let id = life.id("a");
        let note = cannot_start(&mut life.record, &id, "no disk", at(second));
        assert_eq!(note.is_some(), second == 0);
        assert_eq!(life.told("a"), "waiting ContainerCreating x0");
        assert_eq!((life.step().as_str(), life.requeue_at), ("", Some(second + 2)));
    }
}

#[test]
fn only_the_sub_path_of_a_csi_volume_is_checked_before_the_start() {
    let mounting = r#"{"name": "a", "command": ["run"], "volumeMounts": [
        {"name": "c", "mountPath": "/c", "subPath": "link"}, {"name": "h", "mountPath": "/h", "subPath": "link"}]}"#;
    let volumes = r#", "volumes": [
        {"name": "c", "persistentVolumeClaim": {"claimName": "data"}}, {"name": "h", "hostPath": {"path": "/h"}}]"#;
    let mut life = life("Never", &[], &[mounting.to_owned()], volumes);
    life.node
        .settings
        .set_claim("n", "data", VolumeData::Csi(Arc::default()));
    let states = [("c".to_owned(), MountState::Ready("/target".into()))];
    life.node.csi_mounts.insert("u".into(), states.into());
    let steps = advance(&mut life.record, &life.node, at(0)).steps;
    let [Step::CheckPaths(_, mounts)] = &steps[..] else {
        panic!("{steps:?}");
    };
    let checked: Vec<_> = mounts
        .iter()
        .map(|mount| (&*mount.path, &*mount.sub_path))
        .collect();
    assert_eq!(checked, [("/c", "link"), ("/h", "")]);
}

#[test]
fn a_container_starts_when_what_it_mounts_from_the_node_is_there() {
    let mounting = r#"{"name": "a", "command": ["run"], "volumeMounts": [{"name": "v", "mountPath": "/v"}]}"#;
    let volumes = r#", "volumes": [{"name": "v", "hostPath": {"path": "/h"}}]"#;
    let mut life = life("Never", &[], &[mounting.to_owned()], volumes);
    assert_eq!((life.step().as_str(), life.step().as_str()), ("check a/0", ""));
    let id = life.id("a");
    let missing = Err(PathProblem::Unavailable("it is missing".to_owned()));
    assert!(life.record.paths_checked(&id, missing, at(0)).is_some());
    assert_eq!((life.step().as_str(), life.requeue_at), ("", Some(2)));
    assert_eq!(life.at(2).step(), "check a/0");
    let outside = Err(PathProblem::BadSubPath("it leads out".to_owned()));
    assert!(life.record.paths_checked(&id, outside, at(2)).is_some());
    assert_eq!(life.told("a"), "waiting CreateContainerConfigError x0");
    assert_eq!(life.at(4).step(), "check a/0");
    assert_eq!(life.record.paths_checked(&id, Ok(()), at(4)), None);
    assert_eq!(life.step(), "start a/0");
}

/// The file system of the node may answer never.
#[test]
fn a_pod_can_be_deleted_while_its_paths_are_checked() {
    let mounting = r#"{"name": "a", "command": ["run"], "volumeMounts": [{"name": "v", "mountPath": "/v"}]}"#;
    for path in ["/h", "/run/bosun-nfs/export"] {
        let volumes = format!(r#", "volumes": [{{"name": "v", "hostPath": {{"path": "{path}"}}}}]"#);
        let mut life = life("Never", &[], &[mounting.to_owned()], &volumes);
        assert_eq!(life.step(), "check a/0");
        assert_eq!(life.delete(30), "");
        assert_eq!(life.phase(), (Phase::Failed, true));
    }
}

/// Such a pod never started, since the kernel accepts no longer host names.
#[test]
fn a_long_name_is_cut_to_a_host_name() {
    let named = |name: &str| pod(&format!(r#"{{"metadata": {{"name": "{name}"}}}}"#));
    let name = format!("{}-and-more", "x".repeat(62));
    assert_eq!(hostname(&named(&name)), "x".repeat(62), "no dash at the end");
    assert_eq!(hostname(&named("short")), "short");
}

#[test]
fn commands_see_the_environment() {
    let json = r#"{"name": "a", "command": ["sh", "$(X)"], "args": ["$(X)$(Y)", "$$(X)"], "workingDir": "/w",
        "env": [{"name": "X", "value": "1"}], "resources": {"limits": {"cpu": "1500m", "memory": "1Ki"}}}"#;
    let mut life = life("Never", &[], &[json.to_owned()], "");
    let done = advance(&mut life.record, &node(), at(0));
    let [Step::Start(spec)] = &done.steps[..] else {
        panic!("{done:?}")
    };
    assert_eq!(spec.command, ["sh", "1", "1$(Y)", "$(X)"]);
    assert_eq!(
        (spec.working_directory.as_deref(), spec.hostname.as_str()),
        (Some("/w"), "p")
    );
    assert_eq!(
        (spec.limits.cpu_milli, spec.limits.memory),
        (Some(1500), Some(1024))
    );
}
