//! What goes wrong, and when: decided by the seed before the run begins, carried out between the steps of the simulator.

mod draw;
mod kind;
mod nemesis;
mod plan;

pub(crate) use kind::FaultKind;
pub(crate) use nemesis::{Nemesis, Silence};
pub(crate) use plan::{Change, Fault, Jump, Plan, Planned, Slowness};
