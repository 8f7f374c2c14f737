//! What must hold in every run, whatever went wrong. One file each.

mod acknowledged;
mod alarms;
mod claim_users;
mod convergence;
mod copies;
mod counters;
mod encrypted;
mod ended_access;
mod firings;
mod linearizable;
mod once;
mod one_node;
mod outages;
mod replicas;
mod slow_leader;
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
    ("replicas are equal at equal versions", replicas::check),
    ("no false alarm about a server's data", alarms::check),
    ("versions grow", versions::check),
    ("nobody is served without a key", unknown_keys::check),
    ("a deleted person is not served", ended_access::check),
    ("what clients write is encrypted", encrypted::check),
    ("an outage of servers costs no work", outages::check),
    ("a wrong clock does nothing early", wrong_clock::check),
    ("slow servers elect a leader", slow_leader::check),
    ("a pod has one node", one_node::check),
    ("everything converges", convergence::check),
    ("a deleted volume leaves no data", volume_removal::check),
    ("what was acknowledged is there", acknowledged::check),
    ("registers are linearizable", linearizable::check),
    ("Jobs count the ends of their pods", counters::check),
    ("a request is carried out once", once::check),
    ("CronJobs fire once for each due time", firings::check),
];
