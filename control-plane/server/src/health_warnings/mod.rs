//! Warns of a full or slow disk, overload and a wrong clock on this server: in its log, and by Events.

mod disk_space;
mod server_health;

use crate::metrics::AboutServer;
use crate::shared_value::SharedValue;

/// Watches one server. Cheap to clone.
#[derive(Clone)]
pub(crate) struct HealthWarnings {
    server: SharedValue<AboutServer>,
}

impl HealthWarnings {
    pub(crate) fn new(server: SharedValue<AboutServer>) -> Self {
        Self { server }
    }
}
