//! The order of steps, as pods come and go and calls fail.

use std::sync::Arc;

use bosun_proto::node::CsiVolume;

use super::*;

struct Node {
    volume: Volume,
    needs: BTreeMap<String, Need>,
    /// What the servers say.
    csi: CsiVolume,
    now: Instant,
}

impl Node {
    fn with(pods: &[&str]) -> Self {
        Self {
            volume: Volume::default(),
            needs: pods.iter().map(|&pod| (pod.to_owned(), Need::Mount)).collect(),
            csi: CsiVolume::default(),
            now: Instant::now(),
        }
    }

    fn set(&mut self, pod: &str, need: Need) -> &mut Self {
        self.needs.insert(pod.to_owned(), need);
        self
    }

    fn request(&self, pod: &str) -> PodVolume {
        let mut wanted = PodVolume::default();
        pod.clone_into(&mut wanted.pod.uid);
        Arc::make_mut(&mut wanted.spec).csi = self.csi.clone();
        wanted
    }

    fn state(&self, pod: &str) -> String {
        format!("{:?}", self.volume.state(&self.request(pod), PathBuf::new()))
    }

    fn due_step(&mut self) -> Option<Step> {
        for pod in self.needs.keys() {
            let wanted = self.request(pod);
            self.volume.wanted.insert(wanted.target(), wanted);
        }
        self.volume.update(|pod| self.needs[pod]);
        let (step, due_at) = self.volume.next_step(self.now)?;
        (due_at <= self.now).then_some(step)
    }

    /// Expects exactly these steps. One that ends with `!` fails.
    #[track_caller]
    fn check(&mut self, steps: &[&str]) {
        for expected in steps {
            let step = self.due_step().expect(expected);
            let found = match step.key() {
                StepKey::Publish(target) => format!("Publish {}", target.pod_uid),
                StepKey::Unpublish(target) => format!("Unpublish {}", target.pod_uid),
                key @ (StepKey::Stage | StepKey::Expand | StepKey::Unstage) => format!("{key:?}"),
            };
            assert_eq!(found, expected.trim_end_matches('!'));
            self.volume.begin(step, "boot");
            assert_eq!(self.due_step(), None, "one call at a time");
            let result = if expected.ends_with('!') {
                Err("timeout".to_owned())
            } else {
                Ok(())
            };
            self.volume.finish(&result, self.now);
        }
        assert_eq!(self.due_step(), None);
    }
}

#[test]
fn a_volume_is_staged_from_the_first_pod_to_the_last() {
    let mut node = Node::with(&["a", "b"]);
    node.check(&["Stage", "Publish a", "Publish b"]);
    node.set("c", Need::Mount)
        .set("a", Need::Nothing)
        .check(&["Unpublish a", "Publish c"]);
    node.set("b", Need::Keep)
        .set("c", Need::Nothing)
        .check(&["Unpublish c"]);
    node.set("d", Need::Keep)
        .set("b", Need::Nothing)
        .check(&["Unpublish b", "Unstage"]);
    assert_eq!(node.volume.entry, None);
}

#[test]
fn a_failed_call_may_have_mounted_the_volume() {
    let mut node = Node::with(&["a"]);
    node.check(&["Stage!"]);
    assert!(node.state("a").contains("timeout"));
    node.set("a", Need::Nothing).check(&["Unstage"]);
    node.set("b", Need::Mount).check(&["Stage", "Publish b!"]);
    node.set("b", Need::Nothing).check(&["Unpublish b!"]);
    node.now += RETRY_PAUSES.after(1);
    node.check(&["Unpublish b", "Unstage!"]);
    assert!(node.volume.entry.is_some());
}

#[test]
fn a_failed_call_may_have_unmounted_the_volume() {
    let mut node = Node::with(&["a"]);
    node.check(&["Stage", "Publish a"]);
    node.set("a", Need::Nothing).check(&["Unpublish a!"]);
    assert!(!node.state("a").starts_with("Ready"));
    node.set("a", Need::Mount).check(&["Publish a"]);
    node.set("a", Need::Nothing).check(&["Unpublish a", "Unstage!"]);
    node.set("b", Need::Mount).check(&["Stage", "Publish b"]);
}

#[test]
fn failures_back_off_and_hold_up_no_other_pod() {
    let mut node = Node::with(&["a", "b"]);
    node.check(&["Stage", "Publish a!", "Publish b"]);
    node.now += RETRY_PAUSES.after(1);
    node.check(&["Publish a!"]);
    node.now += RETRY_PAUSES.after(1);
    node.check(&[]);
    node.volume.retry_at(node.now);
    node.check(&["Publish a"]);
}

#[test]
fn an_obstacle_stops_only_new_mounts() {
    let mut node = Node::with(&["a"]);
    node.check(&["Stage", "Publish a"]);
    node.csi.obstacle = "no Secret".to_owned();
    node.set("b", Need::Mount).check(&[]);
    assert!(node.state("a").starts_with("Ready") && node.state("b").contains("no Secret"));
    node.set("a", Need::Nothing).check(&["Unpublish a", "Unstage"]);
}

#[test]
fn no_pod_gets_a_mount_from_before_a_detach() {
    let mut node = Node::with(&["a", "b"]);
    node.check(&["Stage", "Publish a", "Publish b!"]);
    node.csi.attachment_uid = "second".to_owned();
    node.check(&["Unpublish b"]);
    assert!(node.state("b").contains("was detached"));
    node.set("a", Need::Nothing)
        .check(&["Unpublish a", "Unstage", "Stage", "Publish b"]);
}

#[test]
fn the_next_agent_repeats_only_what_is_uncertain() {
    let mut node = Node::with(&["a", "b"]);
    node.check(&["Stage", "Publish a", "Publish b!"]);
    node.volume = Volume::recovered(node.volume.entry.take().unwrap());
    node.check(&["Stage", "Publish b"]);
}

#[test]
fn a_volume_grows_once_for_each_size() {
    let mut node = Node::with(&["a", "b"]);
    node.csi.expand_to_bytes = 1;
    node.check(&["Stage", "Publish a", "Expand", "Publish b"]);
    node.csi.expand_to_bytes = 2;
    assert!(node.state("a").contains("is expanding"));
    node.check(&["Expand!"]);
    assert!(node.state("a").starts_with("Ready"));
}
