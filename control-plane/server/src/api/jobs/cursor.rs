//! Which output of a Job a client has got. Pure.
//!
//! A cursor lists pods. So that it stays short for a Job with thousands of them, one time stands for the oldest pods that are done.

use std::collections::BTreeSet;
use std::ops::Deref;

use base64::Engine as _;
use base64::prelude::BASE64_URL_SAFE_NO_PAD;
use bosun_core::kinds::pod;
use bosun_core::refusal::Refusal;
use bosun_identity::sha256;
use bosun_proto::core_v1::Pod;
use bosun_proto::cursor::{JobCursor, PodPosition, RunPosition};
use bosun_proto::{Key, Kind, Resource as _};
use prost::Message as _;

/// How many pods that are done a cursor lists. Up to this size of a Job, no clock decides which output a client gets.
const DONE_MAX: usize = 100;
/// The longest cursor that is read, in bytes: enough for 20,000 pods at once.
const BYTES_MAX: usize = 1 << 20;

/// The position of a client in the output of one Job.
#[derive(Clone, Debug, PartialEq)]
pub(super) struct Cursor(JobCursor);

impl Cursor {
    /// Before the first line of this Job.
    pub(super) fn new(job: &Key, uid: &str) -> Self {
        Self(JobCursor {
            namespace: job.namespace.to_string(),
            job: job.name.to_string(),
            job_uid: uid.to_owned(),
            ..JobCursor::default()
        })
    }

    /// Reads the cursor of a request; `None` if it has none.
    pub(super) fn parse(text: &str) -> Result<Option<Self>, Refusal> {
        if text.is_empty() {
            return Ok(None);
        }
        let bytes = (text.len() <= BYTES_MAX).then(|| BASE64_URL_SAFE_NO_PAD.decode(text).ok());
        let cursor = bytes.flatten().and_then(|bytes| JobCursor::decode(&*bytes).ok());
        let is_whole = |cursor: &JobCursor| {
            [&cursor.namespace, &cursor.job, &cursor.job_uid]
                .iter()
                .all(|part| !part.is_empty())
        };
        let message = "cannot be read; pass that of the last event unchanged, or none to get all output";
        let cursor = cursor
            .filter(is_whole)
            .ok_or_else(|| Refusal::BadField("cursor", message.into()))?;
        Ok(Some(Self(cursor)))
    }

    /// The form for clients.
    pub(super) fn text(&self) -> String {
        BASE64_URL_SAFE_NO_PAD.encode(self.0.encode_to_vec())
    }

    pub(super) fn job(&self) -> Key {
        Key::new(Kind::Job, &self.0.namespace, &self.0.job)
    }

    pub(super) fn job_uid(&self) -> &str {
        &self.0.job_uid
    }

    /// Where the output of a pod goes on; `None` if the client has all of it.
    pub(super) fn position(&self, pod: &Pod) -> Option<PodPosition> {
        match self.0.pods.get(&id(pod)) {
            Some(position) => position.done_at.is_none().then(|| position.clone()),
            None => (created(pod) >= self.0.done_before).then(PodPosition::default),
        }
    }

    /// Notes that the client has got a container's output up to here.
    pub(super) fn advance(&mut self, pod: &Pod, container: &str, position: RunPosition) {
        let containers = &mut self.0.pods.entry(id(pod)).or_default().containers;
        containers.insert(container.to_owned(), position);
    }

    /// Forgets the pods that are not done and not `known`. True if the client was in the middle of the output of one.
    pub(super) fn forget_others(&mut self, known: impl Iterator<Item = impl Deref<Target = Pod>>) -> bool {
        let known: BTreeSet<u64> = known.map(|pod| id(&pod)).collect();
        let others = self
            .0
            .pods
            .extract_if(.., |id, pod| pod.done_at.is_none() && !known.contains(id));
        let others: Vec<_> = others.flat_map(|(_, pod)| pod.containers.into_values()).collect();
        others.iter().any(|position| position.lines > 0)
    }

    /// Notes that the client has got all output of a pod. `unfinished` are all known pods for which that is not so.
    pub(super) fn finish(&mut self, pod: &Pod, unfinished: impl Iterator<Item = impl Deref<Target = Pod>>) {
        // If the pod is deleted, only the time of its end is left to tell its age.
        let ended = pod::finished_at(pod).map_or(0, |time| time.seconds);
        let done = PodPosition {
            done_at: Some(ended.max(created(pod))),
            ..PodPosition::default()
        };
        self.0.pods.insert(id(pod), done);
        let mut times: Vec<i64> = self.0.pods.values().filter_map(|pod| pod.done_at).collect();
        if times.len() <= DONE_MAX {
            return;
        }
        times.sort_unstable();
        // A node's clock may be ahead. No later pod is older than this one, whose time is a server's.
        let before = times[times.len() - DONE_MAX / 2].min(created(pod));
        if before > self.0.done_before {
            for older in unfinished.filter(|other| created(other) < before) {
                self.0.pods.entry(id(&older)).or_default();
            }
            self.0
                .pods
                .retain(|_, pod| pod.done_at.is_none_or(|time| time >= before));
            self.0.done_before = before;
        }
    }
}

/// When a pod was created, in seconds since 1970.
pub(super) fn created(pod: &Pod) -> i64 {
    pod.metadata().creation_timestamp.map_or(0, |time| time.seconds)
}

fn id(pod: &Pod) -> u64 {
    let digest = sha256(pod.metadata().uid.as_bytes());
    u64::from_be_bytes(*digest.first_chunk().expect("a digest has 32 bytes"))
}

#[cfg(test)]
mod tests {
    use bosun_proto::Time;

    use super::*;

    fn pod(number: i64) -> Pod {
        let mut pod = Pod::default();
        pod.metadata_mut().uid = number.to_string();
        pod.metadata_mut().creation_timestamp = Some(Time::from_seconds(1_000 + number / 10));
        pod
    }

    #[test]
    fn the_cursor_of_a_large_job_stays_short_and_knows_each_pod() {
        let pods: Vec<Pod> = (0..2_000).map(pod).collect();
        let is_slow = |number: usize| number % 500 == 7;
        let mut cursor = Cursor::new(&Key::new(Kind::Job, "a", "b"), "c");
        for done in (0..1_500).filter(|number| !is_slow(*number)) {
            let unfinished = pods.iter().enumerate();
            let unfinished = unfinished.filter(|(number, _)| *number > done || is_slow(*number));
            cursor.finish(&pods[done], unfinished.map(|(_, pod)| pod));
            assert!(cursor.text().len() < 3_000);
        }
        let cursor = Cursor::parse(&cursor.text()).unwrap().unwrap();
        for (number, pod) in pods.iter().enumerate() {
            assert_eq!(
                cursor.position(pod).is_some(),
                number >= 1_500 || is_slow(number),
                "{number}"
            );
        }
    }

    #[test]
    fn other_text_is_no_cursor() {
        for wrong in ["?", "AAAA", "CgFh", &"A".repeat(BYTES_MAX + 4)] {
            assert!(Cursor::parse(wrong).is_err());
        }
    }
}
