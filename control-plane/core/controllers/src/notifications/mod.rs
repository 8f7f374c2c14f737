//! Notifications: whom the cluster tells that something has gone wrong, or is well again.
//!
//! The status of a Notification lists the problems in its namespace, and what of them has still to be told. So nothing is forgotten when
//! another server leads. [`NotificationController`] keeps this list. [`news`] finds failed Jobs and missed runs, [`problems`] adds them to the
//! list, and [`message`] decides when to tell them, so that a burst gives one message. The leader adds [`outages`] and [`servers`].
//!
//! The leader posts messages, and then records that it has ([`post`]). Messages for programs start a Job instead ([`message_job`]), which the
//! controller creates by itself. [`pings`] are for watchdogs of CronJobs, and need no Notification.

mod address;
pub mod last_lines;
mod lost_runs;
mod lost_work;
mod message;
mod message_job;
pub mod news;
mod outage_kind;
pub mod outages;
pub mod pings;
mod pipeline_news;
pub mod post;
mod problems;
pub mod servers;
mod subject;
mod urgency;
mod webhook;

use std::sync::Arc;

use bosun_proto::core_v1::Node;
use bosun_proto::notifications_v1::{Notification, NotificationStatus};
use bosun_proto::scalars::Time;
use bosun_proto::{Key, Kind, Object, Resource};

pub use message::NotificationMessage;
pub use problems::PROBLEMS_MAX;
pub use webhook::WebhookRequest;

use bosun_core::kinds::node;
use bosun_core::kinds::notification::{spec, status};
use bosun_core::kinds::problem::Severity;
use bosun_core::plan::Plan;
use bosun_core::state::{Change, Snapshot, Write};
use outage_kind::OutageKind;
use subject::ProblemSubject;

use crate::controller::Controller;

/// Notifications in this namespace are about the whole cluster. As a rule, only people with all rights may write there.
pub const CENTRAL_NAMESPACE: &str = "kube-system";

/// The name of the controller in logs and Events. The leader also writes under this name what it has sent.
pub const NAME: &str = "notification-controller";

/// How long a node may be not ready before somebody is told. The restart of an agent takes less.
const NODE_SECONDS: i64 = 30;
/// The least time between two changes of a short list of problems, so that a storm of failures is not written one by one.
const CHANGE_SECONDS: i64 = 1;
/// For each ten problems in the list, that time is a second longer, because a change writes the whole list.
const PROBLEMS_PER_SECOND: usize = 10;

/// Keeps the list of problems of each Notification.
#[derive(Debug)]
pub struct NotificationController;

impl Controller for NotificationController {
    fn name(&self) -> &'static str {
        NAME
    }

    fn keys(&self, snapshot: &Snapshot) -> Vec<Key> {
        snapshot.list(Kind::Notification, None).map(Object::key).collect()
    }

    fn touched_by(&self, change: &Change, snapshot: &Snapshot) -> Vec<Key> {
        if snapshot.count(Kind::Notification) == 0 {
            return Vec::new();
        }
        if change.key.kind == Kind::Notification {
            return vec![change.key.clone()];
        }
        let Some(subject) = ProblemSubject::of(snapshot, change.object()) else {
            return Vec::new();
        };
        let is_news = match &change.new {
            // Its problem is no longer in the list.
            None => false,
            Some(Object::Node(new)) => {
                let old = change.old.as_ref().and_then(Node::from_object);
                old.is_none_or(|old| node::is_ready(old) != node::is_ready(new))
            }
            Some(new) => match news::of_change(snapshot, change.old.as_ref(), new) {
                Some(found) => found.kind != news::NewsKind::Success,
                None => return Vec::new(),
            },
        };
        let lists_it = |notification: &&Arc<Notification>| {
            let mut problems = status(notification).problems.iter();
            problems.any(|problem| subject.has(problem))
        };
        concerned_by(snapshot, &change.key.namespace)
            .into_iter()
            .filter(|notification| is_news || lists_it(notification))
            .map(|notification| notification.key())
            .collect()
    }

    fn reconcile(&self, snapshot: &Snapshot, key: &Key, now: Time) -> Plan {
        let mut plan = Plan::default();
        let Some(notification) = snapshot.find_key::<Notification>(key) else {
            return plan;
        };
        if notification.metadata().deletion_timestamp.is_some() {
            return plan;
        }
        let stored = status(notification);
        let mut wanted = stored.clone();
        let more_seconds = stored.problems.len().min(PROBLEMS_MAX) / PROBLEMS_PER_SECOND;
        let pause = CHANGE_SECONDS + i64::try_from(more_seconds).unwrap_or(0);
        let next_change = stored.observed_time.unwrap_or_default().plus_seconds(pause);
        if has_come(next_change, now, pause) {
            observe(snapshot, notification, &mut wanted, now, &mut plan);
            if wanted != *stored {
                wanted.observed_version = i64::try_from(snapshot.version()).unwrap_or(i64::MAX);
                wanted.observed_time = Some(now);
            }
        } else {
            plan.requeue_at(next_change);
        }
        if !spec(notification).cron_job_name.is_empty() {
            message_job::send(snapshot, notification, &mut wanted, now, &mut plan);
        }
        plan.writes.extend(replace(notification, wanted));
        plan
    }
}

/// The Notifications that are about a namespace. Nodes are in none.
fn concerned_by<'a>(snapshot: &'a Snapshot, namespace: &str) -> Vec<&'a Arc<Notification>> {
    let central = snapshot.all::<Notification>(Some(CENTRAL_NAMESPACE));
    let mut concerned: Vec<_> = central.collect();
    if namespace != CENTRAL_NAMESPACE {
        concerned.extend(snapshot.all::<Notification>(Some(namespace)));
    }
    concerned
}

/// Brings the list of problems up to date.
fn observe(
    snapshot: &Snapshot,
    notification: &Notification,
    status: &mut NotificationStatus,
    now: Time,
    plan: &mut Plan,
) {
    let key = notification.key();
    let is_central = key.namespace == CENTRAL_NAMESPACE;
    if status.observed_version == 0 {
        // What has failed before there was somebody to tell is no news.
        status.observed_version = i64::try_from(snapshot.version()).unwrap_or(i64::MAX);
    } else {
        let namespace = (!is_central).then_some(&*key.namespace);
        for news in news::since(snapshot, namespace, status) {
            problems::note(status, &news, now);
        }
    }
    if is_central {
        observe_nodes(snapshot, status, now, plan);
    }
    // That somebody has deleted a failed Job is no news for people, but an alert fires until it is ended. The next scan ends the outage
    // of a deleted object.
    status.problems.retain_mut(|problem| {
        if problem.untold_since.is_some()
            || OutageKind::of(problem).is_some()
            || subject::exists(snapshot, problem)
        {
            return true;
        }
        problem.deleted = true;
        problem.end_time = Some(now);
        problem.untold_since = Some(now);
        let address = address::of_secret(snapshot, &key.namespace, &spec(notification).secret_name);
        address.is_ok_and(|address| webhook::keeps_alerts(&spec(notification).format, &address.url))
    });
}

fn observe_nodes(snapshot: &Snapshot, status: &mut NotificationStatus, now: Time, plan: &mut Plan) {
    // A node that was due before this time is in the list, or had no room in it. It must not be counted again and again. A time that has
    // not come yet is from a leader whose clock was ahead.
    let observed = status.observed_time.filter(|observed| *observed <= now);
    let mut newly_lost = Vec::new();
    for found in snapshot.list(Kind::Node, None) {
        // A node that never had an agent is not lost.
        let Some(ready) = Node::from_object(found).and_then(|found| node::condition(found, "Ready")) else {
            continue;
        };
        let subject = ProblemSubject::node(&found.metadata().name);
        let since = ready.last_transition_time.unwrap_or(now);
        let due = since.plus_seconds(NODE_SECONDS);
        let problem = bosun_core::problems::of(snapshot, found, now);
        let Some(lost) = problem.filter(|problem| problem.severity == Severity::Failed) else {
            problems::end(status, &subject, since, now);
            continue;
        };
        if !has_come(due, now, NODE_SECONDS) {
            plan.requeue_at(due);
        } else if observed < Some(due) && !problems::is_open(status, &subject) {
            problems::begin(status, &subject, "", &lost.message, since, now);
            newly_lost.push(subject);
        }
    }
    if !newly_lost.is_empty() {
        lost_work::add(snapshot, status, &newly_lost, now);
    }
}

/// The write that gives a Notification this status, unless it has it.
fn replace(notification: &Arc<Notification>, wanted: NotificationStatus) -> Option<Write> {
    if wanted == *status(notification) {
        return None;
    }
    let mut changed = notification.as_ref().clone();
    changed.status = Some(wanted);
    Some(Write::replace(&Object::from(notification.clone()), changed))
}

/// Whether a time has come. It was at most `seconds_max` ahead when a leader computed it. If it is further ahead now, the clock
/// of that leader was fast, and the time counts as come.
fn has_come(time: Time, now: Time, seconds_max: i64) -> bool {
    !(1..=seconds_max * 1_000).contains(&time.millis_since(now))
}
