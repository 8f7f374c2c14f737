//! Starts Bosun for the comparison: once with a real agent, and once with agents that run nothing.

use std::path::Path;

use super::api::Api;
use super::programs::{AGENT, Programs};
use super::{Sample, Settings, idle_memory, jobs, task_times};
use crate::process::free_addresses;

/// Measures the idle memory and the times of tasks, with one agent that runs processes.
pub(super) async fn measure_tasks(
    programs: &mut Programs,
    program: &Path,
    settings: &Settings,
) -> anyhow::Result<Vec<Sample>> {
    let address = start_server(programs, program)?;
    let arguments = [
        "agent".to_owned(),
        "--runtime=process".to_owned(),
        "--node-name=bench".to_owned(),
        format!("--server={address}"),
        format!("--data-dir={}", programs.path("agent")),
        format!("--max-pods={}", settings.parallelism.max(settings.tasks)),
    ];
    programs.start(AGENT, program, &arguments)?;
    let api = Api::plain(&address)?;
    jobs::wait_for_nodes(&api, 1).await?;
    let mut samples = idle_memory(programs).await?;
    let run = async |name: &str, count| jobs::run(&api, name, count, settings.parallelism).await;
    samples.extend(task_times(settings, run).await?);
    Ok(samples)
}

/// Measures the time to create and bind pods.
///
/// A node of Bosun is ready only while its agent is connected, so the agents of `scale` stand in for the nodes. They start no processes, but
/// they receive their pods and report them as running. Kubernetes has no kubelets here, and is spared that work.
pub(super) async fn measure_binding(
    programs: &mut Programs,
    program: &Path,
    settings: &Settings,
) -> anyhow::Result<Sample> {
    let address = start_server(programs, program)?;
    let arguments = [
        "agents".to_owned(),
        "--prefix=node-".to_owned(),
        format!("--servers={address}"),
        format!("--count={}", settings.nodes),
    ];
    programs.start("agents", std::env::current_exe()?, &arguments)?;
    jobs::binding_time(&Api::plain(&address)?, settings).await
}

/// Starts a server and returns its address.
pub(super) fn start_server(programs: &mut Programs, program: &Path) -> anyhow::Result<String> {
    let address = free_addresses(1)?.remove(0);
    let arguments = [
        "server".to_owned(),
        format!("--listen={address}"),
        format!("--data-dir={}", programs.path("server")),
    ];
    programs.start("server", program, &arguments)?;
    Ok(address)
}
