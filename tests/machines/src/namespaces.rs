//! Machines of network, mount and PID namespaces. They share the real machine's programs, and have their own /etc, /run, /tmp, /var/lib and
//! /var/log.

use std::fs::File;
use std::io::{BufRead, BufReader};
use std::os::fd::AsRawFd;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};

use crate::host;
use crate::machine::Platform;
use crate::script::{Script, eventually};

/// The file behind the disk is sparse.
const DISK_BYTES: u64 = 16 << 30;

/// The first process. It ends with its standard input, and the kernel then kills all others. Its working directory is the checkout, which
/// may lie below a directory that it covers.
const INIT: &str = r#"
mount -t tmpfs run /run
mkdir /run/bin /run/disk
touch /run/bin/bosun
mount --bind "$1" /run/bin/bosun
mount --no-canonicalize -t ext4 -o loop,noinit_itable "$2" /run/disk
mount -t proc proc /proc
mkdir -p /run/disk/etc /run/disk/work /run/disk/lib /run/disk/log
mount -t overlay etc -o lowerdir=/etc,upperdir=/run/disk/etc,workdir=/run/disk/work /etc
mount --bind /run/disk/lib /var/lib
mount --bind /run/disk/log /var/log
mount -t tmpfs tmp /tmp
mount -t tmpfs shm /dev/shm
mkdir -p "$3"
mount --no-canonicalize --rbind . "$3"
rm -f /etc/resolv.conf /etc/docker/daemon.json
echo 'nameserver 192.0.2.1' >/etc/resolv.conf
ip link set lo up
echo ready
cat
true
"#;

/// From now on, the disk takes no write, so whatever is only in the page cache is lost. Prints the identities of the agents before, which
/// are in the names of their control groups.
const STOP_DISK: &str =
    "find /run /var/lib -maxdepth 5 -name owner -type f -exec grep -hx '[0-9a-f-]\\{8,\\}' {} + || true
                         xfs_io -x -c shutdown /run/disk";

pub(crate) struct Namespaces {
    program: PathBuf,
    /// An ext4 file system, in a file without a name. So nothing is left of it, however this process ends.
    disk: File,
    /// The parent of the first process, unless the machine is off.
    holder: Option<Child>,
}

impl Namespaces {
    /// `program` becomes the machine's `bosun`.
    pub(crate) fn new(program: &Path) -> Result<Self, String> {
        Ok(Self {
            program: std::path::absolute(program).map_err(|error| error.to_string())?,
            disk: new_disk()?,
            holder: None,
        })
    }
}

fn new_disk() -> Result<File, String> {
    let disk = tempfile::tempfile().and_then(|file| file.set_len(DISK_BYTES).map(|()| file));
    let disk = disk.map_err(|error| format!("cannot create the file of a disk: {error}"))?;
    let options = [
        "-q",
        "-F",
        "-E",
        "nodiscard,lazy_itable_init=1,lazy_journal_init=1",
    ];
    host::run(Command::new("mkfs.ext4").args(options).arg(path_of(&disk)))?;
    Ok(disk)
}

fn path_of(file: &File) -> String {
    format!("/proc/{}/fd/{}", std::process::id(), file.as_raw_fd())
}

impl Platform for Namespaces {
    fn boot(&mut self) -> Result<u32, String> {
        host::run(Command::new("xfs_io").arg("-V"))?;
        // `mount` would reuse the loop device of the previous boot, with its stopped file system.
        eventually(
            || match host::run(Command::new("losetup").arg("-j").arg(path_of(&self.disk))) {
                Ok(device) if !device.is_empty() => Err(format!("the disk is still in use: {device}")),
                result => Ok(result),
            },
        )?;
        let mut command = Command::new("unshare");
        command.args(["--net", "--mount", "--pid", "--fork", "sh", "-ec", INIT, "init"]);
        command
            .arg(&self.program)
            .arg(path_of(&self.disk))
            .arg(host::checkout());
        command
            .current_dir(host::checkout())
            .stdin(Stdio::piped())
            .stdout(Stdio::piped());
        let mut holder = command.spawn().map_err(|error| format!("unshare: {error}"))?;
        let output = holder.stdout.take().expect("the output is a pipe");
        if BufReader::new(output).lines().next().is_none() {
            drop(holder.wait());
            return Err("a machine needs root, loop devices and iproute2".to_owned());
        }
        Ok(self.holder.insert(holder).id())
    }

    fn shell(&self, pid: u32) -> Command {
        let namespaces = [("net", "net"), ("mount", "mnt"), ("pid", "pid_for_children")];
        let path = std::env::var("PATH").unwrap_or_default();
        let mut command = Command::new("nsenter");
        command
            .args(namespaces.map(|(option, file)| format!("--{option}=/proc/{pid}/ns/{file}")))
            .args(["sh", "-e"])
            .env_clear()
            .env("PATH", format!("/run/bin:{path}:/usr/sbin:/sbin"))
            .env("BOSUN_REGISTRY_MIRROR", "none")
            .env("CHECKOUT", host::checkout())
            .env("HOME", "/run");
        command
    }

    fn log_script(&self) -> &'static str {
        "find /run /var/lib -maxdepth 4 -name '*.log' -size +0 ! -path '/run/disk/*' -exec tail -v -n 12 {} + | cut -c -300"
    }

    fn halt(&mut self) -> Result<(), String> {
        let Some(mut holder) = self.holder.take() else {
            return Ok(());
        };
        let agents = Script::start(self.shell(holder.id()), STOP_DISK).wait();
        let groups: Vec<_> = agents
            .iter()
            .flat_map(|agents| agents.lines())
            .map(|agent| format!("*.{agent}"))
            .collect();
        drop(holder.stdin.take());
        eventually(|| {
            for group in &groups {
                host::thaw_control_groups(group);
            }
            holder
                .try_wait()
                .ok()
                .flatten()
                .ok_or_else(|| "processes outlive their machine".to_owned())
        });
        for group in &groups {
            host::remove_control_groups(group);
        }
        agents.map(drop)
    }

    fn wipe(&mut self) -> Result<(), String> {
        self.disk = new_disk()?;
        Ok(())
    }
}
