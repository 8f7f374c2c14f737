//! What must hold in every run, whatever went wrong. One file each.

mod acknowledged;
mod alarms;
mod allocations;
mod claim_users;
mod convergence;
mod copies;
mod counters;
mod devices;
mod encrypted;
mod ended_access;
mod firings;
mod gangs;
mod linearizable;
mod once;
mod one_node;
mod outages;
mod pipeline_steps;
mod quotas;
mod replicas;
mod slow_leader;
mod starvation;
mod unknown_keys;
mod versions;
mod volume_data;
mod volume_nodes;
mod volume_removal;
mod wrong_clock;

use crate::evidence::{Evidence, Notes};

type Check = fn(&Evidence, &Notes) -> Result<(), String>;

/// Each with its name. Those that are worse when broken come first.
pub(crate) const ALL: &[(&str, Check)] = &[
    ("no fenced pod in two copies", copies::check),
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
    ("no address or port has two Services", allocations::check),
    ("a pod has one node", one_node::check),
    ("no gang is bound in part", gangs::check),
    ("nobody starves", starvation::check),
    ("everything converges", convergence::check),
    ("a deleted volume leaves no data", volume_removal::check),
    ("what was acknowledged is there", acknowledged::check),
    ("registers are linearizable", linearizable::check),
    ("Jobs count the ends of their pods", counters::check),
    (
        "no step of a pipeline is missed or doubled",
        pipeline_steps::check,
    ),
    ("a request is carried out once", once::check),
    ("CronJobs fire once for each due time", firings::check),
];
