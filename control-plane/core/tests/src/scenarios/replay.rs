//! Plays the recorded steps of one scenario on a [`Fixture`], at the recorded times.
//!
//! Each step has a `verb`, and the `second` at which it happened.
//!
//! | Verb | Fields |
//! |---|---|
//! | `create` | `body`, and the `uid` that it got |
//! | `patch` | `kind`, `name`, and a merge patch as `body` |
//! | `evict` | `kind`, `name` |
//! | `delete` | `kind`, `name`, and the propagation `policy` |
//! | `compare` | the `name` of the step, `kinds`, and all `objects` of these kinds |
//!
//! The first three also have the `code` of the answer, and `dry` for a dry run. The name `version=v1` means all objects with that
//! label.

use std::collections::BTreeMap;

use bosun_core::admission::{self, Admitted, DeleteRequest, Patch, PatchType};
use bosun_core::kinds::pod;
use bosun_core::refusal::Refusal;
use bosun_proto::meta_v1::DeleteOptions;
use bosun_proto::{Key, Kind, Object, Resource};
use serde_json::Value;

use super::view::{self, Observer};
use super::{list, text};
use crate::fixture::{Fixture, NAMESPACE};
use crate::select;

/// Lines of the form `step | object | field: Kubernetes / Bosun`.
pub(super) fn differences(steps: &[Value]) -> Vec<String> {
    let mut replay = Replay::default();
    for name in ["node-1", "node-2", "node-3"] {
        let resources = [("cpu", "2"), ("memory", "16Gi"), ("pods", "110")];
        replay.fixture.add_node(name, &resources);
    }
    steps.iter().flat_map(|step| replay.play(step)).collect()
}

#[derive(Default)]
struct Replay {
    fixture: Fixture,
    second: u64,
    /// Bosun's uids by those of Kubernetes, for owner references.
    uids: BTreeMap<String, String>,
    theirs: Observer,
    ours: Observer,
}

impl Replay {
    fn play(&mut self, step: &Value) -> Vec<String> {
        while self.second < step["second"].as_u64().expect("a number") {
            self.run_pods();
            self.fixture.advance(1);
            self.second += 1;
        }
        let answer = match text(&step["verb"]) {
            "compare" => return self.compare(step),
            "delete" => {
                for key in self.keys(step) {
                    self.fixture.delete(&key, step["policy"].as_str());
                }
                return Vec::new();
            }
            "create" => self.create(step),
            "patch" => self.patch(step),
            "evict" => self.evict(step),
            verb => panic!("unknown verb {verb}"),
        };
        let ours = answer.as_ref().err().map(|refusal| u64::from(refusal.code()));
        let theirs = step["code"].as_u64().filter(|code| *code >= 300);
        match answer {
            Ok(admitted) if step["dry"] != true => self.fixture.must(admitted.writes),
            Err(refusal) if step["dry"] != true => panic!("{step} is refused: {refusal}"),
            Ok(_) | Err(_) => {}
        }
        let [verb, name] = ["verb", "name"].map(|field| text(&step[field]));
        let line = format!(
            "{verb} {} | {name} | refusal: {theirs:?} / {ours:?}",
            step["body"]
        );
        Vec::from_iter((theirs != ours).then_some(line))
    }

    fn compare(&mut self, step: &Value) -> Vec<String> {
        self.run_pods();
        let snapshot = self.fixture.snapshot();
        let objects = list(&step["kinds"])
            .iter()
            .flat_map(|name| snapshot.list(kind(name), None));
        let ours = self.ours.view(&objects.map(Object::to_json).collect::<Vec<_>>());
        let theirs = self.theirs.view(list(&step["objects"]));
        let lines = view::differences(&theirs, &ours).into_iter();
        lines
            .map(|line| format!("{} | {line}", text(&step["name"])))
            .collect()
    }

    fn create(&mut self, step: &Value) -> Result<Admitted, Refusal> {
        let (mut object, _) = Object::from_json(step["body"].clone()).expect("an object");
        if object.kind().info().namespaced {
            object.metadata_mut().namespace = NAMESPACE.into();
        }
        for owner in &mut object.metadata_mut().owner_references {
            if let Some(uid) = self.uids.get(&owner.uid) {
                owner.uid.clone_from(uid);
            }
        }
        let snapshot = self.fixture.snapshot();
        let admitted = self
            .fixture
            .stamp(|stamp| admission::create(&snapshot, object, stamp))?;
        let uid = admitted.object.metadata().uid.clone();
        self.uids.insert(text(&step["uid"]).to_owned(), uid);
        Ok(admitted)
    }

    fn patch(&self, step: &Value) -> Result<Admitted, Refusal> {
        let (snapshot, key) = (self.fixture.snapshot(), self.keys(step).remove(0));
        let stored = snapshot.get(&key).ok_or(Refusal::NotFound(key))?;
        let patch = step["body"].to_string();
        let (changed, _) = admission::patched(stored, &Patch::new(PatchType::Merge, patch.as_bytes()))?;
        admission::update(&snapshot, changed, self.fixture.now())
    }

    fn evict(&self, step: &Value) -> Result<Admitted, Refusal> {
        let request = DeleteRequest {
            key: self.keys(step).remove(0),
            options: DeleteOptions::default(),
        };
        admission::evict(&self.fixture.snapshot(), &request, self.fixture.now())
    }

    fn keys(&self, step: &Value) -> Vec<Key> {
        let (kind, name) = (kind(&step["kind"]), text(&step["name"]));
        let Some((label, value)) = name.split_once('=') else {
            return vec![select::key(kind, name)];
        };
        let has_label = |object: &&Object| object.metadata().labels.get(label).is_some_and(|is| is == value);
        let snapshot = self.fixture.snapshot();
        snapshot
            .list(kind, None)
            .filter(has_label)
            .map(Object::key)
            .collect()
    }

    /// Runs the controllers and the agents until nothing changes. The agents do what `recorder/kubelet.py` does.
    fn run_pods(&mut self) {
        let fixture = &mut self.fixture;
        loop {
            fixture.settle();
            let version = fixture.snapshot().version();
            for pod in fixture.pods() {
                let (name, spec) = (&pod.metadata().name, pod::spec(&pod));
                if spec.node_name.is_empty() || pod::is_finished(&pod) {
                    continue;
                }
                let command: Vec<&str> = spec.containers[0].command.iter().map(String::as_str).collect();
                match (command.as_slice(), pod.metadata().deletion_timestamp) {
                    (["linger"], Some(deadline)) if fixture.now() < deadline => {}
                    (_, Some(_)) => fixture.finish(name, 143),
                    _ if pod::status(&pod).phase == pod::phase::RUNNING => {}
                    (["exit", code], None) => fixture.finish(name, code.parse().expect("an exit code")),
                    (["hang"], None) => fixture.run_unready(name),
                    (_, None) => fixture.run(name),
                }
            }
            if fixture.snapshot().version() == version {
                return;
            }
        }
    }
}

fn kind(name: &Value) -> Kind {
    select::kind(text(name)).expect("a kind")
}
