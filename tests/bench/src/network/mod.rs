//! Services and the tunnel between nodes, in a [`Lab`] with host processes.

mod changes;
mod disruptions;
mod speed;

use std::io::{Read, Write};
use std::net::TcpStream;
use std::time::Duration;

use anyhow::{Error, Result, ensure};
use bosun_machines::{Lab, web_deployment};
use serde_json::{Value, json};

#[derive(clap::Args)]
pub(crate) struct Settings {
    /// How long the server is down.
    #[arg(long, default_value_t = 600)]
    outage_seconds: u64,
    /// How many Services with ten backends each the large cluster has.
    #[arg(long, default_value_t = 5_000)]
    services: usize,
}

pub(crate) fn measure(settings: &Settings) -> Result<()> {
    let program = crate::process::program()?;
    let start = || {
        let lab = Lab::start(&program, &["process"; 3]).map_err(Error::msg)?;
        lab.apply("default", &web_deployment());
        lab.hub
            .until("bosun rollout status deployment/web && bosun network check");
        Ok::<_, Error>(lab)
    };
    speed::measure(&start()?)?;
    for (services, sessions) in [(50, 0), (settings.services, 0), (50, 997)] {
        changes::measure(&start()?, services, sessions)?;
    }
    disruptions::rollout_and_death(start()?);
    disruptions::outage(&start()?, Duration::from_secs(settings.outage_seconds))
}

/// The address of a node in the network of pods.
fn gateway(lab: &Lab, node: usize) -> String {
    lab.field(&format!("node/node-{node}"), ".spec.podCIDR")
        .replace(".0/24", ".1")
}

/// The address and port of a Service.
fn front(lab: &Lab, name: &str) -> String {
    lab.field(&format!("service/{name}"), ".spec.clusterIP") + ":80"
}

/// Creates a Service whose backends are not pods.
fn add_service(lab: &Lab, name: &str, backends: &[String], port: u16) -> Result<()> {
    let service = json!({"metadata": {"name": name}, "spec": {"ports": [{"port": 80}]}});
    request(lab, "POST", "/api/v1/namespaces/default/services", &service)?;
    let slice = json!({
        "metadata": {"name": name, "labels": {"kubernetes.io/service-name": name}},
        "addressType": "IPv4",
        "ports": [{"port": port}],
        "endpoints": backends.iter().map(|address| json!({"addresses": [address]})).collect::<Vec<_>>(),
    });
    request(
        lab,
        "POST",
        "/apis/discovery.k8s.io/v1/namespaces/default/endpointslices",
        &slice,
    )
}

/// Without the time that the command line needs to start.
fn request(lab: &Lab, method: &str, path: &str, body: &Value) -> Result<()> {
    let mut server = lab.hub.within(|| TcpStream::connect("127.0.0.1:7600"))?;
    let (body, format) = (
        body.to_string(),
        if method == "PATCH" {
            "merge-patch+json"
        } else {
            "json"
        },
    );
    let head = format!(
        "Host: localhost\r\nConnection: close\r\nContent-Type: application/{format}\r\nContent-Length: {}",
        body.len()
    );
    server.write_all(format!("{method} {path} HTTP/1.1\r\n{head}\r\n\r\n{body}").as_bytes())?;
    let mut response = String::new();
    server.read_to_string(&mut response)?;
    ensure!(response.starts_with("HTTP/1.1 2"), "{response}");
    Ok(())
}
