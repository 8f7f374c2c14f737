//! Asks servers whether paused pods were replaced, while the agent gets no session. A paused pod keeps its locks and connections, so it
//! should not outlast its replacement. Any server may answer, with or without a leader: killing a paused pod is always safe.

use std::collections::BTreeMap;
use std::time::Duration;

use bosun_proto::node::LeaderContactRequest;
use bosun_proto::node::node_agents_client::NodeAgentsClient;
use futures::stream::{FuturesUnordered, StreamExt};
use tokio::sync::{mpsc, watch};
use tokio::time::{sleep, timeout};
use tonic::transport::Channel;

use crate::session::ServerMessage;

/// The time between two rounds of questions, and how long a server may take to answer.
const INTERVAL: Duration = Duration::from_secs(2);

/// The paused pods of the main loop, and the way back to it.
pub(crate) struct PausedPods {
    node_name: String,
    pods: watch::Receiver<BTreeMap<String, u64>>,
    inbox: mpsc::Sender<ServerMessage>,
}

impl PausedPods {
    pub(crate) fn new(
        node_name: &str,
        pods: watch::Receiver<BTreeMap<String, u64>>,
        inbox: mpsc::Sender<ServerMessage>,
    ) -> Self {
        Self {
            node_name: node_name.to_owned(),
            pods,
            inbox,
        }
    }

    /// Waits until the next round is due.
    pub(crate) async fn due(&mut self) {
        // An error means that the agent is stopping.
        drop(self.pods.wait_for(|pods| !pods.is_empty()).await);
        sleep(INTERVAL).await;
    }

    /// Asks these servers, and passes their answers on.
    pub(crate) async fn ask(&self, clients: Vec<NodeAgentsClient<Channel>>) {
        let request = LeaderContactRequest {
            node_name: self.node_name.clone(),
            paused_pods: self.pods.borrow().clone(),
            ..LeaderContactRequest::default()
        };
        let ask = |mut client: NodeAgentsClient<Channel>| {
            let request = request.clone();
            async move { timeout(INTERVAL, client.leader_contact(request)).await }
        };
        let mut answers: FuturesUnordered<_> = clients.into_iter().map(ask).collect();
        while let Some(answer) = answers.next().await {
            if let Ok(Ok(answer)) = answer {
                let replaced = ServerMessage::Replaced(answer.into_inner().replaced_uids);
                drop(self.inbox.send(replaced).await);
            }
        }
    }
}
