//! Finds the processes of a machine among those of this one, by `/proc`.

use std::collections::BTreeMap;
use std::ffi::OsStr;
use std::os::unix::ffi::OsStrExt;
use std::path::{Path, PathBuf};

/// The variable that each container has: the path of its output, whose folder is named after the uid of its pod.
const OUTPUT_VARIABLE: &[u8] = b"BOSUN_OUTPUT=";
/// Where control groups are mounted.
const CGROUPS: &str = "/sys/fs/cgroup";

/// A process of a machine.
#[derive(Clone, Debug)]
pub struct Entry {
    /// Its process id.
    pub pid: i32,
    /// It is the server, the agent, the supervisor or the network daemon.
    pub(crate) is_bosun: bool,
    /// The output of its container, if it belongs to one.
    pub output: Option<PathBuf>,
    /// A signal has stopped it.
    is_stopped: bool,
}

/// The living processes that have their files below `directory`: those of `program`, containers, and all that these have started.
pub fn below(program: &Path, directory: &Path) -> Vec<Entry> {
    let entries = std::fs::read_dir("/proc").into_iter().flatten();
    let pids = entries.filter_map(|entry| entry.ok()?.file_name().to_str()?.parse::<i32>().ok());
    let (mut found, mut children) = (Vec::new(), BTreeMap::<i32, Vec<Entry>>::new());
    for pid in pids.filter(|pid| pid.unsigned_abs() != std::process::id()) {
        let stat = String::from_utf8_lossy(&read(pid, "stat")).into_owned();
        // The name before them may have spaces and brackets.
        let mut fields = stat
            .rsplit_once(')')
            .map_or("", |(_, rest)| rest)
            .split_whitespace();
        let (Some(state), Some(Ok(parent))) = (fields.next(), fields.next().map(str::parse)) else {
            continue;
        };
        let is_inside = |path: &&[u8]| Path::new(OsStr::from_bytes(path)).starts_with(directory);
        let environment = read(pid, "environ");
        let inside = |name: &[u8]| {
            let mut variables = environment.split(|byte| *byte == 0);
            variables.find_map(|variable| variable.strip_prefix(name).filter(is_inside))
        };
        let output = inside(OUTPUT_VARIABLE);
        // The network daemon outlives its agent, and has no path among its arguments.
        let is_daemon = output.is_none() && inside(b"HOME=").is_some();
        let is_program = executable(pid).trim_end_matches(" (deleted)") == program.as_os_str();
        let process = Entry {
            pid,
            is_bosun: is_program
                && (is_daemon
                    || read(pid, "cmdline")
                        .split(|byte| *byte == 0)
                        .any(|word| is_inside(&word))),
            output: output.map(|path| OsStr::from_bytes(path).into()),
            is_stopped: matches!(state, "T" | "t"),
        };
        match state {
            "Z" | "X" => {}
            _ if process.is_bosun || process.output.is_some() => found.push(process),
            _ => children.entry(parent).or_default().push(process),
        }
    }
    // Programs may clear or overwrite their environment.
    let mut next = 0;
    while let Some(parent) = found.get(next).cloned() {
        for mut child in children.remove(&parent.pid).unwrap_or_default() {
            child.output.clone_from(&parent.output);
            found.push(child);
        }
        next += 1;
    }
    assign_to_images(&mut found);
    found
}

/// In a container from an image, only init has the variable. The other processes are children of the supervisor, and init's /proc
/// shows their PID namespace.
fn assign_to_images(processes: &mut [Entry]) {
    let is_unassigned = |process: &Entry| !process.is_bosun && process.output.is_none();
    if !processes.iter().any(is_unassigned) {
        return;
    }
    let namespace = |process: PathBuf| std::fs::read_link(process.join("ns/pid")).ok();
    let mut outputs = BTreeMap::new();
    for init in processes
        .iter()
        .filter(|process| process.output.is_some() && process.is_init())
    {
        let seen = std::fs::read_dir(format!("/proc/{}/root/proc", init.pid))
            .into_iter()
            .flatten();
        let seen: Vec<_> = seen.filter_map(|entry| namespace(entry.ok()?.path())).collect();
        // An init that has not mounted its own /proc yet sees all processes.
        if namespace("/proc/self".into()).is_some_and(|own| !seen.contains(&own)) {
            outputs.extend(seen.into_iter().map(|namespace| (namespace, init.output.clone())));
        }
    }
    for process in processes.iter_mut().filter(|process| is_unassigned(process)) {
        process.output =
            namespace(format!("/proc/{}", process.pid).into()).and_then(|own| outputs.get(&own)?.clone());
    }
}

impl Entry {
    /// The uid of its pod. The init process of a container has none: it is Bosun's, and is not paused with the container.
    pub fn pod(&self) -> Option<&str> {
        let uid = self.output.as_ref()?.parent()?.file_name()?.to_str()?;
        (!self.is_init()).then_some(uid)
    }

    /// Whether it is neither stopped nor frozen.
    pub fn is_running(&self) -> bool {
        let is_frozen = |group: &PathBuf| {
            let says = |file, value: &str| {
                std::fs::read_to_string(group.join(file)).is_ok_and(|text| text.trim() == value)
            };
            says("freezer.state", "FROZEN") || says("cgroup.freeze", "1")
        };
        !self.is_stopped && !self.control_groups().iter().any(is_frozen)
    }

    fn is_init(&self) -> bool {
        executable(self.pid).starts_with("/memfd:")
    }

    /// The folders of the control groups that a supervisor has created for its container.
    pub(crate) fn control_groups(&self) -> Vec<PathBuf> {
        let of_pod = self
            .output
            .as_ref()
            .and_then(|output| output.parent()?.file_name()?.to_str());
        let lines = String::from_utf8_lossy(&read(self.pid, "cgroup")).into_owned();
        let mut groups = Vec::new();
        for line in lines.lines() {
            if let [_, controllers, path] = line.splitn(3, ':').collect::<Vec<_>>()[..]
                && of_pod.is_some_and(|uid| path.contains(uid))
            {
                // Beside version 1, version 2 is mounted at "unified".
                let mounts =
                    [controllers, "unified"].map(|mount| PathBuf::from(format!("{CGROUPS}/{mount}{path}")));
                groups.extend(mounts.into_iter().find(|group| group.is_dir()));
            }
        }
        groups
    }
}

/// Empty if the process is gone, or is somebody else's.
fn read(pid: i32, file: &str) -> Vec<u8> {
    std::fs::read(format!("/proc/{pid}/{file}")).unwrap_or_default()
}

fn executable(pid: i32) -> String {
    let link = std::fs::read_link(format!("/proc/{pid}/exe")).unwrap_or_default();
    link.to_string_lossy().into_owned()
}
