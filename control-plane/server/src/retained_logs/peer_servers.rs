//! Copies retained logs to the other servers, and asks them for theirs. Servers that do not answer are skipped, and
//! nothing is sent twice.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use bosun_host::{Host, Network, Traffic};
use bosun_proto::api::tails_client::TailsClient;
use bosun_proto::api::{FindTailsRequest, FindTailsResponse, KeepTailsRequest, Tail as RetainedLog};
use bosun_raft::server_channel;
use futures::future::join_all;
use parking_lot::Mutex;
use tokio::sync::Semaphore;
use tonic::transport::Channel;

use crate::replica::Replica;

/// How long another server may take to store logs, while no bytes move.
const KEEP_TIMEOUT: Duration = Duration::from_secs(5);
/// How long another server may take to find logs, while no bytes move.
const FIND_TIMEOUT: Duration = Duration::from_secs(3);
/// Messages on their way to the other servers. Beyond this, logs stay on this server only.
const UNDER_WAY_MAX: usize = 64;
/// The largest answer, far above what servers send.
const ANSWER_BYTES_MAX: usize = 64 << 20;

/// The connection with another server, and the bytes that have moved on it.
pub(crate) type PeerChannel = (Channel, Traffic);

/// The other servers that vote. Cheap to clone.
#[derive(Clone)]
pub(crate) struct PeerServers {
    replica: Replica,
    network: Arc<dyn Network>,
    /// The address of this server.
    address: String,
    channels: Arc<Mutex<BTreeMap<String, PeerChannel>>>,
    under_way: Arc<Semaphore>,
}

impl PeerServers {
    /// `address` is the one by which the others reach this server.
    pub(crate) fn new(replica: Replica, host: &Host, address: String) -> Self {
        Self {
            replica,
            network: Arc::clone(&host.network),
            address,
            channels: Arc::default(),
            under_way: Arc::new(Semaphore::new(UNDER_WAY_MAX)),
        }
    }

    /// Connections with the other servers that vote. They are dialled when they are used.
    pub(crate) fn channels(&self) -> Vec<PeerChannel> {
        let (_, mut addresses) = self.replica.raft().voter_addresses();
        addresses.retain(|address| *address != self.address);
        let mut channels = self.channels.lock();
        channels.retain(|address, _| addresses.contains(address));
        for address in addresses {
            let traffic = Traffic::default();
            if !channels.contains_key(&address)
                && let Ok(channel) = server_channel::open(&traffic.count(&self.network), &address)
            {
                channels.insert(address, (channel, traffic));
            }
        }
        channels.values().cloned().collect()
    }

    fn clients(&self) -> impl Iterator<Item = (TailsClient<Channel>, Traffic)> {
        let channels = self.channels().into_iter();
        channels.map(|(channel, traffic)| {
            (
                TailsClient::new(channel).max_decoding_message_size(ANSWER_BYTES_MAX),
                traffic,
            )
        })
    }

    /// Sends the output of runs to the other servers, which store it as well.
    pub(super) fn replicate(&self, retained_logs: &[RetainedLog]) {
        for (mut client, traffic) in self.clients() {
            let Ok(permit) = Arc::clone(&self.under_way).try_acquire_owned() else {
                tracing::debug!("the other servers are too slow; only this server has some retained logs");
                return;
            };
            let request = KeepTailsRequest {
                tails: retained_logs.to_vec(),
                local: true,
            };
            bosun_host::spawn(async move {
                match traffic.timeout(KEEP_TIMEOUT, client.keep(request)).await {
                    Ok(Ok(_)) => {}
                    Ok(Err(status)) => {
                        tracing::debug!(%status, "another server does not accept retained logs");
                    }
                    Err(_) => tracing::debug!("another server takes too long to accept retained logs"),
                }
                drop(permit);
            });
        }
    }

    /// Asks the other servers for matching runs.
    pub(super) async fn find(&self, request: &FindTailsRequest) -> Vec<FindTailsResponse> {
        let request = FindTailsRequest {
            local: true,
            ..request.clone()
        };
        let questions = self.clients().map(|(mut client, traffic)| {
            let request = request.clone();
            async move { traffic.timeout(FIND_TIMEOUT, client.find(request)).await }
        });
        let answers = join_all(questions).await.into_iter();
        answers
            .filter_map(|answer| Some(answer.ok()?.ok()?.into_inner()))
            .collect()
    }
}
