//! What the agent reports to the control plane: [`outbox`] collects it, and [`sender`] sends it.

pub(crate) mod outbox;
pub(crate) mod sender;
