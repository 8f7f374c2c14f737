//! Machines that are Docker containers with Debian and systemd, and the release that they install. Their disk is the real machine's, so it
//! keeps unsynced writes when they lose power.

use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::sync::OnceLock;
use std::sync::atomic::{AtomicU32, Ordering};

use crate::host;
use crate::images::REGISTRY_PORT;
use crate::machine::{Machine, Platform};
use crate::script::eventually;

/// Docker keeps this image for later runs. Give it another tag when [`MAKE_IMAGE`] changes.
const IMAGE: &str = "bosun-test-machine:1";
const RELEASE_PORT: u16 = 8000;

/// The user `admin` may use sudo, and ssh to every machine.
const MAKE_IMAGE: &str = r#"
root=$(mktemp -d) && chmod 755 "$root"
trap 'rm -rf --one-file-system "$root"' EXIT
unshare --mount debootstrap --variant=minbase \
    --include=systemd-sysv,dbus,ca-certificates,curl,sudo,openssh-server,nftables,netbase,jq,procps bookworm "$root"
chroot "$root" sh -e <<'END'
useradd --create-home --shell /bin/bash admin
echo 'admin ALL=(ALL) NOPASSWD: ALL' >/etc/sudoers.d/admin
runuser admin -c 'ssh-keygen -q -t ed25519 -N "" -f ~/.ssh/id_ed25519 && cp ~/.ssh/id_ed25519.pub ~/.ssh/authorized_keys'
printf '%s\n' 'StrictHostKeyChecking no' 'LogLevel ERROR' >/etc/ssh/ssh_config.d/test.conf
# The kernel is that of the real machine.
ln -s /dev/null /etc/systemd/system/systemd-sysctl.service
rm /var/cache/apt/archives/*.deb
: >/etc/machine-id
END
tar --create --directory="$root" --one-file-system . | docker import - "$0"
"#;

/// Not `--privileged`, so that systemd cannot change the real machine's clock, modules or devices.
const OPTIONS: &str = "--network none --cgroupns private --volume /var/lib --tmpfs /run --device /dev/net/tun --env container=docker \
                       --cap-add SYS_ADMIN --cap-add NET_ADMIN --cap-add SYS_NICE --cap-add SYS_PTRACE \
                       --security-opt seccomp=unconfined --security-opt apparmor=unconfined";

/// systemd starts when the machine has its route.
const INIT: &str = r#"
grep ' /sys/fs/cgroup' /proc/mounts | while read -r _ directory _; do mount -o remount,bind,rw "$directory"; done
mount --bind /proc/sys/net /proc/sys/net && mount -o remount,bind,rw /proc/sys/net
until grep -q '^eth0.00000000' /proc/net/route; do sleep 0.1; done
exec /sbin/init "systemd.setenv=BOSUN_REGISTRY_MIRROR=$MIRROR"
"#;

pub(crate) struct Systemd {
    hostname: String,
    /// The options of `docker create` that depend on the LAN.
    network: Vec<String>,
    container: Container,
}

impl Systemd {
    /// `hub` is the address of the name server, the registry and the release. `hosts` has the names and addresses for /etc/hosts.
    pub(crate) fn new(hostname: &str, hub: &str, hosts: &[(&str, String)]) -> Result<Self, String> {
        static IMAGE_MADE: OnceLock<Result<String, String>> = OnceLock::new();
        let make_image = || {
            docker(&["image", "inspect", IMAGE])
                .or_else(|_| host::run(Command::new("sh").args(["-ec", MAKE_IMAGE, IMAGE])))
        };
        IMAGE_MADE.get_or_init(make_image).clone()?;
        let mut network = vec![
            format!("--dns={hub}"),
            format!("--env=MIRROR=http://{hub}:{REGISTRY_PORT}"),
            format!("--env=RELEASE={}", release_url(hub)),
        ];
        network.extend(
            hosts
                .iter()
                .map(|(name, address)| format!("--add-host={name}:{address}")),
        );
        Ok(Self {
            hostname: hostname.to_owned(),
            container: Container::create(hostname, &network)?,
            network,
        })
    }
}

impl Platform for Systemd {
    fn boot(&mut self) -> Result<u32, String> {
        docker(&["start", &self.container.id])?;
        let pid = docker(&["inspect", "--format={{.State.Pid}}", &self.container.id])?;
        pid.parse()
            .map_err(|_| format!("Docker has printed {pid:?} as a process id"))
    }

    fn boot_check(&self) -> &'static str {
        "systemctl is-active multi-user.target"
    }

    fn shell(&self, _pid: u32) -> Command {
        let mut command = Command::new("docker");
        command.args([
            "exec",
            "--interactive",
            "--user=admin",
            "--workdir=/home/admin",
            &self.container.id,
        ]);
        command.args(["bash", "-e", "-o", "pipefail"]);
        command
    }

    fn log_script(&self) -> &'static str {
        "sudo journalctl --no-pager --lines 30 --unit 'bosun*'"
    }

    fn halt(&mut self) -> Result<(), String> {
        let id = &self.container.id;
        let mut command = Command::new("docker");
        let kill = command.args(["kill", id]).stdout(Stdio::null()).spawn();
        let mut kill = kill.map_err(|error| error.to_string())?;
        let status = eventually(|| {
            host::thaw_control_groups(&format!("*{id}*"));
            kill.try_wait()
                .ok()
                .flatten()
                .ok_or_else(|| "processes outlive their machine".to_owned())
        });
        status
            .success()
            .then_some(())
            .ok_or_else(|| format!("docker kill: {status}"))
    }

    fn wipe(&mut self) -> Result<(), String> {
        self.container = Container::create(&self.hostname, &self.network)?;
        Ok(())
    }
}

/// Is removed when it is dropped, or when this process ends.
struct Container {
    id: String,
    /// Removes the container when its standard input ends.
    remover: Child,
}

impl Container {
    fn create(hostname: &str, network: &[String]) -> Result<Self, String> {
        static COUNT: AtomicU32 = AtomicU32::new(0);
        let number = COUNT.fetch_add(1, Ordering::Relaxed);
        let name = format!("bosun-test-{}-{number}-{hostname}", std::process::id());
        let mut create = Command::new("docker");
        create.args(["create", "--name", &name, "--hostname", hostname]);
        create.args(OPTIONS.split(' ')).args(network);
        let id = host::run(create.args([IMAGE, "sh", "-c", INIT]))?;
        let mut remove = Command::new("sh");
        remove.args(["-c", "cat; docker rm --force --volumes $0", &id]);
        // In its own process group, it survives Ctrl-C.
        let remover = remove
            .process_group(0)
            .stdin(Stdio::piped())
            .stdout(Stdio::null())
            .spawn();
        let remover = remover.map_err(|error| error.to_string())?;
        Ok(Self { id, remover })
    }
}

impl Drop for Container {
    fn drop(&mut self) {
        // Waiting closes the standard input.
        drop(self.remover.wait());
    }
}

fn docker(arguments: &[&str]) -> Result<String, String> {
    host::run(Command::new("docker").args(arguments))
}

fn release_url(hub: &str) -> String {
    format!("http://{hub}:{RELEASE_PORT}")
}

/// Packs `program` into target/package, once for all tests. The hub then serves `install.sh`, the .deb and the binary `bosun` at `$RELEASE`.
#[track_caller]
pub fn serve_release(hub: &Machine, program: &Path) {
    static PACKED: OnceLock<(String, Result<String, String>)> = OnceLock::new();
    let url = release_url(&hub.address());
    let (packed_url, packed) = PACKED.get_or_init(|| {
        let mut package = Command::new(host::checkout().join("packaging/package"));
        package
            .args(["program", "deb", "installer"])
            .env("BOSUN", program);
        // The default level would take minutes for a debug build.
        package
            .env("BOSUN_DOWNLOAD_URL", &url)
            .env("DPKG_DEB_COMPRESSOR_LEVEL", "0");
        (url.clone(), host::run(&mut package))
    });
    assert_eq!(packed_url, &url, "install.sh has the address of the first hub");
    packed.as_ref().unwrap_or_else(|error| panic!("{error}"));
    hub.spawn(
        "release",
        &format!("busybox httpd -f -p {RELEASE_PORT} -h \"$CHECKOUT/target/package\""),
    );
    hub.until(&format!("curl -fsS {url}/SHA256SUMS"));
}
