//! One machine, whatever it is made of: its commands, its power, its disk and its link.

use std::fs::File;
use std::os::fd::AsFd;
use std::path::Path;
use std::process::Command;

use parking_lot::Mutex;
use rustix::thread::{LinkNameSpaceType, move_into_link_name_space};

use crate::host;
use crate::namespaces::Namespaces;
use crate::port::{self, Port};
use crate::script::{Script, eventually, patiently};
use crate::systemd::Systemd;

/// What a machine is made of.
#[derive(Clone, Copy)]
pub enum Kind<'a> {
    /// Linux namespaces, which start in milliseconds. Scripts run as root in `sh`, and `$CHECKOUT` is the repository. The disk has /etc,
    /// /var/lib and /var/log, and loses unsynced writes with its power.
    Namespaces {
        /// The machine's `bosun`.
        program: &'a Path,
    },
    /// A container with Debian and systemd, on which a test [installs the .deb](crate::serve_release). Scripts run in `bash` as the user
    /// `admin`, who may use sudo and ssh.
    Systemd {
        /// The names and addresses for /etc/hosts.
        hosts: &'a [(&'a str, String)],
    },
}

/// What each [`Kind`] implements.
pub(crate) trait Platform: Send {
    /// Returns the id of a process in the machine's namespaces.
    fn boot(&mut self) -> Result<u32, String>;

    /// A script that succeeds when the boot is over.
    fn boot_check(&self) -> &'static str {
        "true"
    }

    /// A shell on the machine. `pid` is from [`boot`](Self::boot).
    fn shell(&self, pid: u32) -> Command;

    /// A script that prints the last log lines.
    fn log_script(&self) -> &'static str;

    /// Kills all processes at once.
    fn halt(&mut self) -> Result<(), String>;

    /// Replaces the disk of a halted machine.
    fn wipe(&mut self) -> Result<(), String>;
}

/// Loses power when it is dropped, or when this process ends. Prints its last log lines if a panic drops it.
pub struct Machine {
    name: String,
    /// The last byte of its address.
    number: u8,
    /// The hub has none.
    port: Option<Port>,
    state: Mutex<State>,
}

struct State {
    platform: Box<dyn Platform>,
    /// From [`Platform::boot`], unless the machine is off.
    pid: Option<u32>,
    /// The names and commands that start at each boot.
    services: Vec<(String, String)>,
    /// The last log lines before the latest loss of power.
    earlier_log: String,
}

impl Machine {
    /// Starts the machine of namespaces that has the switch, at 192.0.2.`number`. The error says what the real machine lacks.
    pub fn hub(program: &Path, number: u8) -> Result<Self, String> {
        let hub = Self::new("hub", number, None, Box::new(Namespaces::new(program)?))?;
        hub.try_run(&format!(
            "ip link add lan address {} up type bridge; ip address add {}/24 dev lan",
            port::mac_address(number),
            hub.address()
        ))?;
        Ok(hub)
    }

    /// Starts a machine at 192.0.2.`number`, with this hub as its switch and gateway.
    #[must_use]
    #[track_caller]
    pub fn connect(&self, name: &str, number: u8, kind: Kind<'_>) -> Self {
        let port = Port {
            hub: File::open(format!("/proc/{}/ns/net", self.pid())).expect("the hub runs"),
            hub_number: self.number,
            name: name.to_owned(),
        };
        let platform: Box<dyn Platform> = match kind {
            Kind::Namespaces { program } => Box::new(must(Namespaces::new(program))),
            Kind::Systemd { hosts } => Box::new(must(Systemd::new(name, &self.address(), hosts))),
        };
        must(Self::new(name, number, Some(port), platform))
    }

    fn new(name: &str, number: u8, port: Option<Port>, platform: Box<dyn Platform>) -> Result<Self, String> {
        let state = State {
            platform,
            pid: None,
            services: Vec::new(),
            earlier_log: String::new(),
        };
        let machine = Self {
            name: name.to_owned(),
            number,
            port,
            state: Mutex::new(state),
        };
        machine.boot().map(|()| machine)
    }

    /// The name that the test has given it.
    pub fn name(&self) -> &str {
        &self.name
    }

    /// Its IP address.
    pub fn address(&self) -> String {
        port::address(self.number)
    }

    fn is_on(&self) -> bool {
        self.state.lock().pid.is_some()
    }

    #[track_caller]
    fn pid(&self) -> u32 {
        let pid = self.state.lock().pid;
        pid.unwrap_or_else(|| panic!("{} is off", self.name))
    }

    #[track_caller]
    fn port(&self) -> &Port {
        self.port
            .as_ref()
            .expect("the hub has no link, and its switch needs power")
    }
}

/// Faults.
impl Machine {
    /// Everything on the machine ends at once, and no connection is closed in order. Only its disk stays.
    #[track_caller]
    pub fn power_off(&self) {
        let log = self.current_log();
        self.state.lock().earlier_log = log;
        must(self.port().unplug());
        must(self.halt());
    }

    /// Boots a machine that is off, and starts its [services](Self::enable).
    #[track_caller]
    pub fn power_on(&self) {
        assert!(!self.is_on(), "{} is on", self.name);
        must(self.boot());
    }

    /// Cuts the power, and boots again.
    #[track_caller]
    pub fn reboot(&self) {
        self.power_off();
        self.power_on();
    }

    /// Cuts the power, unless the machine is off. At its next boot, the machine is a new one with the same name and address.
    #[track_caller]
    pub fn wipe_disk(&self) {
        if self.is_on() {
            self.power_off();
        }
        let mut state = self.state.lock();
        state.services.clear();
        must(state.platform.wipe());
    }

    /// Gives the machine the address 192.0.2.`number` until its next boot. [`Self::address`] stays the same.
    #[track_caller]
    pub fn change_address(&self, number: u8) {
        must(self.port().change_address(self.pid(), number));
    }

    /// The machine runs on, but no packet reaches it or leaves it.
    #[track_caller]
    pub fn cut_link(&self) {
        must(self.port().cut());
    }

    /// Undoes [`cut_link`](Self::cut_link).
    #[track_caller]
    pub fn restore_link(&self) {
        must(self.port().restore());
    }

    fn boot(&self) -> Result<(), String> {
        let mut state = self.state.lock();
        let pid = state.platform.boot()?;
        state.pid = Some(pid);
        let boot_check = state.platform.boot_check();
        let services = state.services.clone();
        drop(state);
        if let Some(port) = &self.port {
            port.plug(pid, self.number)?;
        }
        patiently(|| self.try_run(boot_check));
        for (name, command) in services {
            self.spawn(&name, &command);
        }
        Ok(())
    }

    fn halt(&self) -> Result<(), String> {
        let mut state = self.state.lock();
        state.pid.take().map_or(Ok(()), |_| state.platform.halt())
    }

    /// The machine's last log lines, also those before it lost power, to explain a failure.
    pub fn last_log_lines(&self) -> String {
        let earlier = match self.state.lock().earlier_log.as_str() {
            "" => String::new(),
            log => format!("{log}\n------ {} lost power\n", self.name),
        };
        format!("====== {}\n{earlier}{}\n", self.name, self.current_log())
    }

    fn current_log(&self) -> String {
        let script = self.state.lock().platform.log_script();
        let (Ok(log) | Err(log)) = self.try_run(script);
        log
    }
}

/// Commands.
impl Machine {
    /// Starts a shell script, which ends at the first command that fails.
    #[track_caller]
    pub fn start(&self, script: &str) -> Script {
        let pid = self.pid();
        let shell = self.state.lock().platform.shell(pid);
        Script::start(shell, script)
    }

    /// Runs a shell script. Returns its output, or everything that it has printed if it fails.
    pub fn try_run(&self, script: &str) -> Result<String, String> {
        if !self.is_on() {
            return Err(format!("{} is off", self.name));
        }
        self.start(script).wait()
    }

    /// Runs a script that has to succeed.
    #[track_caller]
    pub fn run(&self, script: &str) -> String {
        match self.try_run(script) {
            Ok(output) => output,
            Err(output) => panic!("on {}: {script:.2000}\n{output}", self.name),
        }
    }

    /// Runs a script that has to succeed, and to print the text as output or as a message. Returns all that it has printed.
    #[track_caller]
    pub fn says(&self, script: &str, text: &str) -> String {
        let output = self.run(&format!("exec 2>&1\n{script}"));
        assert!(
            output.contains(text),
            "on {}, `{script}` has not said {text:?}:\n{output}",
            self.name
        );
        output
    }

    /// Runs a script that has to fail, and to print the text. Returns all that it has printed.
    #[track_caller]
    pub fn refuses(&self, script: &str, text: &str) -> String {
        match self.try_run(script) {
            Err(output) if output.contains(text) => output,
            result => panic!(
                "on {}, `{script}` has not failed with {text:?}:\n{result:?}",
                self.name
            ),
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

    /// Repeats a script until it prints the text, whether or not it fails. Returns what it has printed then.
    #[track_caller]
    pub fn until_it_says(&self, script: &str, text: &str) -> String {
        patiently(|| match self.try_run(script) {
            Ok(output) | Err(output) if output.contains(text) => Ok(output),
            Ok(output) | Err(output) => Err(format!(
                "on {}, `{script}` does not say {text:?}:\n{output}",
                self.name
            )),
        })
    }

    /// Starts a command, whose output goes to /run/NAME.log.
    pub fn spawn(&self, name: &str, command: &str) {
        self.run(&format!(
            "setsid {command} >>/run/{name}.log 2>&1 & echo $! >/run/{name}.pid"
        ));
    }

    /// [Spawns](Self::spawn) a command now and at each boot, on a machine that has no systemd to do so.
    pub fn enable(&self, name: &str, command: &str) {
        self.state
            .lock()
            .services
            .push((name.to_owned(), command.to_owned()));
        self.spawn(name, command);
    }

    /// Kills a service of [`enable`](Self::enable), and starts it again.
    pub fn restart(&self, name: &str) {
        self.stop(name, "KILL");
        self.start_service(name);
    }

    /// Starts an enabled service that was stopped.
    pub fn start_service(&self, name: &str) {
        let services = self.state.lock().services.clone();
        let (_, command) = services
            .iter()
            .find(|(known, _)| known == name)
            .expect("the service is enabled");
        self.spawn(name, command);
    }

    /// Makes `program` the `bosun` of a machine of namespaces, until its next boot.
    pub fn install(&self, program: &Path) {
        let mut copy = Command::new("cp");
        must(host::run(
            copy.arg(program)
                .arg(format!("/proc/{}/root/run/installed", self.pid())),
        ));
        self.run("mount --bind /run/installed /run/bin/bosun");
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
    #[expect(clippy::print_stderr, reason = "the test harness shows it with the failure")]
    fn drop(&mut self) {
        if std::thread::panicking() {
            eprint!("{}", self.last_log_lines());
        }
        // A machine that is off has no link.
        drop(self.port.as_ref().map(Port::unplug));
        drop(self.halt());
    }
}

#[track_caller]
fn must<T>(result: Result<T, String>) -> T {
    match result {
        Ok(value) => value,
        Err(error) => panic!("{error}"),
    }
}
