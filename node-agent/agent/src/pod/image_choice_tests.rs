//! Which pods get their image, and that they keep it.

use bosun_proto::core_v1::Pod;
use bosun_runtime::BuiltinImages::{self, ByDefault, IfNeeded};
use bosun_runtime::{PrepareError, Prepared, RunState};

use super::*;
use crate::pod::container_spec::container_spec;
use crate::pod::new_record;
use crate::pod::status::status;
use crate::pod::testing::{Life, at, container, life};

const COMMAND: &str = r#""image": "i", "command": ["run"]"#;
const ARGS: &str = r#""image": "i", "args": ["run"]"#;
const IMAGE_CLASS: &str = r#", "runtimeClassName": "bosun-image""#;
const HOST_CLASS: &str = r#", "runtimeClassName": "bosun-host""#;

fn on(images: Option<BuiltinImages>, of_container: &str, of_pod: &str) -> Life {
    let mut life = life(
        "OnFailure",
        &[],
        &[format!(r#"{{"name": "a", {of_container}}}"#)],
        of_pod,
    );
    life.node.builtin_images = images;
    life
}

impl Life {
    /// Decides and advances, as the agent does. Returns the steps and the reported condition.
    fn turn(&mut self) -> String {
        self.record.choose_image(&self.node, false, at(self.now));
        let steps = self.step();
        let stored = self.stored();
        condition(&stored).map_or_else(
            || steps.clone(),
            |found| format!("{steps}: {} {}", found.status, found.reason),
        )
    }

    fn stored(&mut self) -> Pod {
        let status = Some(status(&mut self.record, &self.node, at(self.now)));
        Pod {
            status,
            ..self.record.pod.clone()
        }
    }

    fn searched(&mut self, lacking: Option<&str>) -> String {
        self.record
            .programs_searched(lacking.map(|name| self.id(name)).as_ref(), at(self.now));
        self.turn()
    }

    fn pull_fails(&mut self, name: &str) -> String {
        self.pulled(name, Err(PrepareError::Pull("offline".to_owned())))
    }

    fn pulled(&mut self, name: &str, result: Result<Prepared, PrepareError>) -> String {
        self.record.prepared(&self.id(name), result, at(self.now));
        self.turn()
    }

    fn set_level(&mut self) {
        self.send_conditions(&[NEEDS_ISOLATION]);
    }

    fn send_conditions(&mut self, types: &[&str]) {
        let mut sent = self.stored();
        let conditions = types.iter().map(|name| PodCondition {
            r#type: (*name).to_owned(),
            message: "why".to_owned(),
            ..PodCondition::default()
        });
        sent.status.get_or_insert_default().conditions.extend(conditions);
        self.record.update(sent);
    }

    fn image_for_runtime(&self) -> String {
        container_spec(&self.record, &self.record.containers[0], &self.node)
            .unwrap()
            .image
    }
}

#[test]
fn the_first_rule_that_fits_decides() {
    let (no_command, by_default) = (
        "prepare a/0: True NoCommand",
        Some("prepare a/0: True BuiltinRuntime"),
    );
    for (of_container, of_pod, mixed, builtin) in [
        (COMMAND, IMAGE_CLASS, "prepare a/0: True RuntimeClass", None),
        (r#""command": ["run"]"#, IMAGE_CLASS, ": True RuntimeClass", None),
        (COMMAND, HOST_CLASS, "start a/0: False RuntimeClass", None),
        (r#""command": ["run"]"#, "", "start a/0", None),
        (r#""image": "i""#, "", no_command, None),
        (r#""image": "i", "args": ["--port"]"#, "", no_command, None),
        (ARGS, "", "search", by_default),
        (COMMAND, "", "search", by_default),
    ] {
        assert_eq!(on(Some(IfNeeded), of_container, of_pod).turn(), mixed);
        assert_eq!(
            on(Some(ByDefault), of_container, of_pod).turn(),
            builtin.unwrap_or(mixed)
        );
    }
    assert_eq!(on(None, COMMAND, "").turn(), "start a/0");
}

#[test]
fn a_failing_host_process_is_told_once_how_to_get_its_image() {
    let mut life = on(Some(IfNeeded), COMMAND, "");
    life.turn();
    assert_eq!(life.searched(None), "start a/0: False HostCommand");
    assert_eq!(life.image_for_runtime(), "");
    life.started("a");
    assert_eq!(life.record.advise_image(&life.node, at(0)), None);
    life.ended("a", 127);
    assert_eq!(
        life.record.advise_image(&life.node, at(0)).unwrap().message,
        ADVICE
    );
    assert_eq!(life.record.advise_image(&life.node, at(0)), None);
}

#[test]
fn an_image_that_was_loaded_for_the_namespace_is_used_unless_the_pod_has_begun() {
    for (namespace, of_pod, expected) in [
        ("n", "", "prepare a/0: True LoadedImage"),
        ("n", HOST_CLASS, "start a/0: False RuntimeClass"),
        ("other", "", "search"),
    ] {
        let mut life = on(Some(IfNeeded), COMMAND, of_pod);
        life.node
            .loaded_images
            .insert(loaded_key(namespace, "docker.io/library/i:latest"));
        assert_eq!(life.turn(), expected);
    }
    for (held, expected) in [(true, ": True LoadedImage"), (false, ": False HostCommand")] {
        let mut life = on(Some(IfNeeded), COMMAND, "");
        life.turn();
        life.record.held = held;
        life.searched(None);
        life.node.loaded_images.insert(loaded_key("n", "i"));
        assert_eq!(life.turn(), expected);
    }
}

fn with_entrypoint() -> Prepared {
    Prepared {
        has_entrypoint: true,
        ..Prepared::default()
    }
}

fn absent() -> PrepareError {
    PrepareError::Absent("404".to_owned())
}

#[test]
fn args_go_to_an_entrypoint_and_the_choice_outlasts_restarts() {
    for (result, step, choice) in [
        (Ok(with_entrypoint()), "prepare", "True NoCommand"),
        (Ok(Prepared::default()), "start", "False HostCommand"),
        (Err(absent()), "start", "False ImageUnavailable"),
        (Err(PrepareError::NoImage), "start", "False ImageUnavailable"),
    ] {
        let mut life = on(Some(IfNeeded), ARGS, "");
        life.turn();
        assert_eq!(life.searched(None), "inspect a/0");
        assert_eq!(life.pulled("a", result), format!("{step} a/0: {choice}"));
        life.pulled("a", Ok(with_entrypoint()));
        life.started("a");
        let found = [(life.id("a"), RunState::Running { started_at: at(0) })];
        life.record = new_record(life.stored(), &found, at(0));
        life.turn();
        let at_once = life.ended("a", 1);
        assert_eq!(at_once + &life.at(600).turn(), format!("{step} a/1: {choice}"));
    }
}

#[test]
fn a_registry_in_trouble_never_chooses_the_program_for_args() {
    for (lacking, step) in [(None, "inspect a/0"), (Some("a"), "prepare a/0")] {
        let mut life = on(Some(IfNeeded), ARGS, "");
        life.turn();
        assert_eq!(life.searched(lacking), step);
        assert_eq!(life.pulled("a", Err(PrepareError::Pull("429".to_owned()))), "");
        let waiting = life.container_status("a").state.unwrap().waiting.unwrap();
        assert!(waiting.message.ends_with("bosun-host"), "{waiting:?}");
        assert_eq!(life.at(600).turn(), step);
    }
}

#[test]
fn no_container_starts_before_all_images_with_args_are_inspected() {
    let apps = ["a", "b"].map(|name| format!(r#"{{"name": "{name}", {ARGS}}}"#));
    for (of_b, expected) in [
        (with_entrypoint(), "prepare init/0: True NoCommand"),
        (Prepared::default(), "start init/0: False ImageUnavailable"),
    ] {
        let mut life = life("Never", &[container("init")], &apps, "");
        life.node.builtin_images = Some(IfNeeded);
        life.turn();
        assert_eq!(life.searched(None), "inspect a/0");
        assert_eq!(life.pulled("a", Err(absent())), "inspect b/0");
        assert_eq!(life.pulled("b", Ok(of_b)), expected);
    }
}

#[test]
fn a_level_that_comes_during_the_inspection_keeps_the_pod_off_the_host() {
    for (result, expected) in [
        (Ok(Prepared::default()), "prepare a/0: True PodSecurity"),
        (Err(absent()), ""),
    ] {
        let mut life = on(Some(IfNeeded), ARGS, "");
        life.turn();
        life.searched(None);
        life.set_level();
        life.turn();
        assert_eq!(life.pulled("a", result), expected);
    }
}

fn lacking_second_program() -> Life {
    let mut life = life("Never", &[], &[container("a"), container("b")], "");
    life.node.builtin_images = Some(IfNeeded);
    assert_eq!(life.turn(), "search");
    assert_eq!(life.searched(Some("b")), "prepare b/0");
    life
}

#[test]
fn only_the_first_pull_for_a_missing_program_can_lead_back_to_the_host() {
    let mut life = lacking_second_program();
    assert_eq!(life.pull_fails("b"), "start a/0: False ImageUnavailable");
    assert_eq!(life.started("a"), "start b/0");
    life.ended("b", 128);
    let end = life.container_status("b").state.unwrap().terminated.unwrap();
    assert!(end.message.ends_with("cannot be pulled: offline"), "{end:?}");

    let mut life = lacking_second_program();
    life.record
        .prepared(&life.id("b"), Ok(Prepared::default()), at(0));
    assert_eq!(life.turn(), "prepare a/0: True CommandNotOnNode");
    assert_eq!(life.pull_fails("a"), "start b/0: True CommandNotOnNode");
    assert_eq!(life.image_for_runtime(), "i");
}

/// One outage of the registry left the pod without its image for ever.
#[test]
fn a_pod_that_cannot_start_on_the_host_pulls_again() {
    let mut life = on(Some(IfNeeded), COMMAND, "");
    assert_eq!(life.turn(), "search");
    for run in 0..2 {
        assert_eq!(life.searched(Some("a")), format!("prepare a/{run}"));
        assert_eq!(
            life.pull_fails("a"),
            format!("start a/{run}: False ImageUnavailable")
        );
        let at_once = life.ended("a", 128);
        life.now += 600;
        assert_eq!(at_once + &life.turn(), "search");
    }
    life.searched(Some("a"));
    life.record
        .prepared(&life.id("a"), Ok(Prepared::default()), at(life.now));
    assert_eq!(life.turn(), "start a/2: True CommandNotOnNode");
}

#[test]
fn a_level_that_comes_before_the_start_keeps_the_pod_off_the_host() {
    let mut life = lacking_second_program();
    life.set_level();
    life.pull_fails("b");
    assert_eq!(life.told("b"), "waiting ErrImagePull x0");

    let mut life = on(Some(IfNeeded), COMMAND, HOST_CLASS);
    life.record.held = true;
    assert_eq!(life.turn(), ": False RuntimeClass");
    life.set_level();
    life.record.held = false;
    assert_eq!(life.turn(), "prepare a/0: True PodSecurity");

    let mut life = on(Some(IfNeeded), COMMAND, HOST_CLASS);
    life.turn();
    life.set_level();
    assert_eq!(life.turn(), ": False RuntimeClass", "it has started");
}

#[test]
fn the_process_runtime_starts_no_pod_that_must_have_its_image() {
    let mut restricted = on(None, COMMAND, "");
    restricted.set_level();
    let mut decided = on(Some(ByDefault), COMMAND, "");
    decided.turn();
    decided.record = new_record(decided.stored(), &[], at(0));
    decided.node.builtin_images = None;
    for mut life in [on(None, COMMAND, IMAGE_CLASS), restricted, decided] {
        life.turn();
        assert_eq!(life.told("a"), "waiting NoImageRuntime x0");
    }
}

#[test]
fn the_next_agent_keeps_an_unreported_decision_whatever_its_runtime() {
    for (images, has_run_image, expected) in [(IfNeeded, true, "i"), (ByDefault, false, "")] {
        let mut life = on(Some(images), COMMAND, "");
        let found = [(life.id("a"), RunState::Running { started_at: at(0) })];
        life.record = new_record(life.record.pod.clone(), &found, at(0));
        life.record.choose_image(&life.node, has_run_image, at(0));
        life.ended("a", 1);
        life.at(60).turn();
        assert_eq!(life.image_for_runtime(), expected);
    }
}

#[test]
fn a_program_is_needed_unless_a_volume_or_an_earlier_container_could_bring_it() {
    let path = r#""env": [{"name": "PATH", "value": "/a:/b"}, {"name": "P", "value": "x"}]"#;
    let (volume, secret) = (
        r#", "volumeMounts": [{"name": "v", "mountPath": "/b"}]"#,
        r#", "envFrom": [{"secretRef": {"name": "late"}}]"#,
    );
    for (program, more, expected) in [
        ("$(P)", "", &["/a/x", "/b/x"][..]),
        ("./x", r#", "workingDir": "/w""#, &["/w/x"]),
        ("/bin/x", volume, &["/bin/x"]),
        ("x", volume, &[]),
        ("/a/../b/x", volume, &[]),
        ("x", secret, &["/a/x", "/b/x"]),
        ("$(P)", secret, &[]),
    ] {
        let life = on(
            Some(IfNeeded),
            &format!(r#""command": ["{program}"], {path}{more}"#),
            "",
        );
        let paths: Vec<_> = needed_programs(&life.record, &life.node)
            .into_iter()
            .flat_map(|needed| needed.paths)
            .collect();
        assert_eq!(
            paths,
            expected.iter().map(std::path::Path::new).collect::<Vec<_>>(),
            "{program}{more}"
        );
    }
    let life = life("Never", &[container("init")], &[container("a")], "");
    let needed = needed_programs(&life.record, &life.node);
    assert_eq!((needed.len(), &*needed[0].id.container), (1, "init"));
}

#[test]
fn a_pod_does_not_begin_without_the_handler_of_its_class() {
    let missing = [bosun_proto::pod_runtime::NO_RUNTIME_HANDLER];
    let mut life = on(None, COMMAND, "");
    life.send_conditions(&missing);
    assert!(!life.turn().contains("start"));
    let stored = life.stored().status.unwrap();
    let waiting = stored.container_statuses[0]
        .state
        .clone()
        .unwrap()
        .waiting
        .unwrap();
    assert_eq!(
        [waiting.reason, waiting.message],
        ["FailedCreatePodSandBox", "why"]
    );
    life.send_conditions(&[]);
    assert_eq!(life.turn(), "start a/0");
}
