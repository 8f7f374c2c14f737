//! A leader that stops while something outside of the cluster does not answer.

use bosun_proto::api;
use bosun_proto::api::objects_client::ObjectsClient;
use bosun_raft::server_channel;
use bytes::Bytes;
use tokio::time::Instant;

use super::*;
use crate::traces::{CollectorError, TraceCollector, TraceSampler, TraceSettings};

/// A collector that takes requests and never answers.
#[derive(Debug)]
struct SilentCollector;

impl TraceCollector for SilentCollector {
    fn post(&self, _body: Bytes) -> BoxFuture<'_, Result<Bytes, CollectorError>> {
        std::future::pending().boxed()
    }
}

/// For 5 s, it answered nobody and kept the others from leading.
#[tokio::test(start_paused = true)]
async fn a_leader_does_not_keep_the_lead_while_it_sends_its_last_traces() {
    let mut world = World::new();
    let traces = TraceSettings {
        collector: Arc::new(SilentCollector),
        resource: Vec::new(),
        sampler: TraceSampler {
            follows_clients: true,
            share: 1.0,
        },
    };
    let starts = ["a", "b", "c"].map(|name| {
        let config = Config {
            traces: Some(traces.clone()),
            ..World::config(name, "a b c")
        };
        world.begin_with(name, config)
    });
    world.form(starts).await;
    world.write().await;
    let leader = world.leader().unwrap();
    let network = world.network.at("10.0.0.99:1");
    let channel = server_channel::open(&network, &address(&leader)).unwrap();
    let request = api::ListRequest {
        kind: api::Kind::from(Kind::Namespace).into(),
        ..api::ListRequest::default()
    };
    ObjectsClient::new(channel).list(request).await.unwrap();

    let begun = Instant::now();
    let stopping = tokio::spawn(world.running.remove(&leader).unwrap().stop());
    world
        .until("another leader", |world| world.leader().is_some())
        .await;
    assert!(begun.elapsed() < Duration::from_secs(3), "{:?}", begun.elapsed());
    stopping.await.unwrap();
    assert!(
        begun.elapsed() > Duration::from_secs(3),
        "there was a trace to send"
    );
}
