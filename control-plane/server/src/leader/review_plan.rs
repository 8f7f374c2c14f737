//! Has the new objects of a plan reviewed. If one is refused, the controller decides again on the same snapshot, with room only for the
//! objects before it. Names follow from the snapshot, so the answers so far still fit.

use std::time::Duration;

use bosun_controllers::{Controller, webhook_backends};
use bosun_core::access::rbac::Subject;
use bosun_core::admission::review::{self, Operation, Request};
use bosun_core::kinds::job::gang;
use bosun_core::plan::Plan;
use bosun_core::stamp::Stamp;
use bosun_core::state::{CreationLimit, Snapshot, Write};
use bosun_host::Host;
use bosun_proto::batch_v1::Job;
use bosun_proto::{Key, Kind, Object, Time};
use futures::future::{BoxFuture, join_all};
use tokio::time::Instant;

use crate::reviews::{OnFailure, Review, Transport};
use crate::shared_value::SharedValue;

/// The kinds that controllers make from users' templates. The others are Bosun's own records, which must not wait for a webhook.
pub(super) const REVIEWED: [Kind; 4] = [
    Kind::Job,
    Kind::PersistentVolumeClaim,
    Kind::Pod,
    Kind::ReplicaSet,
];
/// How many objects are reviewed at once. The first goes alone, because mostly all get the same answer.
pub(super) const BATCH_MAX: usize = 16;
/// A plan gets no more pods after this time, counted from its first answer: the owner's deadlines and deletions wait meanwhile.
const PLAN_TIME_MAX: Duration = Duration::from_secs(2);
/// The same for the bytes of its reviewed objects, which webhooks can make larger.
const PLAN_BYTES_MAX: usize = 2 << 20;

/// A controller's decision, with all that is needed to repeat it.
pub(super) struct Decision {
    pub(super) controller: &'static dyn Controller,
    pub(super) key: Key,
    pub(super) snapshot: SharedValue<Snapshot>,
    pub(super) now: Time,
    pub(super) limits: Vec<CreationLimit>,
}

/// An object as the controller has made it, and as it is to be stored.
type Accepted = Vec<(Object, Object)>;

/// The new object of a write, if a webhook or policy has a rule for it.
pub(super) fn to_review<'a>(snapshot: &Snapshot, write: &'a Write) -> Option<&'a Object> {
    let Write::Create(object) = write else { return None };
    let request = || Request::new(Operation::Create, object, Subject::default());
    (REVIEWED.contains(&object.kind()) && review::concerns(snapshot, &request())).then_some(object)
}

/// Webhooks know the controllers by their ServiceAccounts in Kubernetes.
pub(super) fn user_of(controller: &dyn Controller) -> Subject {
    let account = match controller.name() {
        "daemonset-controller" => "daemon-set-controller",
        "garbage-collector" => "generic-garbage-collector",
        "ttl-controller" => "ttl-after-finished-controller",
        name => name,
    };
    Subject::of_service_account("kube-system", account)
}

impl Decision {
    /// A plan whose new objects have all passed. Each round lowers a limit, so the rounds end.
    pub(super) async fn review(&mut self, mut plan: Plan, transport: &Transport, host: &Host) -> Plan {
        let snapshot = self.snapshot.clone();
        let review = Review::new(transport, &snapshot, None);
        let mut accepted = Accepted::new();
        while let Err(limit) = self.review_writes(&review, &mut plan, &mut accepted, host).await {
            self.limits.push(limit);
            plan = self
                .controller
                .decide(&snapshot.with_creation_limits(&self.limits), &self.key, self.now);
        }
        let changed: Vec<&Object> = accepted
            .iter()
            .filter(|(old, new)| !old.spec_equal(new))
            .map(|(old, _)| old)
            .collect();
        plan.writes
            .extend(webhook_backends::record_originals(&snapshot, &changed));
        let uid = snapshot.get(&self.key).map_or("", |owner| &owner.metadata().uid);
        for name in review.skipped() {
            let message = format!(
                "admission webhook {name:?} does not answer, and was skipped: the new pod serves a webhook, and its spec was admitted before"
            );
            plan.warn(&self.key, uid, "WebhookSkipped", message);
        }
        plan
    }

    /// Puts the reviewed objects into the plan, or says how many of them it may have.
    async fn review_writes(
        &self,
        review: &Review<'_>,
        plan: &mut Plan,
        accepted: &mut Accepted,
        host: &Host,
    ) -> Result<(), CreationLimit> {
        let open = self.complete(plan, accepted, host);
        let (first, others) = open.split_at(open.len().min(1));
        let (mut begin, mut bytes) = (None::<Instant>, 0);
        for batch in [first]
            .into_iter()
            .chain(others.chunks(BATCH_MAX))
            .collect::<Vec<_>>()
        {
            if let Some((position, Object::Pod(_), _)) = batch.first()
                && plan.writes[..*position]
                    .iter()
                    .any(|write| write.creates(Kind::Pod))
                && (bytes > PLAN_BYTES_MAX || begin.is_some_and(|begin| begin.elapsed() > PLAN_TIME_MAX))
            {
                return Err(limit_before(
                    plan,
                    *position,
                    "the admission webhooks are still at work".into(),
                ));
            }
            let mut calls = Vec::new();
            for (_, _, complete) in batch {
                calls.push(self.review_one(review, complete.clone()));
            }
            let answers = join_all(calls).await;
            for ((position, original, _), answer) in batch.iter().zip(answers) {
                let object = answer.map_err(|why| self.refused(plan, *position, why))?;
                bytes += object.encoded_len();
                accepted.push((original.clone(), object.clone()));
                plan.writes[*position] = Write::Create(object);
            }
            begin.get_or_insert_with(Instant::now);
            // A batch that no webhook matches has not waited.
            tokio::task::yield_now().await;
        }
        // The controller has counted the objects as they were before the webhooks.
        let Some(why) = self.snapshot.exceeded_quota(&plan.writes) else {
            return Ok(());
        };
        let mut creates =
            (0..plan.writes.len()).filter(|position| matches!(plan.writes[*position], Write::Create(_)));
        let over =
            creates.find(|position| self.snapshot.exceeded_quota(&plan.writes[..=*position]).is_some());
        over.map_or(Ok(()), |position| Err(self.refused(plan, position, why)))
    }

    /// Stamps the plan, and puts in the objects that have passed. Returns the others: position, original, and stamped object.
    fn complete(&self, plan: &mut Plan, accepted: &Accepted, host: &Host) -> Vec<(usize, Object, Object)> {
        let originals = plan.writes.clone();
        let entropy = &mut || host.entropy.next_u64();
        Stamp {
            now: self.now,
            entropy,
        }
        .complete_plan(plan, &self.snapshot);
        let mut open = Vec::new();
        for (position, (original, write)) in originals.iter().zip(&mut plan.writes).enumerate() {
            if let (Some(original), Write::Create(object)) = (to_review(&self.snapshot, original), write) {
                match accepted.iter().find(|(known, _)| known == original) {
                    Some((_, reviewed)) => *object = reviewed.clone(),
                    None => open.push((position, original.clone(), object.clone())),
                }
            }
        }
        open
    }

    fn review_one<'a>(
        &'a self,
        review: &'a Review<'_>,
        object: Object,
    ) -> BoxFuture<'a, Result<Object, String>> {
        let user = user_of(self.controller);
        let on_failure = if webhook_backends::is_replacement(&self.snapshot, &object) {
            OnFailure::Skip
        } else {
            OnFailure::FollowPolicy
        };
        Box::pin(async move {
            let reviewed = review
                .created(object.clone(), &user, false, on_failure, self.now)
                .await;
            // The next attempt may have another suffix. Without it, the reason still holds, and conditions and Events stay the same.
            let name = &object.metadata().name;
            let start = name.trim_end_matches(char::is_alphanumeric);
            reviewed.map_err(|refusal| refusal.to_string().replace(name, start))
        })
    }

    /// Pods that leave a gang incomplete would only hold quota.
    fn refused(&self, plan: &Plan, position: usize, reason: String) -> CreationLimit {
        let mut limit = limit_before(plan, position, reason);
        if self.snapshot.find_key::<Job>(&self.key).is_some_and(|job| {
            let active = job.status.as_ref().map_or(0, |status| status.active);
            usize::try_from(active).unwrap_or(0) + limit.count < gang::size(job)
        }) {
            limit.count = 0;
        }
        limit
    }
}

/// Allows the new objects before a write, of that write's kind.
fn limit_before(plan: &Plan, position: usize, reason: String) -> CreationLimit {
    let kind = plan.writes[position].kind();
    let earlier = plan.writes[..position].iter();
    let count = earlier.filter(|write| write.creates(kind)).count();
    CreationLimit { kind, count, reason }
}
