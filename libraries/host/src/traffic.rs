//! Counts the bytes of connections, to tell a slow transfer from one that stands still.

use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use async_trait::async_trait;
use tokio::time::error::Elapsed;
use tokio::time::timeout;

use crate::{Connection, Network};

/// A transfer that moves fewer bytes a second stands still. Pings and heartbeats are far fewer.
const BYTES_PER_SECOND_MIN: u32 = 8 << 10;
/// How many written bytes may still be in the kernel and in the queues of the network.
const BUFFERED_BYTES_MAX: u32 = 256 << 10;
/// The rate at which those bytes are expected to arrive at least: a quarter of 1 Mbit/s.
const BUFFERED_BYTES_PER_SECOND: u32 = 32 << 10;

/// The bytes that some connections have sent and received. Clones share the counts.
#[derive(Clone, Debug, Default)]
pub struct Traffic(Arc<Counts>);

#[derive(Debug, Default)]
struct Counts {
    sent: AtomicU64,
    received: AtomicU64,
}

impl Traffic {
    /// The same network, but the connections that it opens are counted here.
    pub fn count(&self, network: &Arc<dyn Network>) -> Arc<dyn Network> {
        Arc::new(CountedNetwork(Arc::clone(network), self.clone()))
    }

    /// How many bytes were received.
    pub fn received(&self) -> u64 {
        self.0.received.load(Ordering::Relaxed)
    }

    /// Like [`tokio::time::timeout`], but the time begins again as long as bytes move.
    ///
    /// # Errors
    /// When `call` has not ended, and hardly any bytes have moved for `limit`.
    pub async fn timeout<T>(&self, limit: Duration, call: impl Future<Output = T>) -> Result<T, Elapsed> {
        let (mut call, mut wait) = (std::pin::pin!(call), limit);
        loop {
            let (sent, received) = (self.sent(), self.received());
            let elapsed = match timeout(wait, &mut call).await {
                Ok(result) => return Ok(result),
                Err(elapsed) => elapsed,
            };
            let (sent, received) = (self.sent() - sent, self.received() - received);
            if time_for(sent + received, BYTES_PER_SECOND_MIN) <= limit {
                return Err(elapsed);
            }
            wait = limit + time_for(sent.min(BUFFERED_BYTES_MAX.into()), BUFFERED_BYTES_PER_SECOND);
        }
    }

    fn sent(&self) -> u64 {
        self.0.sent.load(Ordering::Relaxed)
    }

    pub(crate) fn add_sent(&self, bytes: usize) {
        self.0.sent.fetch_add(bytes as u64, Ordering::Relaxed);
    }

    pub(crate) fn add_received(&self, bytes: usize) {
        self.0.received.fetch_add(bytes as u64, Ordering::Relaxed);
    }
}

fn time_for(bytes: u64, bytes_per_second: u32) -> Duration {
    Duration::from_secs(bytes) / bytes_per_second
}

struct CountedNetwork(Arc<dyn Network>, Traffic);

#[async_trait]
impl Network for CountedNetwork {
    async fn connect(&self, address: &str) -> io::Result<Connection> {
        Ok(self.0.connect(address).await?.counted_by(self.1.clone()))
    }
}

#[cfg(test)]
mod tests {
    use tokio::io::{AsyncReadExt, AsyncWriteExt};
    use tokio::time::{Instant, sleep};

    use super::*;
    use crate::Peer;

    /// Sends a megabyte through a buffer of 128 KiB to a peer that reads so many bytes ten times a second, and answers after the last
    /// one. Returns whether the answer was waited for, and after how many seconds the wait has ended.
    async fn upload(bytes_per_read: usize, reads: usize) -> (bool, u64) {
        let (near, mut far) = tokio::io::duplex(128 << 10);
        let (traffic, begun) = (Traffic::default(), Instant::now());
        let peer = Peer::unknown(([127, 0, 0, 1], 1).into());
        let mut connection = Connection::new(near, peer).counted_by(traffic.clone());
        tokio::spawn(async move {
            for _ in 0..reads {
                sleep(Duration::from_millis(100)).await;
                far.read_exact(&mut vec![0; bytes_per_read]).await.unwrap();
            }
            if bytes_per_read * reads == 1_000_000 {
                far.write_u8(1).await.unwrap();
            }
            std::future::pending::<()>().await;
        });
        let call = async {
            connection.write_all(&vec![0; 1_000_000]).await.unwrap();
            connection.read_u8().await.unwrap()
        };
        let answer = traffic.timeout(Duration::from_secs(2), call).await;
        (answer.is_ok(), begun.elapsed().as_secs())
    }

    #[tokio::test(start_paused = true)]
    async fn a_slow_transfer_is_waited_for_and_one_that_stands_still_is_not() {
        assert_eq!(upload(12_500, 80).await, (true, 8));
        assert_eq!(upload(4_000, 250).await, (true, 25));
        assert_eq!(upload(12_500, 0).await, (false, 8));
        assert_eq!(upload(10, 1_000).await, (false, 8));
    }
}
