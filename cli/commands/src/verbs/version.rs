//! Owns `bosun version`.

use crate::command_context::CommandContext;
use crate::output::terminal::print_line;
use crate::version::VERSION;
use anyhow::Result;
use clap::Args as ClapArgs;

/// The arguments of `version`.
#[derive(Debug, ClapArgs)]
pub struct Args {
    /// Only the client's version; asks no server
    #[arg(long)]
    client: bool,
}

/// Prints the versions.
pub async fn run(context: &CommandContext, args: Args) -> Result<()> {
    print_line(&format!("Client: {VERSION}"))?;
    if args.client {
        return Ok(());
    }
    let server = context.client()?.server_state().await?;
    let leader = server
        .leader_id
        .map_or_else(|| "none known".to_owned(), |id| format!("server {id}"));
    print_line(&format!(
        "Server: {} (server {} of cluster {}, leader: {leader}, term {}, version {})",
        server.version, server.server_id, server.cluster_id, server.term, server.resource_version
    ))?;
    if !server.time_zones.is_empty() {
        print_line(&format!("Time zones: {}", server.time_zones))?;
    }
    Ok(())
}
