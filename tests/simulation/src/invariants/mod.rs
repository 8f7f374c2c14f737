//! What must hold in every run, whatever went wrong. One file each.

mod acknowledged;
mod alarms;
mod allocations;
mod answers;
mod claim_users;
mod convergence;
mod copies;
mod counters;
mod custom_objects;
mod devices;
mod encrypted;
mod ended_access;
mod ended_containers;
mod firings;
mod gangs;
mod keys;
mod late_writes;
mod linearizable;
mod narrow_links;
mod needless_loss;
mod once;
mod one_node;
mod order;
mod outages;
mod pipeline_steps;
mod pods_per_fault;
mod progress;
mod quotas;
mod replicas;
mod rest;
mod results;
mod reviews;
mod sandboxes;
mod scaling;
mod slow_leader;
mod starvation;
mod unknown_keys;
mod versions;
mod volume_data;
mod volume_nodes;
mod volume_removal;
mod wrong_clock;

use crate::evidence::{Evidence, Notes};
use crate::report::Broken;

// The run itself checks these, because they must hold also in a run that ends early.
pub(crate) const KEEPS_FILES: &str = "an agent cleans up no running pod";
pub(crate) const GOES_ON: &str = "servers and agents go on, and clients finish";

/// The first broken invariant, if there is one. Later ones mostly follow from that one.
pub(crate) fn judge(evidence: &Evidence, notes: &Notes) -> Vec<Broken> {
    let broken = ALL
        .iter()
        .filter_map(|(name, check)| Some(Broken::new(name, check(evidence, notes).err()?)));
    broken.take(1).collect()
}

type Check = fn(&Evidence, &Notes) -> Result<(), String>;

/// Each with its name. Those that are worse when broken come first.
const ALL: &[(&str, Check)] = &[
    ("no late write reaches shared storage", late_writes::check),
    ("no fenced pod in two copies", copies::check),
    ("no pod without retries starts twice", results::check_starts),
    ("init containers run again after a power cut", sandboxes::check),
    ("data goes only after its claim", volume_data::check),
    ("a volume is on one node", volume_nodes::check),
    ("a claim has one volume at a time", claim_users::check),
    ("no device is given out twice", devices::check),
    ("replicas are equal at equal versions", replicas::check),
    ("no false alarm about a server's data", alarms::check),
    ("versions grow", versions::check),
    ("nobody is served without a key", unknown_keys::check),
    ("a deleted person is not served", ended_access::check),
    ("what clients write is encrypted", encrypted::check),
    ("an outage of servers costs no work", outages::check),
    ("a wrong clock does nothing early", wrong_clock::check),
    ("slow servers elect a leader", slow_leader::check),
    ("no quota is exceeded", quotas::check),
    ("nothing gets past its webhooks", reviews::check),
    ("an autoscaler keeps to its policy", scaling::check),
    ("no address or port has two Services", allocations::check),
    ("a pod has one node", one_node::check),
    ("no finished pod has a running container", ended_containers::check),
    ("a fault costs a workload one pod", pods_per_fault::check),
    ("no gang is bound in part", gangs::check),
    ("nobody starves", starvation::check),
    (
        "no needless loss: no pod is given up while no node is heard",
        needless_loss::check,
    ),
    (
        "order: no step starts while a step that it names runs",
        order::check_direct,
    ),
    (
        "order: no step starts while an indirect predecessor runs",
        order::check_indirect,
    ),
    ("once: a key starts one Job", keys::check),
    ("once: a key outlasts a restore", keys::check_across_restore),
    (
        "once: a key outlasts the failure of a server",
        keys::check_across_failure,
    ),
    ("progress: a pod that fits gets its turn", progress::check_turn),
    (
        "progress: reserved room is not given away for good",
        progress::check_reservations,
    ),
    ("progress: writes pass narrow links", narrow_links::check),
    ("everything converges", convergence::check),
    ("rest: when faults and work end, writes end", rest::check),
    ("a deleted volume leaves no data", volume_removal::check),
    ("what was acknowledged is there", acknowledged::check),
    ("custom objects keep writes and rules", custom_objects::check),
    ("registers are linearizable", linearizable::check),
    ("no Complete or Failed is false", results::check_truth),
    (
        "only lost evidence leaves a result unknown",
        results::check_unknown,
    ),
    ("Jobs count the ends of their pods", counters::check),
    (
        "no step of a pipeline is missed or doubled",
        pipeline_steps::check,
    ),
    ("a request is carried out once", once::check),
    ("CronJobs fire once for each due time", firings::check),
    ("each due time has one answer", answers::check),
];
