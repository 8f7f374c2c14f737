//! Starts the [network daemon](bosun_network::daemon), and keeps it up to date. One request is in flight at a time, so changes
//! that arrive meanwhile become one transaction.

use std::collections::BTreeSet;
use std::io::{self, ErrorKind};
use std::mem::take;
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::time::Duration;

use base64::prelude::{BASE64_STANDARD, Engine};
use bosun_client::endpoint::parse_addresses;
use bosun_host::Host;
use bosun_network::View;
use bosun_network::daemon::{self, Lock, Request, Setup, Status};
use bosun_proto::Resource;
use bosun_proto::core_v1::Node;
use bosun_proto::network::{POD_ADDRESSES, TUNNEL_KEY_ANNOTATION, TUNNEL_PORT_ANNOTATION};
use bosun_runtime::PodBridge;
use bosun_runtime::supervisor::own_command;
use prost::Message;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::process::Child;
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};

use crate::config::Config;
use crate::pod::NodeFacts;
use crate::pod::network::Reach;

/// In the data directory.
const KEY_FILE: &str = "wireguard-key";
const LOG_FILE: &str = "network.log";
/// A daemon that takes longer is replaced.
const ANSWER_TIMEOUT: Duration = Duration::from_mins(1);
/// So is a daemon that gives no sign of life for this long.
const SILENCE_MAX: Duration = Duration::from_secs(10);
/// For how many ticks pods wait until the leader has given the node its range.
const RANGE_TICKS_MAX: u32 = 10;

pub(super) struct Daemon {
    host: Host,
    log: PathBuf,
    setup: Setup,
    public_key: [u8; 32],
    _claim: Lock,
    /// The request in flight, which has the process meanwhile; or the stop of the daemon, without a status.
    job: JoinSet<(Option<Child>, Option<Status>)>,
    process: Option<Child>,
    /// No daemon runs, not even one of an earlier agent.
    is_stopped: bool,
    /// The keys of the records that the process lacks.
    unsent: BTreeSet<String>,
    /// A request is due even without changes.
    is_due: bool,
    sent: u64,
    answered: u64,
    status: Status,
    /// Known once the network has worked, also under an earlier agent. A later failure does not take the node out of the network.
    mtu: Option<u32>,
    ticks_without_range: u32,
}

impl Daemon {
    /// Starts no process yet. The error says why the node cannot be in the network.
    pub(super) fn new(
        host: &Host,
        config: &Config,
        node: &NodeFacts,
        port: u16,
        mtu: Option<u32>,
    ) -> Result<Self, String> {
        let claim = daemon::claim_network().map_err(|error| format!("{error:#}"))?;
        let path = config.data_directory.join(KEY_FILE);
        let key = private_key(host, &path).map_err(|error| format!("{}: {error}", path.display()))?;
        Ok(Self {
            host: host.clone(),
            log: config.data_directory.join(LOG_FILE),
            setup: Setup {
                node: node.name.clone(),
                private_key: key.into(),
                port: port.into(),
                mtu,
                api_port: node.api_port.unwrap_or(0).into(),
                has_engine: node.has_images,
                allows_wider_routes: config.allows_wider_routes,
                servers: parse_addresses(&config.servers.join(",")).unwrap_or_default(),
            },
            public_key: daemon::public_key(key),
            _claim: claim,
            job: JoinSet::new(),
            process: None,
            is_stopped: false,
            unsent: BTreeSet::new(),
            is_due: true,
            sent: 0,
            answered: 0,
            status: Status::default(),
            mtu: daemon::present_mtu(),
            ticks_without_range: 0,
        })
    }

    /// Replaces the daemon of the previous agent whenever it dies. For the time in which this agent has no records of its own.
    pub(super) fn watch_previous(&self) -> impl Future<Output = ()> + use<> {
        let (host, log, setup) = (self.host.clone(), self.log.clone(), self.setup.clone());
        async move {
            loop {
                sleep(super::TICK_INTERVAL).await;
                let saved = host
                    .workers
                    .run("bosun-network", daemon::records_of_dead_daemon)
                    .await;
                let Ok(changes @ Some(_)) = saved else {
                    continue;
                };
                let request = Request {
                    setup: Some(setup.clone()),
                    changes,
                };
                let error = async { ask(&mut start(&host, &log)?, &request).await }
                    .await
                    .err();
                tracing::warn!(
                    ?error,
                    "the network daemon has died; started another one with its records"
                );
            }
        }
    }

    pub(super) fn announce(&self, node: &mut Node) {
        let annotations = &mut node.metadata_mut().annotations;
        annotations.insert(
            TUNNEL_KEY_ANNOTATION.to_owned(),
            BASE64_STANDARD.encode(self.public_key),
        );
        annotations.insert(TUNNEL_PORT_ANNOTATION.to_owned(), self.setup.port.to_string());
        if self.setup.has_engine {
            node.status
                .get_or_insert_default()
                .declared_features
                .push(POD_ADDRESSES.to_owned());
        }
    }

    pub(super) fn reach(&self, view: &View) -> Reach {
        match view.pod_cidr(&self.setup.node).zip(self.mtu) {
            _ if view.settings().is_none() => Reach::Unused,
            Some((pod_cidr, mtu)) => Reach::Routed(PodBridge { pod_cidr, mtu }),
            None if self.status.problem.is_some() => Reach::Relayed,
            None => Reach::Starting,
        }
    }

    pub(super) fn status(&self) -> &Status {
        &self.status
    }

    pub(super) fn note(&mut self, mut changed: BTreeSet<String>) {
        self.unsent.append(&mut changed);
    }

    /// After how many requests the daemon has all that was noted so far.
    pub(super) fn requests_needed(&self) -> u64 {
        self.sent + u64::from(!self.unsent.is_empty())
    }

    pub(super) fn has_answered(&self, requests: u64) -> bool {
        self.answered >= requests
    }

    pub(super) fn tick(&mut self) {
        self.is_due = true;
        self.ticks_without_range += 1;
    }

    /// Starts the next job, unless one is running.
    pub(super) fn send(&mut self, view: &View) {
        let (is_used, has_range) = (
            view.settings().is_some(),
            view.pod_cidr(&self.setup.node).is_some(),
        );
        if has_range || !is_used {
            self.ticks_without_range = 0;
        }
        if !self.job.is_empty() {
            return;
        }
        if has_range {
            // After a failure, the next process starts with the next tick.
            if take(&mut self.is_due) || (self.process.is_some() && !self.unsent.is_empty()) {
                self.send_request(view);
            }
            return;
        }
        (self.status, self.is_due) = (Status::default(), true);
        self.unsent.clear();
        if self.ticks_without_range > RANGE_TICKS_MAX {
            self.status.problem = Some("the node has no /24 in spec.podCIDR; its Events say why".to_owned());
        }
        self.begin_stop();
    }

    /// `None` at once if no job is running.
    pub(super) async fn next_answer(&mut self) -> Option<()> {
        let (process, status) = self.job.join_next().await?.unwrap_or_default();
        (self.process, self.status, self.answered) = (process, status.unwrap_or_default(), self.sent);
        if self.status.is_applied {
            self.mtu = Some(self.status.mtu);
        }
        Some(())
    }

    pub(super) async fn stop(&mut self) {
        self.next_answer().await;
        self.begin_stop();
        self.next_answer().await;
    }

    fn begin_stop(&mut self) {
        if std::mem::replace(&mut self.is_stopped, true) {
            return;
        }
        self.mtu = None;
        let (host, process) = (self.host.clone(), self.process.take());
        bosun_host::spawn_in(&mut self.job, async move {
            if let Some(mut process) = process {
                // An error means that the process has ended.
                drop(process.kill().await);
            }
            let stopped = host.workers.run("bosun-network", daemon::stop).await;
            if !matches!(stopped, Ok(Ok(()))) {
                tracing::warn!(
                    ?stopped,
                    "cannot remove the network of pods; try `bosun network remove`"
                );
            }
            (None, None)
        });
    }

    fn send_request(&mut self, view: &View) {
        let (process, unsent) = (self.process.take(), take(&mut self.unsent));
        let keys = if process.is_some() { unsent } else { view.keys() };
        let request = Request {
            setup: Some(self.setup.clone()),
            changes: Some(view.changes(keys)),
        };
        (self.sent, self.is_stopped) = (self.sent + 1, false);
        let (host, log) = (self.host.clone(), self.log.clone());
        bosun_host::spawn_in(&mut self.job, async move {
            let asking = async {
                let mut process = process.map_or_else(|| start(&host, &log), Ok)?;
                let status = timeout(ANSWER_TIMEOUT, ask(&mut process, &request)).await??;
                io::Result::Ok((Some(process), Some(status)))
            };
            asking.await.unwrap_or_else(|error| {
                let problem = Some(format!(
                    "the network daemon does not answer: {error}; see {}",
                    log.display()
                ));
                (
                    None,
                    Some(Status {
                        problem,
                        ..Status::default()
                    }),
                )
            })
        });
    }
}

/// Stops the daemon that an earlier agent of this data directory has left. It would keep outdated rules in place for ever.
pub(super) fn stop_earlier(host: &Host, directory: &Path) {
    if host.disk.read(&directory.join(KEY_FILE)).is_ok()
        && let Ok(_claim) = daemon::claim_network()
        && let Err(error) = daemon::stop()
    {
        tracing::warn!(%error, "cannot remove the network of pods; try `bosun network remove`");
    }
}

fn start(host: &Host, log: &Path) -> io::Result<Child> {
    own_command(host, log)?
        .args(["network", "daemon"])
        .stdin(Stdio::piped())
        .spawn()
}

async fn ask(process: &mut Child, request: &Request) -> io::Result<Status> {
    let (input, output) = process
        .stdin
        .as_mut()
        .zip(process.stdout.as_mut())
        .ok_or(ErrorKind::BrokenPipe)?;
    input.write_all(&daemon::frame(request)).await?;
    let mut length = daemon::SIGN_OF_LIFE;
    while length == daemon::SIGN_OF_LIFE {
        length = timeout(SILENCE_MAX, output.read_u32()).await??;
    }
    let mut status = vec![0; length as usize];
    output.read_exact(&mut status).await?;
    Ok(Status::decode(&*status)?)
}

/// A missing or damaged key is replaced. The other nodes learn the new one from the servers.
fn private_key(host: &Host, path: &Path) -> io::Result<[u8; 32]> {
    if let Ok(Ok(key)) = host.disk.read(path).map(TryInto::try_into) {
        return Ok(key);
    }
    let mut key = [0; 32];
    host.entropy.fill(&mut key);
    host.disk.write_secret(path, &key)?;
    Ok(key)
}
