//! Starts a control plane of Kubernetes for the comparison. It has no kubelets, so it binds pods but runs none.

use std::net::SocketAddr;

use bosun_host::Host;
use rustls::RootCertStore;
use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject;
use serde_json::{Value, json};

use super::api::Api;
use super::programs::Programs;
use super::{PODS_PER_NODE_MAX, Sample, Settings, idle_memory, jobs};
use crate::process::free_addresses;
use crate::servers::awaited;

/// The programs that must be on `PATH`.
pub(super) const PROGRAMS: [&str; 4] = [
    "kube-apiserver",
    "kube-controller-manager",
    "kube-scheduler",
    "etcd",
];
/// The packages of conda-forge that contain [`PROGRAMS`].
pub(super) const PACKAGES: &str = "kubernetes-server etcd";

/// The API server generates this certificate and its key in `--cert-dir`.
const CERTIFICATE: &str = "certificates/apiserver.crt";
const KEY: &str = "certificates/apiserver.key";
/// The controller manager creates this account. The API server refuses pods until then.
const SERVICE_ACCOUNT: &str = "/api/v1/namespaces/default/serviceaccounts/default";

/// Measures the idle memory, and the time to create and bind pods.
pub(super) async fn measure(programs: &mut Programs, settings: &Settings) -> anyhow::Result<Vec<Sample>> {
    let (api, address, token) = start_api(programs).await?;
    start_controllers(programs, &address, &token)?;
    awaited("kube-controller-manager did not start", async || {
        api.get(SERVICE_ACCOUNT).await
    })
    .await?;
    let mut samples = idle_memory(programs).await?;
    for number in 0..settings.nodes {
        api.post(jobs::NODES, &ready_node(number)).await?;
    }
    samples.push(jobs::binding_time(&api, settings).await?);
    Ok(samples)
}

/// Starts etcd and the API server. Returns a client, and the address and token that it uses.
pub(super) async fn start_api(programs: &mut Programs) -> anyhow::Result<(Api, String, String)> {
    let host = Host::system();
    let addresses = free_addresses(3)?;
    let (address, etcd, etcd_peer) = (&addresses[0], &addresses[1], &addresses[2]);
    let token = host.entropy.uuid().to_string();
    start_etcd(programs, etcd, etcd_peer)?;
    start_api_server(programs, address.parse()?, etcd, &token)?;
    let api = awaited("kube-apiserver did not answer", async || {
        let mut roots = RootCertStore::empty();
        for certificate in CertificateDer::pem_file_iter(programs.path(CERTIFICATE))? {
            roots.add(certificate?)?;
        }
        let api = Api::with_tls(address, roots, &token)?;
        api.get("/api/v1/namespaces/default").await?;
        Ok(api)
    })
    .await?;
    Ok((api, address.clone(), token))
}

fn start_etcd(programs: &mut Programs, address: &str, peer_address: &str) -> anyhow::Result<()> {
    let arguments = [
        format!("--data-dir={}", programs.path("etcd")),
        format!("--listen-client-urls=http://{address}"),
        format!("--advertise-client-urls=http://{address}"),
        format!("--listen-peer-urls=http://{peer_address}"),
        format!("--initial-advertise-peer-urls=http://{peer_address}"),
        format!("--initial-cluster=default=http://{peer_address}"),
    ];
    programs.start("etcd", "etcd", &arguments)
}

fn start_api_server(
    programs: &mut Programs,
    address: SocketAddr,
    etcd: &str,
    token: &str,
) -> anyhow::Result<()> {
    let tokens = programs.write("tokens.csv", &format!("{token},bench,bench,system:masters\n"))?;
    let key = programs.path(KEY);
    let arguments = [
        format!("--etcd-servers=http://{etcd}"),
        format!("--bind-address={}", address.ip()),
        format!("--advertise-address={}", address.ip()),
        format!("--secure-port={}", address.port()),
        // The endpoints of the Service `kubernetes` cannot have a loopback address.
        "--endpoint-reconciler-type=none".to_owned(),
        format!("--cert-dir={}", programs.path("certificates")),
        format!("--token-auth-file={tokens}"),
        "--authorization-mode=RBAC".to_owned(),
        // These three options are required, although no pod here uses a token. Any key will do.
        format!("--service-account-issuer=https://{address}"),
        format!("--service-account-key-file={key}"),
        format!("--service-account-signing-key-file={key}"),
    ];
    programs.start("kube-apiserver", "kube-apiserver", &arguments)
}

/// Starts the controller manager and the scheduler. Neither listens on a port.
fn start_controllers(programs: &mut Programs, address: &str, token: &str) -> anyhow::Result<()> {
    let cluster =
        json!({"server": format!("https://{address}"), "certificate-authority": programs.path(CERTIFICATE)});
    let kubeconfig = json!({
        "apiVersion": "v1",
        "kind": "Config",
        "clusters": [{"name": "bench", "cluster": cluster}],
        "users": [{"name": "bench", "user": {"token": token}}],
        "contexts": [{"name": "bench", "context": {"cluster": "bench", "user": "bench"}}],
        "current-context": "bench",
    });
    let kubeconfig = programs.write("kubeconfig", &kubeconfig.to_string())?;
    let common = [
        format!("--kubeconfig={kubeconfig}"),
        "--secure-port=0".to_owned(),
        "--leader-elect=false".to_owned(),
        // With the defaults, 20 and 50 requests a second, the benchmark would only measure the client rate limits.
        "--kube-api-qps=100000".to_owned(),
        "--kube-api-burst=100000".to_owned(),
    ];
    programs.start("kube-scheduler", "kube-scheduler", &common)?;
    let own = [
        // No kubelet sends heartbeats, and the nodes must stay ready.
        "--node-monitor-grace-period=1h".to_owned(),
        // The controller manager creates this directory, by default under /usr.
        format!("--flex-volume-plugin-dir={}", programs.path("volume-plugins")),
    ];
    programs.start(
        "kube-controller-manager",
        "kube-controller-manager",
        &[&common[..], &own].concat(),
    )
}

fn ready_node(number: u32) -> Value {
    let resources = json!({"cpu": "64", "memory": "256Gi", "pods": PODS_PER_NODE_MAX.to_string()});
    json!({
        "apiVersion": "v1",
        "kind": "Node",
        "metadata": {"name": format!("node-{number}")},
        "status": {
            "capacity": resources,
            "allocatable": resources,
            "conditions": [{"type": "Ready", "status": "True"}],
        },
    })
}
