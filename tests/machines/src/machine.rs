//! A machine made of network, mount and PID namespaces, with its own /run, /etc and /var/log.

use std::fs::File;
use std::io::{BufRead, BufReader, Write};
use std::os::fd::AsFd;
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

use rustix::thread::{LinkNameSpaceType, move_into_link_name_space};

/// How long anything may take on a busy machine.
const WAIT_MAX: Duration = Duration::from_mins(1);
const POLL_PAUSE: Duration = Duration::from_millis(200);

/// The first process. It ends with its standard input, and the kernel then kills all others.
const INIT: &str = r#"
mount -t tmpfs run /run
mount -t tmpfs log /var/log
mkdir /run/bin /run/etc /run/work
ln -s "$1" /run/bin/bosun
mount -t overlay etc -o lowerdir=/etc,upperdir=/run/etc,workdir=/run/work /etc
rm -f /etc/resolv.conf /etc/docker/daemon.json
echo 'nameserver 192.0.2.1' >/etc/resolv.conf
ip link set lo up
echo ready
cat
true
"#;

/// Loses power when it is dropped, or when this process ends.
pub struct Machine {
    holder: Child,
}

impl Machine {
    /// `program` becomes the machine's `bosun`.
    pub(super) fn start(program: &Path) -> Result<Self, String> {
        let mut command = Command::new("unshare");
        command
            .args([
                "--net",
                "--pid",
                "--fork",
                "--mount-proc",
                "sh",
                "-ec",
                INIT,
                "init",
            ])
            .arg(program);
        let holder = command.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn();
        let mut machine = Self {
            holder: holder.map_err(|error| format!("unshare: {error}"))?,
        };
        let ready = machine
            .holder
            .stdout
            .take()
            .and_then(|output| BufReader::new(output).lines().next());
        ready
            .map(|_| machine)
            .ok_or_else(|| "it takes root and iproute2".to_owned())
    }

    pub(super) fn pid(&self) -> u32 {
        self.holder.id()
    }

    /// Runs a shell script. Returns its output, or everything that it has printed if it fails.
    pub fn try_run(&self, script: &str) -> Result<String, String> {
        let namespaces = [("net", "net"), ("mount", "mnt"), ("pid", "pid_for_children")];
        let mut command = Command::new("nsenter");
        command.args(namespaces.map(|(option, file)| format!("--{option}=/proc/{}/ns/{file}", self.pid())));
        let path = format!(
            "/run/bin:{}:/usr/sbin:/sbin",
            std::env::var("PATH").unwrap_or_default()
        );
        command
            .args(["sh", "-e"])
            .env_clear()
            .env("PATH", path)
            .env("BOSUN_REGISTRY_MIRROR", "none")
            .env("HOME", "/run");
        let mut shell = command
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(Stdio::piped())
            .spawn()
            .expect("nsenter comes with unshare");
        // An error means that the machine is off, which the exit code says too.
        drop(
            shell
                .stdin
                .take()
                .map(|mut input| write!(input, "{{\n{script}\n}} </dev/null\n")),
        );
        let output = shell
            .wait_with_output()
            .expect("the shell is a child of this process");
        let [printed, errors] =
            [output.stdout, output.stderr].map(|bytes| String::from_utf8_lossy(&bytes).trim().to_owned());
        if output.status.success() {
            Ok(printed)
        } else {
            Err(format!("{printed}\n{errors}"))
        }
    }

    /// Runs a script that has to succeed.
    #[track_caller]
    pub fn run(&self, script: &str) -> String {
        match self.try_run(script) {
            Ok(output) => output,
            Err(output) => panic!("{script:.2000}\n{output}"),
        }
    }

    /// Repeats a script until it succeeds.
    #[track_caller]
    pub fn until(&self, script: &str) -> String {
        eventually(|| {
            self.try_run(script)
                .map_err(|output| format!("{script}\n{output}"))
        })
    }

    /// Starts a command, whose output goes to /run/NAME.log.
    pub fn spawn(&self, name: &str, command: &str) {
        self.run(&format!(
            "setsid {command} >>/run/{name}.log 2>&1 & echo $! >/run/{name}.pid"
        ));
    }

    /// Signals what [`spawn`](Self::spawn) has started, and waits for its end.
    pub fn stop(&self, name: &str, signal: &str) {
        self.run(&format!("kill -{signal} $(cat /run/{name}.pid)"));
        self.until(&format!("test ! -e /proc/$(cat /run/{name}.pid)"));
    }

    /// Runs `work` on a thread whose sockets are on this machine.
    pub fn within<T: Send>(&self, work: impl FnOnce() -> T + Send) -> T {
        self.beside_process("1", work)
    }

    /// Runs `work` on a thread in the network namespace of a process. `pid` is its id on this machine.
    pub fn beside_process<T: Send>(&self, pid: &str, work: impl FnOnce() -> T + Send) -> T {
        let namespace =
            File::open(format!("/proc/{}/root/proc/{pid}/ns/net", self.pid())).expect("the process runs");
        let work = || {
            move_into_link_name_space(namespace.as_fd(), Some(LinkNameSpaceType::Network))
                .expect("this process has made it");
            work()
        };
        std::thread::scope(|scope| scope.spawn(work).join())
            .unwrap_or_else(|panic| std::panic::resume_unwind(panic))
    }
}

impl Drop for Machine {
    fn drop(&mut self) {
        // Waiting closes the standard input.
        drop(self.holder.wait());
    }
}

/// Polls until `check` succeeds. Panics with its last error after a minute.
#[track_caller]
pub fn eventually<T>(mut check: impl FnMut() -> Result<T, String>) -> T {
    let start = Instant::now();
    loop {
        match check() {
            Ok(value) => return value,
            Err(problem) => assert!(start.elapsed() < WAIT_MAX, "waited in vain: {problem}"),
        }
        std::thread::sleep(POLL_PAUSE);
    }
}
