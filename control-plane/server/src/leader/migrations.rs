//! Proposes the migrations of [`bosun_core::migrations`].

use std::time::Duration;

use bosun_core::migrations;
use bosun_host::Host;

use super::execute_plan::execute;
use super::routine_events::RoutineEvents;
use crate::replica::Replica;

/// The source of the Events about migrations.
const NAME: &str = "migration";
/// The pause before another attempt.
const PAUSE: Duration = Duration::from_millis(200);

/// Waits until every server reads this entry format, and returns when the migrations up to it are complete.
pub(super) async fn run(replica: &Replica, host: &Host, routine_events: &RoutineEvents, format: u32) {
    while replica.has_old_entries() {
        if let Err(error) = replica
            .propose_first(migrations::begin(&replica.snapshot()))
            .await
        {
            tracing::debug!(%error, "cannot begin the migrations yet");
            tokio::time::sleep(PAUSE).await;
        }
    }
    while replica.raft().entry_format() < format {
        tokio::time::sleep(PAUSE).await;
    }
    loop {
        let Some(plan) = migrations::next(&replica.snapshot(), format, replica.now()) else {
            return;
        };
        if let Err(refused) = execute(replica, host, routine_events, NAME, plan).await {
            tracing::debug!(?refused, "deciding about a migration again");
            tokio::time::sleep(PAUSE).await;
        }
    }
}
