//! The conditions of the Node that say which resources are short, so that the control plane keeps new pods away.
//! Also reports whether containers can be started ([`Health`]).

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use bosun_proto::core_v1::NodeCondition;
use bosun_runtime::Runtime;
use tokio::sync::watch;
use tokio::time::{Instant, sleep};

use super::gauge::Gauge;
use super::health::Health;
use crate::pod::eviction::ScarceResource;
use crate::reports::outbox::Outbox;
use crate::session::Sessions;

/// How often to check the runtime, and to repeat a condition that holds.
const REPORT_INTERVAL: Duration = Duration::from_secs(10);
/// A condition ends only after this long without a shortage: otherwise new pods would come at once and bring it back.
/// Source: the kubelet.
const RELIEF: Duration = Duration::from_mins(5);

/// A condition of the Node.
struct Condition {
    name: &'static str,
    resources: &'static [ScarceResource],
    /// The reason while one of the resources is short.
    short: &'static str,
    /// The reason and message otherwise.
    enough: (&'static str, &'static str),
}

const CONDITIONS: [Condition; 3] = [
    Condition {
        name: "MemoryPressure",
        resources: &[ScarceResource::Memory],
        short: "InsufficientMemory",
        enough: ("SufficientMemory", "there is enough memory"),
    },
    Condition {
        name: "DiskPressure",
        resources: &[ScarceResource::Disk, ScarceResource::Inodes],
        short: "InsufficientDisk",
        enough: ("SufficientDisk", "there is enough room on the agent's disk"),
    },
    Condition {
        name: "PIDPressure",
        resources: &[ScarceResource::Processes],
        short: "InsufficientPIDs",
        enough: ("SufficientPIDs", "there may be more processes"),
    },
];

/// The resources that are short, or were within [`RELIEF`].
#[derive(Default)]
pub(crate) struct Pressure {
    last_short: BTreeMap<ScarceResource, Instant>,
    explanations: BTreeMap<ScarceResource, String>,
}

impl Pressure {
    /// Reads the gauge. Returns the resources that are short now.
    pub(crate) fn check(&mut self, gauge: &Gauge, now: Instant) -> Vec<ScarceResource> {
        let mut short = ScarceResource::ALL.to_vec();
        short.retain(|scarce| gauge.low_level(*scarce).is_some());
        self.note(&short, now);
        short
    }

    fn note(&mut self, short: &[ScarceResource], now: Instant) {
        self.last_short.extend(short.iter().map(|scarce| (*scarce, now)));
        self.last_short.retain(|_, last| now < *last + RELIEF);
        self.explanations
            .retain(|scarce, _| self.last_short.contains_key(scarce));
    }

    /// Adds the cause of a shortage to the message of its condition.
    pub(crate) fn explain(&mut self, scarce: ScarceResource, explanation: String) {
        self.explanations.insert(scarce, explanation);
    }

    /// The conditions of the Node.
    pub(crate) fn conditions(&self) -> Vec<NodeCondition> {
        let conditions = CONDITIONS.iter().map(|condition| {
            let resources = condition.resources.iter();
            let messages: Vec<String> = resources.filter_map(|scarce| self.message(*scarce)).collect();
            let (status, reason, message) = if messages.is_empty() {
                ("False", condition.enough.0, condition.enough.1.to_owned())
            } else {
                ("True", condition.short, messages.join("; "))
            };
            NodeCondition {
                r#type: condition.name.to_owned(),
                status: status.to_owned(),
                reason: reason.to_owned(),
                message,
                ..NodeCondition::default()
            }
        });
        conditions.collect()
    }

    /// `None` if there is enough of the resource.
    fn message(&self, scarce: ScarceResource) -> Option<String> {
        self.last_short.get(&scarce)?;
        let reserve = match scarce {
            ScarceResource::Memory => "100 MiB of memory",
            ScarceResource::Disk => "a tenth of the agent's disk",
            ScarceResource::Inodes => "a tenth of the inodes of the agent's disk",
            ScarceResource::Processes => "a tenth of the possible processes",
        };
        let shortage = format!("less than {reserve} is left, or was a short while ago");
        Some(match self.explanations.get(&scarce) {
            Some(explanation) => format!("{shortage}; {explanation}"),
            None => shortage,
        })
    }
}

/// The conditions with which the node joins.
pub(crate) fn at_start(gauge: &Gauge) -> Vec<NodeCondition> {
    let mut pressure = Pressure::default();
    pressure.check(gauge, Instant::now());
    let mut conditions = pressure.conditions();
    conditions.push(Health::default().condition(None));
    conditions
}

/// The number of the session, and the conditions that were found.
type Found = (Option<u64>, Vec<NodeCondition>);

/// Whether the servers have to get these conditions: they or the session are new, or one of them holds. Servers assume
/// that none holds after the node was silent for some seconds, even if the session goes on.
fn must_be_reported(found: &Found, reported: Option<&Found>) -> bool {
    let holds = |condition: &NodeCondition| condition.status == "True";
    reported != Some(found) || found.1.iter().any(holds)
}

/// Runs as long as the agent. Reports conditions that have changed, and all of them in a new session or while one holds.
pub(crate) async fn report<R: Runtime>(
    pressure: watch::Receiver<Vec<NodeCondition>>,
    runtime: Arc<R>,
    outbox: Arc<Outbox>,
    mut sessions: Sessions,
) {
    let mut told = None;
    let mut health = Health::default();
    loop {
        let session = sessions
            .borrow_and_update()
            .as_ref()
            .map(|session| session.number);
        let problem = runtime.problem().await;
        let mut conditions = pressure.borrow().clone();
        conditions.push(health.condition(problem));
        let found = (session, conditions);
        if session.is_some() && must_be_reported(&found, told.as_ref()) {
            outbox.put_conditions(found.1.clone());
            told = Some(found);
        }
        tokio::select! {
            () = sleep(REPORT_INTERVAL) => {}
            changed = sessions.changed() => if changed.is_err() {
                return;
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_condition_and_its_explanation_end_when_there_has_been_enough_for_a_while() {
        let start = Instant::now();
        let mut pressure = Pressure::default();
        let short = &[ScarceResource::Inodes][..];
        pressure.explain(ScarceResource::Inodes, "a pod".to_owned());
        for (second, short, status, ending) in [
            (10, short, "True", "; a pod"),
            (20, &[], "True", "; a pod"),
            (300, short, "True", "; a pod"),
            (599, &[], "True", "; a pod"),
            (600, &[], "False", "disk"),
            (601, short, "True", "ago"),
        ] {
            pressure.note(short, start + Duration::from_secs(second));
            let conditions = pressure.conditions();
            let statuses: Vec<&str> = conditions.iter().map(|it| it.status.as_str()).collect();
            assert_eq!(statuses, ["False", status, "False"], "{second}");
            assert!(conditions[1].message.ends_with(ending), "{conditions:?}");
        }
    }

    #[test]
    fn conditions_are_reported_once_unless_one_holds() {
        let found = |status: &str| {
            let condition = NodeCondition {
                status: status.to_owned(),
                ..NodeCondition::default()
            };
            (Some(1), vec![condition])
        };
        assert!(must_be_reported(&found("False"), None));
        assert!(!must_be_reported(&found("False"), Some(&found("False"))));
        assert!(must_be_reported(&found("True"), Some(&found("True"))));
    }
}
