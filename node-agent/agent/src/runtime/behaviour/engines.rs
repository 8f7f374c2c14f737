//! Prepares the engines of this machine for tests: loads images with a static busybox, and starts a containerd for
//! the tests, since the machine's may belong to others or not support CRI.
#![expect(clippy::disallowed_methods, reason = "sets up the real machine")]

use std::net::TcpListener;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::sync::atomic::{AtomicU32, Ordering};

use bosun_host::Host;
use tokio::sync::OnceCell;

use crate::runtime::RuntimeKind;
use crate::runtime::containerd::Containerd;
use crate::runtime::docker::{self, Docker};
use crate::runtime::engine::{Engine, EngineInventory, Images, Sandboxes};

/// The image of the tests. By default it sleeps for ever.
pub(crate) const IMAGE: &str = "docker.io/library/bosun-behaviour:1";
/// Its short name.
const NAME: &str = "bosun-behaviour:1";
/// An image with a STOPSIGNAL, as images with systemd have it, and its short name.
pub(crate) const STOPPING_IMAGE: &str = "docker.io/library/bosun-behaviour-stopping:1";
const STOPPING_NAME: &str = "bosun-behaviour-stopping:1";
const STOPPING: &str = r#","StopSignal":"SIGRTMIN+3""#;

/// Creates an archive of an image that Docker and containerd can load. The second argument is its name, which is
/// also in its configuration: so images with different names have different IDs. The third one is added to the
/// configuration.
const MAKE_IMAGE: &str = r#"
set -e
busybox=$(command -v busybox)
mkdir -p "$1/layer/bin" "$1/layer/tmp" && cd "$1"
for name in $("$busybox" --list); do ln -s busybox "layer/bin/$name"; done
rm -f layer/bin/busybox && cp "$busybox" layer/bin/busybox
chmod 1777 layer/tmp
tar -C layer --owner=0 --group=0 -cf layer.tar .
sum=$(sha256sum layer.tar | cut -d' ' -f1)
architecture=$(uname -m | sed 's/x86_64/amd64/; s/aarch64/arm64/')
printf '{"architecture":"%s","os":"linux","config":{"Env":["PATH=/bin","IMAGE=%s"],"Cmd":["sleep","2147483647"]%s},"rootfs":{"type":"layers","diff_ids":["sha256:%s"]}}' \
    "$architecture" "$2" "$3" "$sum" >config.json
printf '[{"Config":"config.json","RepoTags":["%s"],"Layers":["layer.tar"]}]' "$2" >manifest.json
tar -cf image.tar manifest.json config.json layer.tar
"#;

/// Runs containerd as long as this process exists. If it has a network plugin, it runs in a network namespace.
const RUN_CONTAINERD: &str = r#"
own=; if [ -e "$1/cni/bosun.conflist" ]; then own='unshare --net'; fi
$own sh -c 'ip link set lo up; exec containerd --config "$1/config.toml"' sh "$1" >"$1/log" 2>&1 &
tail --pid="$2" -f /dev/null
kill $! && wait $!
for mount in $(grep -o " $1/[^ ]*" /proc/mounts | sort -r); do umount "$mount"; done
rm -rf "$1"
"#;

/// A runtime and the image to use, or why it cannot be tested.
type Found = Result<(RuntimeKind, &'static str), String>;

/// Checks that the network plugins exist and that the kernel supports them, in a temporary network namespace.
const FIND_PLUGINS: &str = r#"
set -e
for name in bridge host-local loopback portmap; do test -x "$1/$name"; done
unshare --net sh -ec 'ip link add bosun0 type bridge; iptables -t nat -S' >&2
"#;

/// Where Debian installs the network plugins.
const NETWORK_PLUGINS: &str = "/usr/lib/cni";
/// The network configuration, below the directory of a containerd.
const NETWORKS: &str = "cni/bosun.conflist";

pub(crate) struct Engines;

impl Engines {
    pub(crate) async fn find(kind: &str) -> Found {
        static DOCKER: OnceCell<Found> = OnceCell::const_new();
        static CONTAINERD: OnceCell<Found> = OnceCell::const_new();
        static WITH_NETWORKS: OnceCell<Found> = OnceCell::const_new();
        match kind {
            "docker" => DOCKER.get_or_init(|| async { docker() }).await.clone(),
            "containerd" => {
                let found = CONTAINERD.get_or_init(|| async { containerd(false) });
                found.await.clone()
            }
            "containerd_with_networks" => {
                let found = WITH_NETWORKS.get_or_init(|| async { containerd(true) });
                found.await.clone()
            }
            _ => Ok((RuntimeKind::Process, "")),
        }
    }
}

pub(super) fn shell(script: &str, arguments: &[&str]) -> Result<(), String> {
    let output = Command::new("sh")
        .args(["-c", script, "sh"])
        .args(arguments)
        .output();
    let output = output.map_err(|error| error.to_string())?;
    if output.status.success() {
        Ok(())
    } else {
        Err(String::from_utf8_lossy(&output.stderr).trim().to_owned())
    }
}

/// Creates an archive in `directory` with an image of this name.
pub(super) fn image(directory: &Path, name: &str) -> Result<PathBuf, String> {
    image_with(directory, name, "")
}

fn image_with(directory: &Path, name: &str, config: &str) -> Result<PathBuf, String> {
    shell("busybox true && test $(id -u) = 0", &[])
        .map_err(|_| "it takes root and a static busybox".to_owned())?;
    shell(MAKE_IMAGE, &[directory.to_str().unwrap(), name, config])?;
    Ok(directory.join("image.tar"))
}

fn docker() -> Found {
    shell("docker version", &[]).map_err(|error| format!("Docker does not answer ({error})"))?;
    let directory = tempfile::tempdir().unwrap();
    let image = image(directory.path(), NAME)?;
    let stopping = image_with(&directory.path().join("stopping"), STOPPING_NAME, STOPPING)?;
    for image in [image, stopping] {
        shell("docker load -i \"$1\"", &[image.to_str().unwrap()])?;
    }
    Ok((RuntimeKind::Docker(docker::SOCKET.into()), IMAGE))
}

/// A free port. It is below 32768: the kernel gives higher ones to any program that needs one, perhaps before the test
/// can use it.
pub(super) fn free_port() -> u16 {
    static TAKEN: AtomicU32 = AtomicU32::new(0);
    loop {
        // Other tests run in this process and in others.
        let number = std::process::id() * 16 + TAKEN.fetch_add(1, Ordering::Relaxed);
        let port = u16::try_from(20_000 + number % 10_000).unwrap();
        if TcpListener::bind(("127.0.0.1", port)).is_ok() {
            return port;
        }
    }
}

/// Whether pods get their own network.
pub(super) fn has_networks(kind: &RuntimeKind) -> bool {
    match kind {
        RuntimeKind::Process => false,
        RuntimeKind::Docker(_) => true,
        RuntimeKind::Containerd(socket) => socket.with_file_name(NETWORKS).exists(),
    }
}

/// Configures networks for the containerd in `directory`.
fn make_networks(directory: &Path) -> Result<(), String> {
    shell(FIND_PLUGINS, &[NETWORK_PLUGINS]).map_err(|missing| {
        format!("it takes containernetworking-plugins, iptables, and a kernel for them ({missing})")
    })?;
    let place = directory.display();
    let networks = format!(
        r#"{{"cniVersion": "0.4.0", "name": "bosun", "plugins": [
            {{"type": "bridge", "bridge": "bosun0", "isGateway": true,
              "ipam": {{"type": "host-local", "dataDir": "{place}/addresses", "subnet": "10.88.0.0/16"}}}},
            {{"type": "portmap", "capabilities": {{"portMappings": true}}}}]}}"#
    );
    std::fs::create_dir(directory.join("cni")).unwrap();
    std::fs::write(directory.join(NETWORKS), networks).unwrap();
    Ok(())
}

fn containerd(with_networks: bool) -> Found {
    shell("containerd --version && ctr --version && runc --version", &[])
        .map_err(|_| "containerd or runc is not installed".to_owned())?;
    let directory = tempfile::tempdir().unwrap().keep();
    let image = image(&directory, NAME)?;
    let stopping = image_with(&directory.join("stopping"), STOPPING_NAME, STOPPING)?;
    if with_networks {
        make_networks(&directory)?;
    }
    let place = directory.display();
    let config = format!(
        r#"
version = 2
root = "{place}/root"
state = "{place}/state"
[grpc]
  address = "{place}/containerd.sock"
[plugins."io.containerd.internal.v1.opt"]
  path = "{place}/opt"
[plugins."io.containerd.grpc.v1.cri"]
  restrict_oom_score_adj = true
  sandbox_image = "{IMAGE}"
  [plugins."io.containerd.grpc.v1.cri".containerd]
    snapshotter = "native"
  [plugins."io.containerd.grpc.v1.cri".cni]
    conf_dir = "{place}/cni"
    bin_dir = "{NETWORK_PLUGINS}"
"#
    );
    std::fs::write(directory.join("config.toml"), config).unwrap();
    Command::new("setsid")
        .args(["sh", "-c", RUN_CONTAINERD, "sh", directory.to_str().unwrap()])
        .arg(std::process::id().to_string())
        .stdin(Stdio::null())
        .stdout(Stdio::null())
        .stderr(Stdio::null())
        .spawn()
        .map_err(|error| error.to_string())?;
    let socket = directory.join("containerd.sock");
    let import = "for _ in $(seq 600); do
        ctr -a \"$1\" -n k8s.io images import --snapshotter native \"$2\" && exit; sleep 0.1
    done; exit 1";
    for image in [image, stopping] {
        shell(import, &[socket.to_str().unwrap(), image.to_str().unwrap()])
            .map_err(|error| format!("containerd does not answer ({error})"))?;
    }
    Ok((RuntimeKind::Containerd(socket), IMAGE))
}

/// Removes everything that a test has left in an engine.
pub(crate) async fn sweep(kind: &RuntimeKind, directory: &Path) {
    let host = Host::system();
    // A mounted tmpfs would prevent the removal of the directory.
    let unmount =
        "for path in $(grep -o \" $1/[^ ]*\" /proc/mounts | sort -r); do umount \"$path\"; done; true";
    shell(unmount, &[directory.to_str().unwrap()]).unwrap();
    match kind {
        RuntimeKind::Process => {}
        RuntimeKind::Containerd(socket) => {
            sweep_engine(&Containerd::new(host, socket.clone(), directory), directory).await;
        }
        RuntimeKind::Docker(socket) => {
            sweep_engine(&Docker::new(host, socket.clone()), directory).await;
        }
    }
}

async fn sweep_engine<E: Engine>(engine: &E, directory: &Path) {
    let owner = std::fs::read_to_string(directory.join("owner")).unwrap();
    let listing = engine.list(&owner).await.unwrap();
    for (id, _, handle) in listing.containers {
        engine.remove(&handle, &id).await.unwrap();
    }
    for pod_uid in listing.sandboxes {
        engine.remove_sandbox(&owner, &pod_uid).await.unwrap();
    }
}

/// Stops the sandbox of a pod, as a user of the engine could.
pub(super) async fn stop_sandbox_of(kind: &RuntimeKind, directory: &Path, pod_uid: &str) {
    let host = Host::system();
    let owner = std::fs::read_to_string(directory.join("owner")).unwrap();
    let ended = match kind {
        RuntimeKind::Process => return,
        RuntimeKind::Containerd(socket) => {
            Containerd::new(host, socket.clone(), directory)
                .stop_sandbox(&owner, pod_uid)
                .await
        }
        RuntimeKind::Docker(socket) => {
            Docker::new(host, socket.clone())
                .stop_sandbox(&owner, pod_uid)
                .await
        }
    };
    ended.unwrap();
}

/// Whether an engine has this image and no container uses it.
pub(super) async fn has_unused(kind: &RuntimeKind, directory: &Path, image_id: &str) -> bool {
    let host = Host::system();
    let unused = match kind {
        RuntimeKind::Process => return false,
        RuntimeKind::Containerd(socket) => {
            Containerd::new(host, socket.clone(), directory)
                .unused_images()
                .await
        }
        RuntimeKind::Docker(socket) => Docker::new(host, socket.clone()).unused_images().await,
    };
    unused.unwrap().iter().any(|image| image == image_id)
}

/// How many containers and sandboxes of a test an engine still has.
pub(super) async fn left(kind: &RuntimeKind, directory: &Path) -> usize {
    let listing = listing(kind, directory).await;
    listing.containers.len() + listing.sandboxes.len()
}

/// Whether the pod has a sandbox that is ready.
pub(super) async fn holds(kind: &RuntimeKind, directory: &Path, pod_uid: &str) -> bool {
    listing(kind, directory).await.ready_sandboxes.contains(pod_uid)
}

async fn listing(kind: &RuntimeKind, directory: &Path) -> EngineInventory {
    let host = Host::system();
    let owner = std::fs::read_to_string(directory.join("owner")).unwrap_or_default();
    let listing = match kind {
        RuntimeKind::Process => return EngineInventory::default(),
        RuntimeKind::Containerd(socket) => {
            Containerd::new(host, socket.clone(), directory)
                .list(&owner)
                .await
        }
        RuntimeKind::Docker(socket) => Docker::new(host, socket.clone()).list(&owner).await,
    };
    listing.unwrap()
}
