//! Calls Docker and Docker Compose on this machine.

use anyhow::{Context as _, Result, bail, ensure};
use serde_json::Value;
use std::path::PathBuf;
use std::process::{Child, ChildStdout, Command, Output, Stdio};

/// The ways to call Compose.
const PROGRAMS: [&[&str]; 2] = [&["docker", "compose"], &["docker-compose"]];

/// Compose, with the options that choose a project.
pub(in crate::verbs) struct Compose(Vec<String>);

impl Compose {
    pub(super) fn find(files: &[PathBuf], profiles: &[String]) -> Result<Self> {
        // Version 1 has no JSON output.
        let is_usable = |program: &&[&str]| {
            let version = run(Command::new(program[0])
                .args(&program[1..])
                .args(["version", "--short"]));
            version.is_ok_and(|version| !version.starts_with("1."))
        };
        let Some(program) = PROGRAMS.into_iter().find(is_usable) else {
            bail!(
                "this needs Docker Compose 2 or newer, as `docker compose` or `docker-compose`; see https://docs.docker.com/compose/install/"
            );
        };
        let files = files
            .iter()
            .flat_map(|file| ["-f".to_owned(), file.display().to_string()]);
        let profiles = profiles
            .iter()
            .flat_map(|name| ["--profile".to_owned(), name.clone()]);
        Ok(Self(
            program
                .iter()
                .map(|word| (*word).to_owned())
                .chain(files)
                .chain(profiles)
                .collect(),
        ))
    }

    /// Lets Compose work out its answer while this program goes on, because each call reads the whole project.
    pub(in crate::verbs) fn ask_later(&self, arguments: &[&str]) -> impl FnOnce() -> Result<String> + use<> {
        let mut command = self.command(arguments);
        let child = command
            .stdin(Stdio::null())
            .stdout(Stdio::piped())
            .stderr(Stdio::piped())
            .spawn();
        move || text_of(&command, child.and_then(Child::wait_with_output))
    }

    /// What Compose prints. Its messages, as about a variable that is not set, go straight to the user.
    pub(super) fn ask_aloud(&self, arguments: &[&str]) -> Result<String> {
        run(self.command(arguments).stderr(Stdio::inherit()))
    }

    /// Runs a subcommand that shows its progress.
    pub(in crate::verbs) fn show(&self, arguments: &[&str]) -> Result<()> {
        run(self
            .command(arguments)
            .stdout(std::io::stderr())
            .stderr(Stdio::inherit()))
        .map(drop)
    }

    fn command(&self, arguments: &[&str]) -> Command {
        let mut command = Command::new(&self.0[0]);
        command.args(&self.0[1..]).args(arguments);
        command
    }
}

/// The program `docker` with these arguments.
pub(in crate::verbs) fn command(arguments: &[&str]) -> Command {
    let mut command = Command::new("docker");
    command.args(arguments);
    command
}

/// What Docker prints for these arguments.
pub(in crate::verbs) fn ask(arguments: &[&str]) -> Result<String> {
    run(&mut command(arguments))
}

/// What Docker knows of an image, a volume or a container. `None` if it has none, or does not run.
pub(in crate::verbs) fn inspect(kind: &str, name: &str) -> Option<Value> {
    let found: Vec<Value> = serde_json::from_str(&ask(&[kind, "inspect", "--", name]).ok()?).ok()?;
    found.into_iter().next()
}

/// Runs a command, and lets `read` take its output. Fails if the command does, because that output is then incomplete.
pub(in crate::verbs) fn read_output<T>(
    mut command: Command,
    read: impl FnOnce(ChildStdout) -> Result<T>,
) -> Result<T> {
    let mut child = command
        .stdin(Stdio::null())
        .stdout(Stdio::piped())
        .spawn()
        .context("cannot run docker")?;
    let result = read(child.stdout.take().context("docker has no output")?);
    let status = child.wait()?;
    ensure!(
        status.success() || result.is_err(),
        "docker has failed: its message is above"
    );
    result
}

fn run(command: &mut Command) -> Result<String> {
    let output = command.stdin(Stdio::null()).output();
    text_of(command, output)
}

fn text_of(command: &Command, output: std::io::Result<Output>) -> Result<String> {
    let program = command.get_program().to_string_lossy();
    let output = output.with_context(|| format!("cannot run {program}"))?;
    let message = String::from_utf8_lossy(&output.stderr);
    ensure!(
        output.status.success(),
        "{program} has failed: {}",
        if message.is_empty() {
            "its message is above"
        } else {
            message.trim()
        }
    );
    Ok(String::from_utf8_lossy(&output.stdout).into_owned())
}

/// A container that never runs. `docker cp` reads its image and mounts as root, so it also gets files that the user cannot read.
pub(in crate::verbs) struct Reader(String);

impl Reader {
    /// `mount` is empty, or a value of `--mount`.
    pub(in crate::verbs) fn of(image: &str, mount: &str) -> Result<Self> {
        let mut create = command(&["create", "--pull=never", "--network=none", "--entrypoint=unused"]);
        create
            .args((!mount.is_empty()).then(|| format!("--mount={mount}")))
            .args(["--", image]);
        Ok(Self(run(&mut create)?.trim().to_owned()))
    }

    /// The command that prints a tar archive of a path.
    pub(in crate::verbs) fn archive(&self, path: &str) -> Command {
        command(&["cp", "--follow-link", &format!("{}:{path}", self.0), "-"])
    }
}

impl Drop for Reader {
    fn drop(&mut self) {
        // Only anonymous volumes go with it.
        if let Err(error) = ask(&["rm", "--volumes", &self.0]) {
            tracing::warn!(%error, "cannot remove a temporary container");
        }
    }
}
