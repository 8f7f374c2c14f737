//! The process in which many agents run, each as on a node of its own. `scale` starts it.
//!
//! Several times a second it prints a [`Report`], as JSON.

use std::collections::BTreeMap;
use std::io::Read;
use std::sync::Arc;
use std::time::Duration;

use bosun_identity::{ClientKey, InvitationText};
use bosun_node_agent::{AgentError, Config, NetworkMode};
use bosun_proto::api::InvitationProof;
use bosun_proto::scalars::Amount;
use clap::Args;
use parking_lot::{Mutex, MutexGuard};
use serde::{Deserialize, Serialize};
use tokio::task::JoinSet;
use tokio::time::{Instant, MissedTickBehavior, interval};
use tracing_subscriber::filter::Targets;
use tracing_subscriber::prelude::*;

use super::no_disk;
use super::pretended_runtime::{AgentNews, PretendedRuntime};
use crate::keyring::with_tls;

/// The time between two reports.
pub(super) const REPORT_INTERVAL: Duration = Duration::from_millis(200);
/// The time between two readings of how late timers are.
const TICK: Duration = Duration::from_millis(20);
/// The variable with the invitation, as for `bosun agent`. Other users can see arguments.
pub(super) const INVITATION: &str = "BOSUN_INVITATION";

/// Which agents to run.
#[derive(Args)]
pub(crate) struct Settings {
    /// Where the servers are
    #[arg(long, value_delimiter = ',', required = true)]
    servers: Vec<String>,
    /// What the names of the nodes begin with
    #[arg(long)]
    prefix: String,
    /// How many agents
    #[arg(long)]
    count: usize,
}

/// How the agents are. Times are on the clock that counts from the boot of the machine.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
pub(super) struct Report {
    /// How many sessions have begun since the report before.
    pub(super) begun: usize,
    /// How many leases have expired since then.
    pub(super) leases_expired: usize,
    /// `None` until every agent has had a session.
    pub(super) contact: Option<Contact>,
    /// By how much timers were late at worst since the report before.
    pub(super) late: Duration,
}

/// When agents were last in contact with the servers.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(super) struct Contact {
    /// When the latest session began.
    pub(super) session_begun: Duration,
    /// When the first of their leases ends.
    pub(super) first_lease_end: Duration,
}

/// The sessions of all agents.
struct Sessions {
    /// How many have begun since the latest report.
    begun: usize,
    /// How many leases have expired since then.
    leases_expired: usize,
    /// When each agent's latest one began.
    latest: Vec<Option<Duration>>,
    /// When the lease of each agent ends.
    lease_ends: Vec<Duration>,
}

fn lock(sessions: &Mutex<Sessions>) -> MutexGuard<'_, Sessions> {
    sessions.lock()
}

/// Runs the agents until standard input ends.
pub(crate) async fn run(settings: &Settings) -> anyhow::Result<()> {
    log_to_stderr();
    std::thread::spawn(|| {
        // With an error or without, the process that started this one has ended.
        drop(std::io::stdin().read_to_end(&mut Vec::new()));
        std::process::exit(0);
    });
    let sessions = Arc::new(Mutex::new(Sessions {
        begun: 0,
        leases_expired: 0,
        latest: vec![None; settings.count],
        lease_ends: vec![Duration::ZERO; settings.count],
    }));
    let mut agents = JoinSet::new();
    for number in 0..settings.count {
        start(&mut agents, settings, number, &sessions)?;
    }
    // As a task: it waits for a thread as those of the agents do, so it notices when there are too few.
    bosun_host::spawn(watch(agents, sessions)).await?
}

/// Starts an agent. It tries the servers in another order than the one before.
fn start(
    agents: &mut JoinSet<Result<(), AgentError>>,
    settings: &Settings,
    number: usize,
    sessions: &Arc<Mutex<Sessions>>,
) -> anyhow::Result<()> {
    let mut servers = settings.servers.clone();
    servers.rotate_left(number % settings.servers.len());
    let name = format!("{}{number}", settings.prefix);
    let mut host = no_disk::host();
    let mut config = Config::new(name, servers, "/agent");
    // As real agents do, it hears of Services.
    config.network = NetworkMode::Relay;
    config.capacity = BTreeMap::from([
        ("cpu".to_owned(), Amount::from_value(64)),
        ("memory".to_owned(), Amount::from_bytes(256 << 30)),
        ("ephemeral-storage".to_owned(), Amount::from_bytes(1 << 40)),
    ]);
    if let Ok(invitation) = std::env::var(INVITATION) {
        let invitation: InvitationText = invitation.parse()?;
        host = with_tls(host, &invitation, Some(ClientKey::generate()?))?;
        config.has_tls = true;
        config.invitation = Some(InvitationProof {
            invitation: invitation.id,
            secret: invitation.secret.reveal(),
            machine: String::new(),
        });
    }
    let (clock, sessions) = (Arc::clone(&host.clock), Arc::clone(sessions));
    let runtime = PretendedRuntime::new(Arc::clone(&host.clock), move |news| {
        let mut sessions = lock(&sessions);
        match news {
            AgentNews::SessionBegun => {
                sessions.begun += 1;
                sessions.latest[number] = Some(clock.since_boot());
            }
            AgentNews::Leased(left) => sessions.lease_ends[number] = clock.since_boot() + left,
            AgentNews::LeaseExpired => sessions.leases_expired += 1,
        }
    });
    bosun_host::spawn_in(agents, bosun_node_agent::run(config, host, runtime));
    Ok(())
}

/// Prints reports. Returns an error if an agent ends: each of them runs for as long as this process.
async fn watch(
    mut agents: JoinSet<Result<(), AgentError>>,
    sessions: Arc<Mutex<Sessions>>,
) -> anyhow::Result<()> {
    let mut ticks = interval(TICK);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    let (mut reported_at, mut late) = (Instant::now(), Duration::ZERO);
    loop {
        tokio::select! {
            due = ticks.tick() => late = late.max(due.elapsed()),
            Some(ended) = agents.join_next() => {
                ended??;
                anyhow::bail!("an agent has ended");
            }
        }
        if reported_at.elapsed() >= REPORT_INTERVAL {
            let report = report(&mut lock(&sessions), late);
            println!("{}", serde_json::to_string(&report)?);
            (reported_at, late) = (Instant::now(), Duration::ZERO);
        }
    }
}

fn report(sessions: &mut Sessions, late: Duration) -> Report {
    let begun = std::mem::take(&mut sessions.begun);
    let latest: Option<Vec<Duration>> = sessions.latest.iter().copied().collect();
    let contact = latest.and_then(|times| {
        Some(Contact {
            session_begun: times.into_iter().max()?,
            first_lease_end: *sessions.lease_ends.iter().min()?,
        })
    });
    Report {
        begun,
        leases_expired: std::mem::take(&mut sessions.leases_expired),
        contact,
        late,
    }
}

/// Logs what `BOSUN_LOG` asks for, as servers do.
fn log_to_stderr() {
    let wanted = std::env::var("BOSUN_LOG").unwrap_or_default();
    // A server says what is wrong with the text.
    let filter: Targets = wanted.parse().unwrap_or_default();
    let lines = tracing_subscriber::fmt::layer().with_writer(std::io::stderr);
    tracing_subscriber::registry().with(filter).with(lines).init();
}
