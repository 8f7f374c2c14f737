//! A server comes back to a state that has grown by hundreds of megabytes: how long it takes until it is in step, and what
//! that costs those who write meanwhile.

use std::sync::Arc;
use std::time::{Duration, Instant};

use anyhow::Context;
use bosun_client::Client;
use bosun_proto::core_v1::{Container, Pod, PodSpec};
use bosun_proto::meta_v1::ObjectMeta;
use bosun_proto::{Object, Shared};
use tokio::task::JoinSet;

use crate::failover::event;
use crate::footprint::megabytes;
use crate::servers::Servers;
use crate::statistics::Sorted;

/// One object's share of the state.
const OBJECT_BYTES: usize = 1_000_000;
/// Clients that make the state at once.
const MAKERS: usize = 4;
/// The pause between two of the small writes.
const PAUSE: Duration = Duration::from_millis(2);
/// How long the server may take.
const CATCH_UP_MAX: Duration = Duration::from_mins(5);

/// Kills a follower, makes a state of so many megabytes, starts the follower again, and writes until it is in step.
pub(crate) async fn measure(megabytes_of_state: usize) -> anyhow::Result<()> {
    let mut servers = Servers::start().await?;
    let client = servers.client()?;
    let leader = servers.leader().await?;
    let away = (leader + 1) % 3;
    servers.kill_server(away)?;
    fill(&client, megabytes_of_state * 1_000_000 / OBJECT_BYTES).await?;
    let alone = write_until(&client, "before", async {
        tokio::time::sleep(Duration::from_secs(2)).await;
    })
    .await?;
    println!("small writes while it is away: {alone}");
    let term = client.server_state().await?.term;
    let start = Instant::now();
    servers.start_server(away)?;
    let in_step = async { while servers.whole().await.is_err() && start.elapsed() < CATCH_UP_MAX {} };
    let meanwhile = write_until(&client, "meanwhile", in_step).await?;
    servers.whole().await?;
    println!(
        "a state of {megabytes_of_state} MB, from the start of the server until it is in step: {:.2?}",
        start.elapsed()
    );
    println!("small writes meanwhile: {meanwhile}");
    let elections = client.server_state().await?.term - term;
    println!("elections meanwhile: {elections}");
    for (server, resident) in servers.resident_bytes()?.into_iter().enumerate() {
        println!(
            "  resident memory of server {}: {:.1} MB",
            server + 1,
            megabytes(resident)
        );
    }
    Ok(())
}

/// Creates so many large objects that nobody acts on.
async fn fill(client: &Client, count: usize) -> anyhow::Result<()> {
    let text: Arc<str> = "x".repeat(OBJECT_BYTES).into();
    let mut makers = JoinSet::new();
    for maker in 0..MAKERS {
        let (client, text) = (client.clone(), Arc::clone(&text));
        makers.spawn(async move {
            for number in (maker..count).step_by(MAKERS) {
                client.create(&large(number, &text), false).await?;
            }
            anyhow::Ok(())
        });
    }
    while let Some(made) = makers.join_next().await {
        made?.context("a large object")?;
    }
    Ok(())
}

fn large(number: usize, text: &str) -> Object {
    let container = Container {
        name: "main".into(),
        image: "none".into(),
        command: vec![text.into()],
        ..Container::default()
    };
    Pod {
        metadata: Some(ObjectMeta {
            name: format!("large-{number}"),
            namespace: "default".into(),
            ..ObjectMeta::default()
        }),
        spec: Some(Shared::from(PodSpec {
            scheduler_name: "nobody".into(),
            containers: vec![container].into(),
            ..PodSpec::default()
        })),
        ..Pod::default()
    }
    .into()
}

/// How long each small write takes, one after the other, until `end` has come.
async fn write_until(client: &Client, name: &str, end: impl Future<Output = ()>) -> anyhow::Result<Sorted> {
    let mut end = std::pin::pin!(end);
    let mut times = Vec::new();
    loop {
        let start = Instant::now();
        let small = event(&format!("{name}-{}", times.len()), "");
        let mut write = std::pin::pin!(client.create(&small, false));
        let over = tokio::select! {
            () = &mut end => true,
            written = &mut write => {
                written?;
                times.push(start.elapsed());
                false
            }
        };
        if over {
            write.await?;
            times.push(start.elapsed());
            return Ok(Sorted::new(times));
        }
        tokio::time::sleep(PAUSE).await;
    }
}
