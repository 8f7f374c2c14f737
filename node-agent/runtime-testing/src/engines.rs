//! Prepares the engines of this machine for tests: loads images with a static busybox, and starts a containerd for
//! the tests, since the machine's may belong to others or not support CRI.
#![expect(clippy::disallowed_methods, reason = "sets up the real machine")]

use std::net::TcpListener;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::sync::LazyLock;
use std::sync::atomic::{AtomicU32, Ordering};

use bosun_host::Host;
use bosun_runtime::RuntimeKind;
use bosun_runtime::inspection::EngineView;

use crate::machine::{require_control_groups, require_freezer_v1, require_namespaces};

/// The image of the tests. By default it sleeps for ever.
pub const IMAGE: &str = "docker.io/library/bosun-behaviour:1";
/// Its short name.
const NAME: &str = "bosun-behaviour:1";
/// An image with a STOPSIGNAL, as images with systemd have it, and its short name.
pub const STOPPING_IMAGE: &str = "docker.io/library/bosun-behaviour-stopping:1";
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

/// Where Docker listens.
pub const DOCKER_SOCKET: &str = "/var/run/docker.sock";

/// The runtime of this name, and the image to use. Panics if the machine lacks the runtime, and says what to install.
pub fn require(kind: &str) -> (RuntimeKind, &'static str) {
    static DOCKER: LazyLock<Found> = LazyLock::new(docker);
    static CONTAINERD: LazyLock<Found> = LazyLock::new(|| containerd(false));
    static WITH_NETWORKS: LazyLock<Found> = LazyLock::new(|| containerd(true));
    require_namespaces();
    require_control_groups();
    let found = match kind {
        "docker" => DOCKER.clone(),
        "containerd" => CONTAINERD.clone(),
        "containerd_with_networks" => WITH_NETWORKS.clone(),
        "process_with_cgroup_v1" => {
            require_freezer_v1();
            Ok((RuntimeKind::Process, ""))
        }
        _ => Ok((RuntimeKind::Process, "")),
    };
    found.unwrap_or_else(|obstacle| panic!("cannot test the runtime {kind}: {obstacle}"))
}

/// Runs a shell script. The error is its standard error.
pub fn shell(script: &str, arguments: &[&str]) -> Result<(), String> {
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
pub fn image(directory: &Path, name: &str) -> Result<PathBuf, String> {
    image_with(directory, name, "")
}

fn image_with(directory: &Path, name: &str, config: &str) -> Result<PathBuf, String> {
    shell("busybox true", &[])
        .map_err(|_| "busybox is missing; install the package busybox-static".to_owned())?;
    shell(MAKE_IMAGE, &[directory.to_str().unwrap(), name, config])?;
    Ok(directory.join("image.tar"))
}

fn docker() -> Found {
    shell("docker version", &[]).map_err(|error| {
        format!("Docker does not answer ({error}); install the package docker.io, and start it")
    })?;
    let directory = tempfile::tempdir().unwrap();
    let image = image(directory.path(), NAME)?;
    let stopping = image_with(&directory.path().join("stopping"), STOPPING_NAME, STOPPING)?;
    for image in [image, stopping] {
        shell("docker load -i \"$1\"", &[image.to_str().unwrap()])?;
    }
    Ok((RuntimeKind::Docker(DOCKER_SOCKET.into()), IMAGE))
}

/// A free port. It is below 32768: the kernel gives higher ones to any program that needs one, perhaps before the test
/// can use it.
pub fn free_port() -> u16 {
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

/// Configures networks for the containerd in `directory`.
fn make_networks(directory: &Path) -> Result<(), String> {
    shell(FIND_PLUGINS, &[NETWORK_PLUGINS]).map_err(|missing| {
        format!("networks cannot be created ({missing}); install the packages containernetworking-plugins, iproute2 and iptables")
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
        .map_err(|_| "containerd or runc is missing; install the packages containerd and runc".to_owned())?;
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
  stats_collect_period = 1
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
pub async fn sweep(kind: &RuntimeKind, directory: &Path) {
    // A mounted tmpfs would prevent the removal of the directory.
    let unmount =
        "for path in $(grep -o \" $1/[^ ]*\" /proc/mounts | sort -r); do umount \"$path\"; done; true";
    shell(unmount, &[directory.to_str().unwrap()]).unwrap();
    view(kind, directory).remove_all().await.unwrap();
}

/// Stops the sandbox of a pod, as a user of the engine could.
pub(crate) async fn stop_sandbox_of(kind: &RuntimeKind, directory: &Path, pod_uid: &str) {
    view(kind, directory).stop_sandbox(pod_uid).await.unwrap();
}

/// Whether an engine has this image and no container uses it.
pub(crate) async fn has_unused(kind: &RuntimeKind, directory: &Path, image_id: &str) -> bool {
    let unused = view(kind, directory).unused_images().await.unwrap();
    unused.iter().any(|image| image == image_id)
}

/// How many containers and sandboxes of a test an engine still has.
pub(crate) async fn left(kind: &RuntimeKind, directory: &Path) -> usize {
    view(kind, directory).count().await.unwrap()
}

/// Whether the pod has a sandbox that is ready.
pub(crate) async fn holds(kind: &RuntimeKind, directory: &Path, pod_uid: &str) -> bool {
    view(kind, directory)
        .ready_sandboxes()
        .await
        .unwrap()
        .contains(pod_uid)
}

fn view(kind: &RuntimeKind, directory: &Path) -> EngineView {
    let owner = std::fs::read_to_string(directory.join("owner")).unwrap();
    EngineView::new(Host::system(), kind.clone(), directory, owner)
}
