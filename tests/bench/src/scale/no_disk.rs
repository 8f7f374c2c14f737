//! A machine without a disk: it stores nothing, finds nothing and needs no threads. Nothing listens on it either. With thousands of nodes
//! in a process, their files and threads would be what is measured.

use std::io;
use std::path::Path;
use std::pin::Pin;
use std::sync::Arc;

use bosun_host::{Connection, Disk, DiskFile, DiskLock, Host, Network, OpenMode, Space, Workers};

/// A machine with the real clock and connections to real servers, and nothing else.
pub(super) fn host() -> Host {
    let system = Host::system();
    Host {
        disk: Arc::new(NoDisk),
        workers: Arc::new(Tasks),
        network: Arc::new(Outgoing(system.network)),
        ..system
    }
}

/// The real network without listeners. An agent listens for programs in its pods, but here there are none, and each listener would be
/// another open file.
struct Outgoing(Arc<dyn Network>);

#[tonic::async_trait]
impl Network for Outgoing {
    async fn connect(&self, address: &str) -> io::Result<Connection> {
        self.0.connect(address).await
    }

    async fn connect_identified(&self, address: &str) -> io::Result<Connection> {
        self.0.connect_identified(address).await
    }
}

/// Runs blocking work as tasks. Without a disk, nothing blocks.
struct Tasks;

impl Workers for Tasks {
    fn spawn(&self, _: &str, work: Pin<Box<dyn Future<Output = ()> + Send>>) -> io::Result<()> {
        drop(tokio::spawn(work));
        Ok(())
    }
}

struct NoDisk;

impl Disk for NoDisk {
    fn open(&self, _: &Path, mode: OpenMode) -> io::Result<Box<dyn DiskFile>> {
        match mode {
            OpenMode::Read | OpenMode::Write => Err(io::ErrorKind::NotFound.into()),
            OpenMode::WriteOrCreate | OpenMode::CreateNew => Ok(Box::new(NoFile)),
        }
    }

    fn create_directory(&self, _: &Path) -> io::Result<()> {
        Ok(())
    }

    fn list(&self, _: &Path) -> io::Result<Vec<String>> {
        Ok(Vec::new())
    }

    fn rename(&self, _: &Path, _: &Path) -> io::Result<()> {
        Ok(())
    }

    fn remove(&self, _: &Path) -> io::Result<()> {
        Ok(())
    }

    fn remove_directory(&self, _: &Path) -> io::Result<()> {
        Ok(())
    }

    fn sync_directory(&self, _: &Path) -> io::Result<()> {
        Ok(())
    }

    fn lock(&self, _: &Path) -> io::Result<Box<dyn DiskLock>> {
        Ok(Box::new(NoFile))
    }

    fn space(&self, _: &Path) -> io::Result<Space> {
        Err(io::ErrorKind::Unsupported.into())
    }
}

/// Forgets what is written to it.
struct NoFile;

impl DiskLock for NoFile {}

impl DiskFile for NoFile {
    fn read_at(&self, _: u64, _: &mut [u8]) -> io::Result<usize> {
        Ok(0)
    }

    fn write_at(&self, _: u64, _: &[u8]) -> io::Result<()> {
        Ok(())
    }

    fn sync(&self) -> io::Result<()> {
        Ok(())
    }

    fn length(&self) -> io::Result<u64> {
        Ok(0)
    }

    fn set_length(&self, _: u64) -> io::Result<()> {
        Ok(())
    }

    fn allocate(&self, _: u64) -> io::Result<()> {
        Ok(())
    }
}
