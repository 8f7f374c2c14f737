//! What containers use of the machine, on a connection of its own: both sides.

use std::time::Duration;

use bosun_host::Taken;
use bosun_proto::supervisor::{ContainerUsage, DiskUsage, Usages};
use tokio::time::timeout;

use super::message_stream::MessageStream;
use super::messages::{decode_id, encode_id};
use crate::container::ContainerId;
use crate::linux::usage::Usage;

/// How long an answer may take. Without one, this measurement is skipped.
const ANSWER_MAX: Duration = Duration::from_secs(5);
/// The same for the disk usage of a container, for which Docker reads its whole writable layer.
const DISK_ANSWER_MAX: Duration = Duration::from_secs(30);

/// The supervisor's side.
pub(super) async fn serve(mut stream: MessageStream, usages: Option<Vec<(ContainerId, Usage)>>) {
    // Without an answer, the end of the connection tells the agent.
    let Some(usages) = usages else { return };
    let containers = usages.into_iter().map(|(container, usage)| ContainerUsage {
        id: Some(encode_id(&container)),
        memory_bytes: usage.memory_bytes,
        cpu: u64::try_from(usage.cpu.as_nanos()).unwrap_or(u64::MAX),
        threads: usage.threads,
    });
    stream.put(&Usages {
        containers: containers.collect(),
    });
    drop(stream.flush().await);
}

/// The agent's side.
pub(super) async fn read(mut stream: MessageStream) -> Option<Vec<(ContainerId, Usage)>> {
    let Ok(Ok(Some(usages))) = timeout(ANSWER_MAX, stream.get::<Usages>()).await else {
        tracing::debug!("the supervisor did not report the usage of containers");
        return None;
    };
    let usage = |received: ContainerUsage| {
        let usage = Usage {
            memory_bytes: received.memory_bytes,
            cpu: Duration::from_nanos(received.cpu),
            threads: received.threads,
        };
        (decode_id(received.id), usage)
    };
    Some(usages.containers.into_iter().map(usage).collect())
}

/// The supervisor's side, for the disk usage of one container.
pub(super) async fn serve_disk(mut stream: MessageStream, taken: Option<Taken>) {
    if let Some(Taken { bytes, inodes }) = taken {
        stream.put(&DiskUsage { bytes, inodes });
        drop(stream.flush().await);
    }
}

/// The agent's side, for the disk usage of one container.
pub(super) async fn read_disk(mut stream: MessageStream) -> Option<Taken> {
    let DiskUsage { bytes, inodes } = timeout(DISK_ANSWER_MAX, stream.get::<DiskUsage>())
        .await
        .ok()?
        .ok()??;
    Some(Taken { bytes, inodes })
}
