//! Custom resources in Bosun and in kube-apiserver: the same requests from the same client.

use std::time::Instant;

use anyhow::ensure;
use clap::{Args, value_parser};
use serde::Deserialize;
use serde::de::IgnoredAny;
use serde_json::{Map, Value, json};
use tokio::task::JoinSet;

use super::api::Api;
use super::programs::Programs;
use super::{announce, bosun, idle_memory, kubernetes};
use crate::process::program;
use crate::scale::until_interrupted;
use crate::servers::awaited;

const DEFINITIONS: &str = "/apis/apiextensions.k8s.io/v1/customresourcedefinitions";
/// A schema has this many parts with this many fields each, which makes 500 kB. As in real schemas, most of that is descriptions.
const PARTS: usize = 50;
const FIELDS: usize = 30;
/// How many requests create objects at a time.
const WRITERS: usize = 16;

/// The size of the load.
#[derive(Args, Clone, Copy)]
pub(crate) struct Settings {
    /// How many definitions of 500 kB.
    #[arg(long, default_value_t = 200, value_parser = value_parser!(u32).range(1..))]
    definitions: u32,
    /// How many objects, spread evenly over the definitions.
    #[arg(long, default_value_t = 100_000)]
    objects: u32,
}

#[derive(Deserialize)]
struct List {
    items: Vec<IgnoredAny>,
}

/// Prints the figures of both systems. Ends all processes that it has started, also when it is interrupted.
pub(crate) async fn measure(settings: Settings) -> anyhow::Result<()> {
    tokio::select! {
        biased;
        interrupted = until_interrupted() => interrupted,
        done = measure_both(settings) => done,
    }
}

async fn measure_both(settings: Settings) -> anyhow::Result<()> {
    println!("Bosun");
    Programs::scope(async |programs| {
        let api = Api::plain(&bosun::start_server(programs, &program()?)?)?;
        awaited("the server did not answer", async || {
            api.get("/api/v1/namespaces/default").await
        })
        .await?;
        load(programs, &api, settings).await
    })
    .await?;
    if announce("Kubernetes", &["kube-apiserver", "etcd"], kubernetes::PACKAGES)? {
        Programs::scope(async |programs| {
            let (api, ..) = kubernetes::start_api(programs).await?;
            load(programs, &api, settings).await
        })
        .await?;
    }
    Ok(())
}

async fn load(programs: &Programs, api: &Api, settings: Settings) -> anyhow::Result<()> {
    let Settings { definitions, objects } = settings;
    let schema = schema();
    let start = Instant::now();
    for kind in 0..definitions {
        api.post_text(DEFINITIONS, definition(kind, &schema)).await?;
    }
    for kind in 0..definitions {
        awaited("a kind is not served", async || api.get(&collection(kind)).await).await?;
    }
    println!(
        "  {definitions} definitions of {} bytes, until all are served: {:.2?}",
        definition(0, &schema).len(),
        start.elapsed()
    );
    // The pause also ends the first seconds of a definition, in which kube-apiserver delays each create.
    print_idle_memory(programs).await?;

    let (start, mut writers) = (Instant::now(), JoinSet::new());
    for writer in 0..WRITERS {
        let (api, spec) = (api.clone(), spec());
        writers.spawn(async move {
            for number in (0..objects).skip(writer).step_by(WRITERS) {
                let kind = number % definitions;
                api.post_text(&collection(kind), object(kind, number, &spec))
                    .await?;
            }
            anyhow::Ok(())
        });
    }
    for written in writers.join_all().await {
        written?;
    }
    println!(
        "  {objects} objects of {} bytes, {WRITERS} at a time: {:.2?}",
        object(0, 0, &spec()).len(),
        start.elapsed()
    );

    let (start, mut lists) = (Instant::now(), Vec::new());
    for kind in 0..definitions {
        lists.push(api.get_text(&collection(kind)).await?);
    }
    println!("  one list of each kind: {:.2?}", start.elapsed());
    let mut listed = 0;
    for list in lists {
        listed += u32::try_from(serde_json::from_slice::<List>(&list)?.items.len())?;
    }
    ensure!(listed == objects, "the lists have {listed} of {objects} objects");
    print_idle_memory(programs).await
}

async fn print_idle_memory(programs: &Programs) -> anyhow::Result<()> {
    for (figure, sample) in idle_memory(programs).await? {
        println!("  {figure}: {sample:.0}");
    }
    Ok(())
}

fn collection(kind: u32) -> String {
    format!("/apis/example.com/v1/namespaces/default/kind{kind}s")
}

/// An object with `count` numbered fields of the same value.
fn repeated(name: &str, count: usize, value: &Value) -> Map<String, Value> {
    (0..count)
        .map(|number| (format!("{name}{number}"), value.clone()))
        .collect()
}

fn schema() -> String {
    let field = json!({"type": "string", "maxLength": 63, "description": "word ".repeat(55)});
    let part = json!({"type": "object", "properties": repeated("field", FIELDS, &field)});
    let spec = json!({"type": "object", "properties": repeated("part", PARTS, &part)});
    json!({"openAPIV3Schema": {"type": "object", "properties": {"spec": spec}}}).to_string()
}

/// The large part of each request is encoded only once, so that the client takes little CPU time from the server.
fn definition(kind: u32, schema: &str) -> String {
    format!(
        r#"{{"apiVersion":"apiextensions.k8s.io/v1","kind":"CustomResourceDefinition","metadata":{{"name":"kind{kind}s.example.com"}},
        "spec":{{"group":"example.com","scope":"Namespaced","names":{{"kind":"Kind{kind}","plural":"kind{kind}s"}},
        "versions":[{{"name":"v1","served":true,"storage":true,"schema":{schema}}}]}}}}"#
    )
}

fn spec() -> String {
    let part = repeated("field", 10, &"x".repeat(30).into());
    Value::from(repeated("part", 2, &part.into())).to_string()
}

fn object(kind: u32, number: u32, spec: &str) -> String {
    format!(
        r#"{{"apiVersion":"example.com/v1","kind":"Kind{kind}","metadata":{{"name":"object-{number}"}},"spec":{spec}}}"#
    )
}
