//! Starts a server and a client of Nomad for the comparison. The client runs tasks as plain processes, with the driver `raw_exec`.

use std::net::SocketAddr;
use std::time::Instant;

use anyhow::ensure;
use serde_json::{Value, json};

use super::api::Api;
use super::programs::{AGENT, Programs};
use super::{Sample, Settings, idle_memory, task_times};
use crate::process::free_addresses;
use crate::servers::awaited;

/// The programs that must be on `PATH`.
pub(super) const PROGRAMS: [&str; 1] = ["nomad"];
/// The packages of conda-forge that contain [`PROGRAMS`].
pub(super) const PACKAGES: &str = "nomad";

/// The MHz of CPU and the MB of memory that a task reserves. A batch job has no limit of parallelism, so the node gets room for exactly
/// `--parallelism` tasks.
const TASK_SIZE: u64 = 100;

/// Measures the idle memory and the times of tasks.
pub(super) async fn measure(programs: &mut Programs, settings: &Settings) -> anyhow::Result<Vec<Sample>> {
    let mut ports = Vec::new();
    for address in free_addresses(4)? {
        ports.push(address.parse::<SocketAddr>()?.port());
    }
    let (http, rpc, serf, client_http) = (ports[0], ports[1], ports[2], ports[3]);
    let api = Api::plain(&format!("127.0.0.1:{http}"))?;
    start_agent(programs, "server", &server_config(http, rpc, serf))?;
    // A client that finds no leader waits many seconds before it tries again.
    awaited("the server of Nomad did not start", async || {
        api.get("/v1/nodes").await
    })
    .await?;
    start_agent(programs, AGENT, &client_config(client_http, rpc, settings))?;
    awaited("the node of Nomad was not ready", async || {
        let node = &api.get("/v1/nodes").await?[0];
        let is_ready = node["Status"] == "ready" && node["Drivers"]["raw_exec"]["Healthy"] == true;
        ensure!(is_ready, "the node is {node}");
        Ok(())
    })
    .await?;
    let mut samples = idle_memory(programs).await?;
    samples.extend(task_times(settings, async |name: &str, count| run(&api, name, count).await).await?);
    Ok(samples)
}

/// Starts an agent that stays on loopback. `role` is the rest of its configuration; Nomad merges the two files.
fn start_agent(programs: &mut Programs, name: &str, role: &str) -> anyhow::Result<()> {
    let (data, no_consul) = (programs.path(name), programs.path("no-consul.sock"));
    // Never start Nomad without these settings. By default it listens on all interfaces, asks HashiCorp for updates, registers with a
    // local Consul and joins the servers that Consul knows. Its fingerprinters ask the metadata addresses of four clouds, Consul and
    // Vault, and its drivers connect to Docker. Nomad polls Consul even with all three options off, so Consul's address is a socket that
    // does not exist.
    let common = format!(
        r#"
name = "{name}"
data_dir = "{data}"
log_level = "warn"
bind_addr = "127.0.0.1"
advertise {{ http = "127.0.0.1", rpc = "127.0.0.1", serf = "127.0.0.1" }}
disable_update_check = true
consul {{
  address = "unix://{no_consul}"
  auto_advertise = false
  server_auto_join = false
  client_auto_join = false
}}
client {{
  network_interface = "lo"
  options {{
    "fingerprint.denylist" = "env_aws,env_gce,env_azure,env_digitalocean,consul,vault"
    "driver.allowlist" = "raw_exec"
  }}
}}
"#
    );
    let arguments = [
        "agent".to_owned(),
        format!("-config={}", programs.write(&format!("{name}-role.hcl"), role)?),
        format!("-config={}", programs.write(&format!("{name}.hcl"), &common)?),
    ];
    programs.start(name, "nomad", &arguments)
}

fn server_config(http: u16, rpc: u16, serf: u16) -> String {
    format!(
        r"
ports {{ http = {http}, rpc = {rpc}, serf = {serf} }}
server {{ enabled = true, bootstrap_expect = 1 }}
"
    )
}

fn client_config(http: u16, server_rpc: u16, settings: &Settings) -> String {
    let capacity = TASK_SIZE * u64::from(settings.parallelism);
    // Bosun keeps finished pods, so Nomad need not collect garbage during the measurement either.
    let allocations_max = u64::from(settings.singles) + u64::from(settings.tasks) + 1;
    format!(
        r#"
ports {{ http = {http} }}
client {{
  enabled = true
  servers = ["127.0.0.1:{server_rpc}"]
  cpu_total_compute = {capacity}
  memory_total_mb = {capacity}
  gc_max_allocs = {allocations_max}
}}
plugin "raw_exec" {{
  config {{ enabled = true }}
}}
"#
    )
}

/// Submits a batch job with `count` tasks of `true`, and waits until all tasks are complete. Fails when a task fails.
async fn run(api: &Api, name: &str, count: u32) -> anyhow::Result<()> {
    let submitted = Instant::now();
    api.post("/v1/jobs", &job(name, count)).await?;
    api.poll(&format!("/v1/job/{name}/summary"), submitted, |summary| {
        let group = &summary["Summary"]["main"];
        ensure!(group["Failed"] == 0, "a task of the job {name} failed: {group}");
        Ok(group["Complete"] == count)
    })
    .await
}

fn job(name: &str, count: u32) -> Value {
    let task = json!({
        "Name": "main",
        "Driver": "raw_exec",
        "Config": {"command": "true"},
        "Resources": {"CPU": TASK_SIZE, "MemoryMB": TASK_SIZE},
        "LogConfig": {"MaxFiles": 1, "MaxFileSizeMB": 1},
    });
    // With the default of 300 MB for each task, a small disk would limit the parallelism.
    let group = json!({"Name": "main", "Count": count, "EphemeralDisk": {"SizeMB": 10}, "Tasks": [task]});
    json!({"Job": {"ID": name, "Type": "batch", "TaskGroups": [group]}})
}
