//! How soon all nodes send to a new backend, in clusters with many Services or many nodes.

use std::net::TcpStream;
use std::sync::mpsc;
use std::thread::sleep;
use std::time::{Duration, Instant};

use anyhow::{Result, ensure};
use bosun_machines::Lab;
use bosun_proto::Resource;
use bosun_proto::node::node_agents_client::NodeAgentsClient;
use bosun_proto::node::session_event::Event;
use bosun_proto::node::{JoinRequest, JoinResponse, LastingSessionRequest, SessionEvent, SessionOrigin};
use serde_json::json;
use tokio::task::JoinSet;
use tonic::Streaming;
use tonic::transport::Channel;

use super::{add_service, front, request};
use crate::statistics::Sorted;

const TRIALS: usize = 30;

/// A ready pod gets the label of a Service. From the write on, that takes the same way as a pod that gets ready.
pub(super) fn measure(lab: &Lab, services: usize, sessions: usize) -> Result<()> {
    let spec = "{selector: {chosen: 'true'}, ports: [{port: 80, targetPort: http}]}";
    lab.apply(
        "default",
        &format!("{{apiVersion: v1, kind: Service, metadata: {{name: chosen}}, spec: {spec}}}"),
    );
    let pod = format!(
        "/api/v1/namespaces/default/pods/{}",
        lab.field("pods", ".items[0].metadata.name")
    );
    let address = front(lab, "chosen");
    let backends: Vec<_> = (1..=10).map(|number| format!("198.51.100.{number}")).collect();
    (0..services).try_for_each(|number| add_service(lab, &format!("other-{number}"), &backends, 80))?;
    let heard = open_sessions(lab, sessions)?;
    let change = |is_chosen: bool| {
        sleep(Duration::from_millis(150));
        heard.try_iter().count();
        let start = Instant::now();
        request(
            lab,
            "PATCH",
            &pod,
            &json!({"metadata": {"labels": {"chosen": is_chosen.to_string()}}}),
        )?;
        (0..sessions).try_for_each(|_| heard.recv_timeout(Duration::from_mins(1)))?;
        for node in &lab.nodes {
            while node.within(|| TcpStream::connect(&address).is_ok()) != is_chosen {
                ensure!(
                    start.elapsed() < Duration::from_mins(1),
                    "a node does not follow the change"
                );
                sleep(Duration::from_millis(1));
            }
        }
        Ok(start.elapsed())
    };
    change(true)?;
    let times = (0..TRIALS)
        .map(|_| change(false).and_then(|_| change(true)))
        .collect::<Result<_>>()?;
    println!(
        "a new backend beside {services} Services, until three nodes send to it and {sessions} more have heard of it: {}",
        Sorted::new(times)
    );
    Ok(())
}

/// Joins nodes that only listen. The channel has a message for each change of the network that one of them hears.
fn open_sessions(lab: &Lab, count: usize) -> Result<mpsc::Receiver<()>> {
    let (sender, heard) = mpsc::channel();
    let listen = async move {
        let mut sessions = JoinSet::new();
        for number in 0..count {
            let (mut events, sender) = (open_session(format!("listener-{number}")).await?, sender.clone());
            sessions.spawn(async move {
                while let Ok(Some(event)) = events.message().await {
                    if matches!(event.event, Some(Event::Network(_))) && sender.send(()).is_err() {
                        return;
                    }
                }
            });
        }
        anyhow::Ok(sessions.join_all().await)
    };
    lab.hub.within(|| {
        std::thread::spawn(|| {
            let listened = tokio::runtime::Builder::new_current_thread()
                .enable_all()
                .build()?
                .block_on(listen);
            listened.inspect_err(|error| println!("a node cannot join: {error:#}"))
        })
    });
    (0..count).try_for_each(|_| heard.recv())?;
    Ok(heard)
}

async fn open_session(node_name: String) -> Result<Streaming<SessionEvent>> {
    let mut client = NodeAgentsClient::new(Channel::from_static("http://127.0.0.1:7600").connect().await?);
    let mut join = JoinRequest::default();
    join.node
        .get_or_insert_default()
        .metadata_mut()
        .name
        .clone_from(&node_name);
    let JoinResponse {
        session_id,
        lease_ms,
        term,
        ..
    } = client.join(join).await?.into_inner();
    let origin = Some(SessionOrigin {
        boot_id: String::new(),
        lease_ms,
        term,
    });
    let request = LastingSessionRequest {
        node_name,
        session_id,
        origin,
        knows_network: true,
    };
    Ok(client.lasting_session(request).await?.into_inner())
}
