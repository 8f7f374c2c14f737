//! What cron takes from its machine: files, users, the time zone and variables.
#![expect(
    clippy::disallowed_methods,
    reason = "an import reads this machine once, at the edge, and a crontab may be a pipe"
)]

use super::line::{self, Dialect, Line};
use crate::host_names::hostname;
use crate::output::terminal::Terminal;
use anyhow::{Context as _, Result, ensure};
use std::cell::RefCell;
use std::collections::BTreeMap;
use std::fs;
use std::io::{self, Read};
use std::path::{Path, PathBuf};
use std::process::Command;

/// The largest crontab.
const FILE_BYTES_MAX: u64 = 1 << 20;
/// The files whose variables PAM gives to the commands of cron.
const VARIABLE_FILES: [&str; 2] = ["/etc/environment", "/etc/default/locale"];
/// The endings of backups, which cronie skips in a folder.
const BACKUP_ENDINGS: [&str; 4] = ["~", ".rpmsave", ".rpmorig", ".rpmnew"];

/// An account of this machine.
#[derive(Clone, Debug)]
pub(super) struct User {
    pub(super) uid: u32,
    pub(super) gid: u32,
    /// The supplementary groups.
    pub(super) groups: Vec<u32>,
    pub(super) home: String,
}

/// What tells this machine from others. An agent reports both ids in its Node. An id that the machine lacks is empty.
pub(super) struct Identity {
    pub(super) hostname: String,
    pub(super) machine_id: String,
    pub(super) boot_id: String,
}

impl Identity {
    pub(super) fn read() -> Self {
        let read = |path| fs::read_to_string(path).unwrap_or_default().trim().to_owned();
        Self {
            hostname: hostname(),
            machine_id: read("/etc/machine-id"),
            boot_id: read("/proc/sys/kernel/random/boot_id"),
        }
    }
}

/// The machine on which cron has run the crontabs.
pub(super) struct Machine {
    pub(super) dialect: Dialect,
    /// The variables of all commands, unless a crontab sets others.
    pub(super) variables: BTreeMap<String, String>,
    /// The users that were looked up.
    users: RefCell<BTreeMap<String, Option<User>>>,
    /// Whether the shell knows a command, for each PATH and name that was looked up.
    commands: RefCell<BTreeMap<(String, String), bool>>,
}

impl Machine {
    /// Reads the settings of this machine.
    pub(super) fn read() -> Self {
        let is_busybox =
            fs::canonicalize("/usr/sbin/crond").is_ok_and(|program| program.ends_with("busybox"));
        let (dialect, path) = if is_busybox {
            // Its commands inherit the PATH of the service.
            (
                Dialect::Busybox,
                "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin",
            )
        } else if Path::new("/etc/debian_version").exists() {
            (Dialect::Debian, "/usr/bin:/bin")
        } else {
            (Dialect::Cronie, "/usr/bin:/bin")
        };
        let defaults = [("SHELL", "/bin/sh"), ("PATH", path)];
        let mut variables = BTreeMap::from(defaults.map(|(name, value)| (name.to_owned(), value.to_owned())));
        for path in VARIABLE_FILES {
            for text in fs::read_to_string(path).unwrap_or_default().lines() {
                if let Ok(Line::Variable { name, value }) = line::parse(text.trim_start_matches("export ")) {
                    variables.insert(name, value);
                }
            }
        }
        Self {
            dialect,
            variables,
            users: RefCell::default(),
            commands: RefCell::default(),
        }
    }

    /// The user of this name.
    pub(super) fn user(&self, name: &str) -> Result<User> {
        let mut users = self.users.borrow_mut();
        let user = users.entry(name.to_owned()).or_insert_with(|| look_up(name));
        user.clone().with_context(|| {
            format!("this machine has no user {name:?}; import the file on the machine where cron runs it")
        })
    }

    /// Whether a word has the form of a user's name, and is no command for a shell with this PATH.
    pub(super) fn may_be_user(&self, word: &str, path: &str) -> bool {
        let is_command = || {
            let mut shell = Command::new("/bin/sh");
            shell.args(["-c", r#"command -v "$0""#, word]).env("PATH", path);
            shell.output().is_ok_and(|output| output.status.success())
        };
        let mut commands = self.commands.borrow_mut();
        is_user_name(word)
            && !*commands
                .entry((path.to_owned(), word.to_owned()))
                .or_insert_with(is_command)
    }

    /// The paths, with each folder replaced by the files in it that cron reads.
    pub(super) fn crontabs_in(&self, paths: &[PathBuf], terminal: Terminal) -> Result<Vec<PathBuf>> {
        let mut files = Vec::new();
        for path in paths {
            if !path.is_dir() {
                files.push(path.clone());
                continue;
            }
            let names: io::Result<Vec<_>> = path
                .read_dir()
                .and_then(|entries| entries.map(|entry| Ok(entry?.file_name())).collect());
            let mut names = names.with_context(|| format!("cannot read the folder {}", path.display()))?;
            names.sort();
            for name in names {
                let file = path.join(&name);
                if file.is_file() && self.reads(&name.to_string_lossy()) {
                    files.push(file);
                } else {
                    terminal.note(&format!(
                        "{}: skipped, as cron would in /etc/cron.d",
                        file.display()
                    ));
                }
            }
        }
        Ok(files)
    }

    fn reads(&self, name: &str) -> bool {
        match self.dialect {
            Dialect::Debian => name
                .chars()
                .all(|char| char.is_ascii_alphanumeric() || "-_".contains(char)),
            Dialect::Busybox => self.user(name).is_ok(),
            Dialect::Cronie => {
                !name.starts_with(['.', '#']) && !BACKUP_ENDINGS.iter().any(|end| name.ends_with(end))
            }
        }
    }
}

/// The content of a file, or of standard input for `-`.
pub(super) fn read_crontab(path: &Path) -> Result<Vec<u8>> {
    let reader: Box<dyn Read> = if path == Path::new("-") {
        Box::new(io::stdin())
    } else {
        Box::new(fs::File::open(path)?)
    };
    let mut bytes = Vec::new();
    reader.take(FILE_BYTES_MAX + 1).read_to_end(&mut bytes)?;
    ensure!(
        bytes.len() as u64 <= FILE_BYTES_MAX,
        "it has more than {FILE_BYTES_MAX} bytes, the limit for a crontab; split it"
    );
    Ok(bytes)
}

/// The absolute path of a crontab; `None` for a pipe. A link keeps its name, because `current` may lead to another release each time.
pub(super) fn full_path(path: &Path) -> Option<PathBuf> {
    let path = if path == Path::new("-") {
        Path::new("/dev/stdin")
    } else {
        path
    };
    let is_indirect = path.starts_with("/dev") || path.iter().any(|part| part == "..");
    let full = if is_indirect {
        fs::canonicalize(path)
    } else {
        std::path::absolute(path)
    };
    full.ok().filter(|full| full.is_file())
}

/// The name of the machine's time zone. The variable TZ of this process does not count, because cron does not have it.
pub(super) fn time_zone() -> Result<String> {
    let linked = match fs::read_link("/etc/localtime") {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok("UTC".to_owned()),
        link => link.ok().and_then(|link| {
            Some(
                link.to_str()?
                    .split_once("zoneinfo/")?
                    .1
                    .trim_start_matches('/')
                    .to_owned(),
            )
        }),
    };
    linked
        .or_else(|| Some(fs::read_to_string("/etc/timezone").ok()?.trim().to_owned()))
        .context("cannot find the time zone of this machine; add --time-zone, such as Europe/Berlin")
}

/// Whether this machine has the folder.
pub(super) fn has_folder(path: &str) -> bool {
    Path::new(path).is_dir()
}

/// The name of the user who runs this program.
pub(super) fn own_name() -> Result<String> {
    shell_output("id -un").context("cannot find your user name; add --user NAME")
}

/// Asks the system's programs, because users of a directory service are not in /etc/passwd.
fn look_up(name: &str) -> Option<User> {
    // The name becomes part of a script: `~name` works only without quotes.
    if !is_user_name(name) {
        return None;
    }
    let output = shell_output(&format!(
        "id -u {name} && id -g {name} && id -G {name} && echo ~{name}"
    ))?;
    let mut lines = output.lines();
    let uid = lines.next()?.parse().ok()?;
    let gid: u32 = lines.next()?.parse().ok()?;
    let groups = lines
        .next()?
        .split(' ')
        .filter_map(|group| group.parse::<u32>().ok());
    Some(User {
        uid,
        gid,
        groups: groups.filter(|group| *group != gid).collect(),
        home: lines.next()?.to_owned(),
    })
}

fn is_user_name(word: &str) -> bool {
    word.starts_with(|first: char| first.is_ascii_alphabetic() || first == '_')
        && word
            .chars()
            .all(|char| char.is_ascii_alphanumeric() || "-_.@".contains(char))
}

fn shell_output(script: &str) -> Option<String> {
    let output = Command::new("/bin/sh").args(["-c", script]).output().ok()?;
    output
        .status
        .success()
        .then(|| String::from_utf8_lossy(&output.stdout).trim().to_owned())
}

/// The path of this program, which the PATH of cron may lack.
pub(super) fn own_program() -> Result<String> {
    Ok(std::env::current_exe()
        .context("cannot find this program")?
        .display()
        .to_string())
}
