//! Gangs under a ResourceQuota. Small Jobs would take each bit of room before a gang has enough, so younger Jobs wait behind a gang.
//! A Job that has no pod, because its pods are larger than theirs, counts as a gang of one.

use bosun_core::admission::pod_template;
use bosun_core::kinds::job::{self, gang};
use bosun_core::kinds::pod;
use bosun_proto::Resource;
use bosun_proto::batch_v1::Job;
use bosun_proto::core_v1::PodTemplateSpec;

use super::PODS_PER_PLAN;
use super::context::{Draft, JobContext};
use super::pod_deletion::{self, Counted};

/// Says so if an older gang waits for room that pods of this admitted template would take.
pub(super) fn gang_ahead(context: &JobContext<'_>, template: &PodTemplateSpec) -> Option<String> {
    // The running pods of a gang may wait for the replacement of their peer, and would never leave their room to the older gang.
    if context.active.len() < gang::size(context.job) && has_started(context) {
        return None;
    }
    let (snapshot, own) = (context.snapshot, context.job.metadata());
    let waiting = snapshot.first_jobs_over_quota(&own.namespace);
    let jobs = waiting.iter().filter_map(|key| snapshot.find_key::<Job>(key));
    let mut older = jobs.take_while(|it| {
        (it.metadata().creation_timestamp, &it.metadata().name) < (own.creation_timestamp, &own.name)
    });
    older.find_map(|other| {
        let size = gang::size(other).max(1);
        if usize::try_from(job::status(other).active).ok()? >= size {
            return None;
        }
        let of_other =
            pod_template::admit(snapshot, &own.namespace, job::spec(other).template.as_ref()?).ok()?;
        let room = pod_template::quota_room(snapshot, &own.namespace, &of_other)?;
        let is_ahead = room.is_undercut_by(&pod_template::sample(&own.namespace, template), size)
            && room.will_suffice(snapshot, &own.namespace, size);
        is_ahead.then(|| {
            format!(
                "the older Job {} needs more room in the quota at once, and gets it first",
                other.metadata().name
            )
        })
    })
}

fn has_started(context: &JobContext<'_>) -> bool {
    context
        .active
        .iter()
        .any(|pod| !pod::spec(pod).node_name.is_empty())
}

/// Deletes the pods of an incomplete gang. A large gang is created by several plans, so two could hold half of a quota each.
pub(super) fn give_way(context: &JobContext<'_>, draft: &mut Draft) {
    let pods = &context.active;
    if pods.len() < gang::size(context.job) && !has_started(context) {
        pod_deletion::delete(
            context,
            draft,
            &pods[..pods.len().min(PODS_PER_PLAN)],
            Counted::No,
        );
    }
}
