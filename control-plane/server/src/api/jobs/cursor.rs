//! Which output of a Job a client has got. Pure.
//!
//! Each event carries a cursor, so its length must not grow with the Job. Pods are read in the order in which they got their nodes, and
//! one [`Rank`] stands for all earlier pods. A cursor lists only the pods that are being read, and the last ones that are done.

use std::collections::BTreeSet;
use std::ops::Deref;

use base64::Engine as _;
use base64::prelude::BASE64_URL_SAFE_NO_PAD;
use bosun_core::kinds::pod;
use bosun_core::refusal::Refusal;
use bosun_identity::sha256;
use bosun_proto::core_v1::Pod;
use bosun_proto::cursor::{JobCursor, PodPosition, RunPosition};
use bosun_proto::{Key, Kind, Resource as _, Time};
use prost::Message as _;

/// How many pods that are done a cursor lists. Up to this size of a Job, no clock decides which output a client gets.
const DONE_MAX: usize = 100;
/// The most pods that are listed as done although their rank says so. Of a deleted pod, only its end is left to rank it by.
const OVERLAPPING_MAX: usize = 200;
/// The longest cursor that is read, in bytes: enough for 20,000 pods at once.
const BYTES_MAX: usize = 1 << 20;

/// The place of a pod in the order of reading: when it got its node in milliseconds since 1970, and a digest of its uid.
pub(super) type Rank = (i64, u64);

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

    /// Whether the client has all output of a pod that has ended.
    pub(super) fn is_done(&self, pod: &Pod) -> bool {
        match self.0.pods.get(&id(pod)) {
            Some(position) => position.done_at.is_some(),
            None => rank(pod) < self.done_before(),
        }
    }

    /// For a deleted pod that is ranked by its end: whether it is unknown if the client has its output.
    pub(super) fn is_in_doubt(&self, pod: &Pod) -> bool {
        !self.0.pods.contains_key(&id(pod)) && !self.is_done(pod) && rank(pod).0 <= self.0.unlisted_end_max
    }

    /// Lists a pod as not done, whatever its rank. Returns where its output goes on.
    pub(super) fn begin(&mut self, pod: &Pod) -> PodPosition {
        self.0.pods.entry(id(pod)).or_default().clone()
    }

    /// How many pods are listed as done, and the time before which the others got their nodes.
    pub(super) fn done(&self) -> (usize, Time) {
        let listed = self.0.pods.values().filter(|pod| pod.done_at.is_some());
        (listed.count(), Time::from_millis(self.0.done_before_scheduled_at))
    }

    fn done_before(&self) -> Rank {
        (self.0.done_before_scheduled_at, self.0.done_before_digest)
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

    /// Notes that the client has got all output of a pod. Of the pods that have not [begun](Self::begin), `next` is the lowest rank
    /// that one has or can get.
    pub(super) fn finish(&mut self, pod: &Pod, next: Rank) {
        // If the pod is deleted, only the time of its end is left to tell its age.
        let ended = pod::finished_at(pod).unwrap_or_default();
        let (scheduled_at, _) = rank(pod);
        let done = PodPosition {
            done_at: Some(ended.seconds.max(created(pod))),
            scheduled_at: Some(scheduled_at),
            duration_ms: ended.as_millis().saturating_sub(scheduled_at).max(0),
            ..PodPosition::default()
        };
        self.0.pods.insert(id(pod), done);
        let listed = self.0.pods.iter();
        let mut ranks: Vec<Rank> = listed
            .filter_map(|(id, pod)| Some((pod.scheduled_at?, *id)))
            .collect();
        if ranks.len() <= DONE_MAX {
            return;
        }
        ranks.sort_unstable();
        let recent = ranks[ranks.len() - DONE_MAX / 2];
        let before = recent.min(next).max(self.done_before());
        (self.0.done_before_scheduled_at, self.0.done_before_digest) = before;
        let JobCursor {
            pods,
            unlisted_end_max,
            ..
        } = &mut self.0;
        pods.retain(|id, pod| {
            let Some(time) = pod.scheduled_at else {
                return true;
            };
            let end = time.saturating_add(pod.duration_ms);
            let ends_later = (end, *id) >= before;
            if ends_later && (time, *id) < before && ranks.len() > OVERLAPPING_MAX {
                *unlisted_end_max = end.max(*unlisted_end_max);
                return false;
            }
            ends_later
        });
    }
}

/// The rank of a pod. One that the scheduler has not seen goes by its creation.
pub(super) fn rank(pod: &Pod) -> Rank {
    let scheduled = pod::condition(pod, "PodScheduled").filter(|scheduled| scheduled.status == "True");
    let time = scheduled.and_then(|scheduled| scheduled.last_transition_time);
    (
        time.or(pod.metadata().creation_timestamp)
            .map_or(0, Time::as_millis),
        id(pod),
    )
}

/// When a pod was created, in seconds since 1970.
fn created(pod: &Pod) -> i64 {
    pod.metadata().creation_timestamp.map_or(0, |time| time.seconds)
}

fn id(pod: &Pod) -> u64 {
    let digest = sha256(pod.metadata().uid.as_bytes());
    u64::from_be_bytes(*digest.first_chunk().expect("a digest has 32 bytes"))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn pod(number: i64, per_second: i64) -> Pod {
        let mut pod = Pod::default();
        pod.metadata_mut().uid = number.to_string();
        pod.metadata_mut().creation_timestamp = Some(Time::from_seconds(1_000 + number / per_second));
        pod
    }

    #[test]
    fn the_cursor_of_a_large_job_stays_short_and_knows_each_pod() {
        for per_second in [10, 2_000] {
            let mut pods: Vec<Pod> = (0..2_000).map(|number| pod(number, per_second)).collect();
            pods.sort_by_cached_key(rank);
            let is_slow = |number: usize| number % 500 == 7;
            let mut cursor = Cursor::new(&Key::new(Kind::Job, "a", "b"), "c");
            for (number, pair) in pods.windows(2).take(1_500).enumerate() {
                cursor.begin(&pair[0]);
                if !is_slow(number) {
                    cursor.finish(&pair[0], rank(&pair[1]));
                }
                assert!(cursor.text().len() < 3_000);
            }
            let cursor = Cursor::parse(&cursor.text()).unwrap().unwrap();
            for (number, pod) in pods.iter().enumerate() {
                assert_eq!(
                    cursor.is_done(pod),
                    number < 1_500 && !is_slow(number),
                    "{number}"
                );
            }
        }
    }

    #[test]
    fn a_deleted_pod_of_a_wide_job_is_done_or_in_doubt() {
        let ended = Some(Time::from_seconds(2_000));
        let mut pods: Vec<Pod> = (0..600).map(|number| pod(number, 600)).collect();
        pods.sort_by_cached_key(rank);
        let mut cursor = Cursor::new(&Key::new(Kind::Job, "a", "b"), "c");
        for pod in &mut pods {
            pod.metadata_mut().deletion_timestamp = ended;
            cursor.finish(pod, (i64::MAX, 0));
            assert!(cursor.0.pods.len() <= OVERLAPPING_MAX);
        }
        for pod in &mut pods {
            pod.metadata_mut().creation_timestamp = ended;
            assert_ne!(cursor.is_done(pod), cursor.is_in_doubt(pod));
        }
    }

    #[test]
    fn other_text_is_no_cursor() {
        for wrong in ["?", "AAAA", "CgFh", &"A".repeat(BYTES_MAX + 4)] {
            assert!(Cursor::parse(wrong).is_err());
        }
    }
}
