//! Starts a server again inside its process: when its cluster requires that, and when its full disk has room again.
//!
//! A server never repeats a failed write, because the kernel may have dropped the data. The server stops instead, and the next start
//! reads the log as after a crash. Meanwhile its port is closed, so clients, agents and other servers treat it as any stopped server.

use std::io;
use std::net::SocketAddr;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use bosun_host::{Disk, Host, OpenMode};
use futures::FutureExt;
use futures::future::BoxFuture;
use tokio::time::{Instant, sleep};

use crate::config::{Config, ServerError};
use crate::server::Server;

/// A disk is full if it cannot take a new file of this size: a log segment and the next one.
const ROOM_BYTES: u64 = 32 << 20;
/// The name of that file in the data directory.
const PROBE_NAME: &str = "space-probe";
/// How often a full disk is probed.
const PROBE_INTERVAL: Duration = Duration::from_secs(1);
/// After this long, the server tries to start although its disk is still full. A start removes unfinished snapshots, which may have
/// filled the disk.
const WAIT_MAX: Duration = Duration::from_mins(1);

/// What a server does if it fails while its disk is full.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum OnFullDisk {
    /// It logs an error, and starts again when there is room.
    Wait,
    /// It returns the error.
    Fail,
}

/// Why a server has to be started again.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RestartReason {
    /// See [`Server::restart_requested`].
    Requested,
    /// The server has failed while its disk was full.
    FullDisk,
}

/// A server across its restarts. The owner calls [`Self::start`] and [`Self::restart_needed`] in turn.
pub struct RestartingServer {
    config: Config,
    host: Host,
    on_full_disk: OnFullDisk,
    running: Option<Server>,
    /// The last failure, if the next start has to wait for room because of it.
    full_disk_failure: Option<String>,
}

impl RestartingServer {
    /// A server that is not started yet.
    pub fn new(config: Config, host: Host, on_full_disk: OnFullDisk) -> Self {
        Self {
            config,
            host,
            on_full_disk,
            running: None,
            full_disk_failure: None,
        }
    }

    /// Stops the server if it runs, and starts it as soon as its disk allows. Returns its address, which stays the same.
    pub fn start(&mut self) -> BoxFuture<'_, Result<SocketAddr, ServerError>> {
        self.start_when_possible().boxed()
    }

    async fn start_when_possible(&mut self) -> Result<SocketAddr, ServerError> {
        self.stop().await;
        loop {
            if let Some(reason) = self.full_disk_failure.take() {
                self.wait_for_room(&reason).await;
            }
            match Server::start(self.config.clone(), self.host.clone()).await {
                Ok(server) => {
                    self.config.listen = server.address();
                    // Its data directory may vanish while it runs.
                    self.config.may_found = false;
                    self.running = Some(server);
                    return Ok(self.config.listen);
                }
                Err(error) if may_come_from_a_write(&error) && self.must_wait(&error.to_string()).await => {
                    self.full_disk_failure = Some(error.to_string());
                }
                Err(error) => return Err(error),
            }
        }
    }

    /// Waits until the server has to be started again. The error says why the server cannot go on at all.
    pub fn restart_needed(&mut self) -> BoxFuture<'_, Result<RestartReason, String>> {
        self.reason_to_restart().boxed()
    }

    async fn reason_to_restart(&mut self) -> Result<RestartReason, String> {
        let Some(server) = &self.running else {
            return Ok(RestartReason::Requested);
        };
        let failure = tokio::select! {
            biased;
            failure = server.failed() => failure,
            () = server.restart_requested() => return Ok(RestartReason::Requested),
        };
        if !self.must_wait(&failure).await {
            return Err(failure);
        }
        self.full_disk_failure = Some(failure);
        Ok(RestartReason::FullDisk)
    }

    /// Stops the server if it runs.
    pub async fn stop(&mut self) {
        if let Some(server) = self.running.take() {
            server.stop().await;
        }
    }

    async fn wait_for_room(&self, reason: &str) {
        tracing::error!(
            directory = %self.config.data_directory.display(),
            needed_mebibytes = ROOM_BYTES >> 20,
            reason,
            "the server has stopped, because its disk is full: free some space or inodes, and the server starts again by itself"
        );
        let deadline = Instant::now() + WAIT_MAX;
        while Instant::now() < deadline {
            sleep(PROBE_INTERVAL).await;
            if !self.is_disk_full().await {
                tracing::warn!(
                    "the disk of the server was full, and has room now; starting the server again"
                );
                return;
            }
        }
    }

    /// Whether this server waits for room after the failure. The disk may have room again already, because an agent evicts pods just
    /// then. The probe is for failures that do not name their cause.
    async fn must_wait(&self, failure: &str) -> bool {
        self.on_full_disk == OnFullDisk::Wait && (names_full_disk(failure) || self.is_disk_full().await)
    }

    async fn is_disk_full(&self) -> bool {
        let disk = Arc::clone(&self.host.disk);
        let directory = self.config.data_directory.clone();
        let probed = self
            .host
            .workers
            .run("space-probe", move || probe(&*disk, &directory));
        probed
            .await
            .flatten()
            .is_err_and(|error| names_full_disk(&error.to_string()))
    }
}

/// Whether the message contains the text of ENOSPC, of EDQUOT or of their [`io::ErrorKind`]. The raft library passes on only the text
/// of an error.
fn names_full_disk(message: &str) -> bool {
    let message = message.to_lowercase();
    ["no space left", "no storage space", "quota exceeded"]
        .iter()
        .any(|text| message.contains(text))
}

/// False for the errors that room on the disk would certainly not cure.
fn may_come_from_a_write(error: &ServerError) -> bool {
    match error {
        ServerError::Config(_) | ServerError::Listen { .. } => false,
        ServerError::DataDirectory(error) => !error.is_in_use(),
        ServerError::Keys(_) | ServerError::Cluster(_) | ServerError::Raft(_) => true,
    }
}

/// Takes an inode and [`ROOM_BYTES`], and frees them. Unlike `statvfs`, this respects quotas and the blocks that are reserved for root.
fn probe(disk: &dyn Disk, directory: &Path) -> io::Result<()> {
    disk.create_directory(directory)?;
    let path = directory.join(PROBE_NAME);
    let file = disk.open(&path, OpenMode::WriteOrCreate)?;
    // Unlinked first, so that a crash frees the space.
    disk.remove(&path)?;
    // Some file systems cannot allocate space in advance.
    file.write_at(0, &[1])?;
    file.allocate(ROOM_BYTES)?;
    file.set_length(0)
}

#[cfg(test)]
mod tests {
    use bosun_host::WallTime;
    use bosun_host_testing::SimulatedDisk;
    use tokio::time::timeout;

    use super::*;
    use crate::test_network::TestNetwork;

    const ADDRESS: &str = "127.0.0.1:7600";

    fn server_with(capacity: u64, on_full_disk: OnFullDisk) -> (RestartingServer, SimulatedDisk) {
        let (mut host, disk) = bosun_host_testing::host(1, WallTime::UNIX_EPOCH);
        host.network = TestNetwork::default().at(ADDRESS);
        disk.set_capacity(Some(capacity));
        let config = Config::new("/data", ADDRESS.parse().unwrap());
        (RestartingServer::new(config, host, on_full_disk), disk)
    }

    #[tokio::test(start_paused = true)]
    async fn a_start_on_a_full_disk_waits_for_room() {
        // Room for nothing, and for all but the log. Then much room, and less than the probe takes.
        for (full, enough, delay_max) in [(0, 64 << 20, PROBE_INTERVAL), (1 << 20, 20 << 20, WAIT_MAX)] {
            let (mut server, disk) = server_with(full, OnFullDisk::Wait);
            let mut starting = server.start();
            assert!(timeout(WAIT_MAX * 3 / 2, &mut starting).await.is_err());
            disk.set_capacity(Some(enough));
            timeout(delay_max * 2, starting).await.unwrap().unwrap();
            server.stop().await;
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_full_disk_is_recognized_when_it_has_room_again() {
        let (server, _) = server_with(64 << 20, OnFullDisk::Wait);
        let kinds = [io::ErrorKind::StorageFull, io::ErrorKind::QuotaExceeded];
        let of_system = (1..=133).map(io::Error::from_raw_os_error);
        for error in of_system.chain(kinds.map(io::Error::from)) {
            let failure = format!("cannot write a snapshot: {error}");
            if kinds.contains(&error.kind()) {
                assert!(server.must_wait(&failure).await, "{failure}");
            } else {
                assert!(!names_full_disk(&failure), "{failure}");
            }
        }
    }

    #[tokio::test(start_paused = true)]
    async fn other_failures_of_a_start_are_returned() {
        let (temporary, _) = server_with(0, OnFullDisk::Fail);
        let (unreadable, disk) = server_with(64 << 20, OnFullDisk::Wait);
        disk.create_directory(Path::new("/data")).unwrap();
        disk.write_atomically(Path::new("/data/identity"), b"bosun-server 99\n")
            .unwrap();
        let (second, disk) = server_with(0, OnFullDisk::Wait);
        let _first = bosun_host::DataDirectory::claim(&disk, Path::new("/data"))
            .await
            .unwrap();
        for mut server in [temporary, unreadable, second] {
            timeout(WAIT_MAX, server.start()).await.unwrap().unwrap_err();
        }
    }
}
