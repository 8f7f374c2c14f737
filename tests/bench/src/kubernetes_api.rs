//! The Kubernetes API as its clients meet it, over HTTP/1.1: reads, tables, watches and what an idle watch costs.

use std::time::{Duration, Instant};

use anyhow::{Context, ensure};
use bytes::Bytes;
use clap::Args;
use http_body_util::{BodyExt, Full};
use hyper::body::Incoming;
use hyper::client::conn::http1::{SendRequest, handshake};
use hyper::{Request, StatusCode};
use hyper_util::rt::TokioIo;
use tokio::net::TcpStream;
use tokio::task::JoinSet;

use crate::cluster::Cluster;
use crate::statistics::Sorted;

const MAPS: &str = "/api/v1/namespaces/default/configmaps";
const PODS: &str = "/api/v1/namespaces/default/pods";
const TABLE: &str = "application/json;as=Table;v=v1;g=meta.k8s.io";
const JOB: &str = "/apis/batch/v1/namespaces/default/jobs/applied?fieldManager=bench";
/// The only patches here are those of `kubectl apply --server-side`.
const APPLY: &str = "application/apply-patch+yaml";
/// How often a Job is applied.
const APPLIES: usize = 500;
/// Pods in a list, or in a page of one.
const LISTED: usize = 500;
/// Clients that make many objects at once.
const WRITERS: usize = 32;
/// No change takes so long to arrive.
const ARRIVAL_MAX: Duration = Duration::from_secs(30);

/// How much is asked.
#[derive(Clone, Debug, Args)]
pub(crate) struct Settings {
    /// How many objects are read one after another.
    #[arg(long, default_value_t = 5_000)]
    gets: usize,
    /// How many watches are open at once.
    #[arg(long, default_value_t = 1_000)]
    watches: usize,
    /// How many changes a second all of them see.
    #[arg(long, default_value_t = 100)]
    changes: u32,
    /// For how many seconds.
    #[arg(long, default_value_t = 5)]
    seconds: u32,
    /// How many pods are listed page by page in the end.
    #[arg(long, default_value_t = 100_000)]
    listed: usize,
}

/// One connection, which is kept.
struct Connection(SendRequest<Full<Bytes>>);

impl Connection {
    async fn open(address: &str) -> anyhow::Result<Self> {
        let stream = TcpStream::connect(address).await?;
        stream.set_nodelay(true)?;
        let (sender, connection) = handshake(TokioIo::new(stream)).await?;
        tokio::spawn(connection);
        Ok(Self(sender))
    }

    async fn ask(
        &mut self,
        method: &str,
        path: &str,
        accept: &str,
        content: String,
    ) -> anyhow::Result<Incoming> {
        let kind = if method == "PATCH" {
            APPLY
        } else {
            "application/json"
        };
        let request = Request::builder()
            .method(method)
            .uri(path)
            .header("host", "localhost")
            .header("accept", accept)
            .header("content-type", kind)
            .body(Full::new(Bytes::from(content)))?;
        self.0.ready().await?;
        let response = self.0.send_request(request).await?;
        let good = matches!(response.status(), StatusCode::OK | StatusCode::CREATED);
        ensure!(good, "{method} {path}: {}", response.status());
        Ok(response.into_body())
    }

    async fn whole(
        &mut self,
        method: &str,
        path: &str,
        accept: &str,
        content: String,
    ) -> anyhow::Result<Bytes> {
        Ok(self
            .ask(method, path, accept, content)
            .await?
            .collect()
            .await?
            .to_bytes())
    }
}

/// Prints what reading, listing and watching take.
pub(crate) async fn measure(settings: &Settings) -> anyhow::Result<()> {
    let cluster = Cluster::start().await?;
    let mut client = Connection::open(cluster.address()).await?;
    reads(&mut client, settings.gets).await?;
    applies(&mut client).await?;
    idle_watches(&cluster, settings.watches).await?;
    deliveries(&cluster, &mut client, settings).await?;
    pages(&cluster, &mut client, settings.listed).await
}

async fn reads(client: &mut Connection, gets: usize) -> anyhow::Result<()> {
    let map = r#"{"metadata":{"name":"read"},"data":{"a":"1"}}"#;
    client.whole("POST", MAPS, "*/*", map.into()).await?;
    let path = format!("{MAPS}/read");
    let mut times = Vec::with_capacity(gets);
    for _ in 0..gets {
        let start = Instant::now();
        client.whole("GET", &path, "*/*", String::new()).await?;
        times.push(start.elapsed());
    }
    println!("get of one object: {}", Sorted::new(times));
    for number in 0..LISTED {
        client.whole("POST", PODS, "*/*", idle_pod(number)).await?;
    }
    let mut times = Vec::new();
    let mut bytes = 0;
    for _ in 0..200 {
        let start = Instant::now();
        bytes = client.whole("GET", PODS, TABLE, String::new()).await?.len();
        times.push(start.elapsed());
    }
    println!(
        "list of 500 pods as a table, {} KB: {}",
        bytes / 1_000,
        Sorted::new(times)
    );
    Ok(())
}

/// Applies a Job again and again, each time with something changed in it.
async fn applies(client: &mut Connection) -> anyhow::Result<()> {
    let mut times = Vec::with_capacity(APPLIES);
    for number in 0..APPLIES {
        let job = format!(
            r#"{{"apiVersion":"batch/v1","kind":"Job","metadata":{{"name":"applied","labels":{{"number":"{number}"}}}},"spec":{{"suspend":true,"template":{{"spec":{{"restartPolicy":"Never","containers":[{{"name":"c","image":"i","command":["true"]}}]}}}}}}}}"#
        );
        let start = Instant::now();
        client.whole("PATCH", JOB, "*/*", job).await?;
        times.push(start.elapsed());
    }
    println!("apply of a changed Job, stored on disk: {}", Sorted::new(times));
    Ok(())
}

/// Pods of a scheduler that does not exist, so that nothing becomes of them.
fn idle_pod(number: usize) -> String {
    format!(
        r#"{{"metadata":{{"name":"pod-{number}"}},"spec":{{"schedulerName":"nobody","containers":[{{"name":"c","image":"i","command":["true"]}}]}}}}"#
    )
}

/// Lists many pods in pages of 500, and looks at the server's memory after each.
async fn pages(cluster: &Cluster, client: &mut Connection, pods: usize) -> anyhow::Result<()> {
    let mut writers = JoinSet::new();
    for writer in 0..WRITERS {
        let mut client = Connection::open(cluster.address()).await?;
        writers.spawn(async move {
            // The first 500 are there already.
            for number in (LISTED..pods).skip(writer).step_by(WRITERS) {
                client.whole("POST", PODS, "*/*", idle_pod(number)).await?;
            }
            anyhow::Ok(())
        });
    }
    while let Some(written) = writers.join_next().await {
        written??;
    }
    let before = cluster.resident_bytes()?.0;
    let (mut most, mut times, mut token) = (before, Vec::new(), String::new());
    loop {
        let start = Instant::now();
        let path = format!("{PODS}?limit={LISTED}&continue={token}");
        let page = client.whole("GET", &path, "*/*", String::new()).await?;
        times.push(start.elapsed());
        most = most.max(cluster.resident_bytes()?.0);
        let page = std::str::from_utf8(&page)?;
        let next = page.split_once(r#""continue":""#);
        match next.and_then(|(_, after)| after.split_once('"')) {
            Some((next, _)) => next.clone_into(&mut token),
            None => break,
        }
    }
    println!(
        "{pods} pods in {} pages: at most {} KB more of the server, {}",
        times.len(),
        (most - before) / 1_000,
        Sorted::new(times)
    );
    Ok(())
}

async fn idle_watches(cluster: &Cluster, watches: usize) -> anyhow::Result<()> {
    let before = cluster.resident_bytes()?.0;
    let mut open = Vec::with_capacity(watches);
    for _ in 0..watches {
        let mut client = Connection::open(cluster.address()).await?;
        let path = format!("{MAPS}?watch=true&resourceVersion=1&labelSelector=none");
        let body = client.ask("GET", &path, "*/*", String::new()).await?;
        open.push((client, body));
    }
    let grown = cluster.resident_bytes()?.0.saturating_sub(before);
    println!(
        "{watches} idle watches: {} KB of the server for each",
        grown / 1_000 / watches as u64
    );
    Ok(())
}

/// Each change carries the time at which it was asked for; each watch says how old it was on arrival.
async fn deliveries(cluster: &Cluster, client: &mut Connection, settings: &Settings) -> anyhow::Result<()> {
    client
        .whole("POST", MAPS, "*/*", r#"{"metadata":{"name":"seen"}}"#.into())
        .await?;
    let total = settings.changes * settings.seconds;
    let zero = Instant::now();
    let mut watches = JoinSet::new();
    for _ in 0..settings.watches {
        let mut client = Connection::open(cluster.address()).await?;
        let path = format!("{MAPS}?watch=true&fieldSelector=metadata.name%3Dseen");
        let body = client.ask("GET", &path, "*/*", String::new()).await?;
        watches.spawn(async move {
            let seen = ages(body, total, zero).await;
            drop(client);
            seen
        });
    }
    let mut pace = tokio::time::interval(Duration::from_secs(1) / settings.changes);
    let path = format!("{MAPS}/seen");
    for number in 1..=total {
        pace.tick().await;
        let map = format!(
            r##"{{"metadata":{{"name":"seen"}},"data":{{"asked":"<{}>","number":"#{number}#"}}}}"##,
            zero.elapsed().as_micros()
        );
        client.whole("PUT", &path, "*/*", map).await?;
    }
    let mut times = Vec::new();
    while let Some(seen) = watches.join_next().await {
        times.extend(seen??);
    }
    let sorted = Sorted::new(times);
    println!(
        "{} watches, {} changes/s each: p99 {:.2?}, {sorted}",
        settings.watches,
        settings.changes,
        sorted.percentile(99)
    );
    Ok(())
}

/// How long the changes took to arrive, until the last one has.
async fn ages(mut body: Incoming, total: u32, zero: Instant) -> anyhow::Result<Vec<Duration>> {
    let mut ages = Vec::new();
    let last = format!("#{total}#");
    let mut rest = String::new();
    loop {
        let frame = tokio::time::timeout(ARRIVAL_MAX, body.frame()).await?;
        let data = frame.context("the watch has ended")??;
        let now = zero.elapsed();
        rest.push_str(std::str::from_utf8(data.data_ref().context("trailers")?)?);
        while let Some(end) = rest.find('\n') {
            let line: String = rest.drain(..=end).collect();
            let asked = line.split_once('<').and_then(|(_, after)| after.split_once('>'));
            if let Some((asked, _)) = asked {
                ages.push(now.saturating_sub(Duration::from_micros(asked.parse()?)));
            }
            if line.contains(&last) {
                return Ok(ages);
            }
        }
    }
}
