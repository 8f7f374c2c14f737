//! What goes wrong, and when: decided by the seed before the run begins, carried out between the steps of the simulator.

mod nemesis;
mod plan;
mod timing;

pub(crate) use nemesis::Nemesis;
pub(crate) use plan::{Change, Fault, Jump, Plan, Planned};
pub(crate) use timing::Slowness;
