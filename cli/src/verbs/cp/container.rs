//! Copies to and from a running container, with its programs `tar`, `test` and `mkdir`. Names follow the rules of `cp -r`.

use super::archive;
use super::{Direction, Transfer};
use crate::command_context::CommandContext;
use crate::signals::Stop;
use anyhow::{Context as _, Result, bail, ensure};
use bosun_client::{Client, StreamReceiver, StreamSender};
use bosun_proto::api::dialogue_input::Input;
use bosun_proto::api::dialogue_output::Output;
use bosun_proto::api::{DataEnd, DialogueStart};
use bytes::Bytes;
use std::path::{Path, PathBuf};
use tokio::sync::mpsc;

/// How many chunks may wait between the disk and the network.
const CHUNKS_WAITING_MAX: usize = 16;
/// How much of a program's standard error is kept.
const ERROR_BYTES_MAX: usize = 4_096;

/// A running container.
pub(super) struct Container<'a> {
    pub(super) context: &'a CommandContext,
    pub(super) client: &'a Client,
    pub(super) stop: &'a Stop,
    /// Names the pod and the container.
    pub(super) start: DialogueStart,
}

/// How a program in the container has ended.
struct Exit {
    is_success: bool,
    errors: String,
}

impl Exit {
    fn check(self) -> Result<()> {
        ensure!(
            self.is_success,
            "the copy failed in the container: {}",
            self.errors.trim()
        );
        Ok(())
    }
}

impl Container<'_> {
    /// Carries out a transfer.
    pub(super) async fn copy(&self, transfer: Transfer<'_>) -> Result<()> {
        // No program shall take the path for an option.
        let remote = Path::new(".").join(transfer.remote).display().to_string();
        let is_folder = self.run(&["test", "-d", &remote], None).await?.is_success;
        let (parent, name) = split(&remote);
        match transfer.direction {
            Direction::Download if is_folder => {
                let words = ["tar", "-cf", "-", "-C", &remote, "."];
                self.download(&words, "", &archive::target(transfer.local, name)?)
                    .await
            }
            Direction::Download => {
                ensure!(!name.is_empty(), "the container has no folder {remote}");
                // -h follows a link such as `latest`.
                let words = ["tar", "-chf", "-", "-C", parent, &format!("./{name}")];
                self.download(&words, name, &archive::target(transfer.local, name)?)
                    .await
            }
            Direction::Upload if is_folder || remote.ends_with('/') || name.is_empty() => {
                self.upload(transfer.local, &remote, split(transfer.local).1)
                    .await
            }
            Direction::Upload => self.upload(transfer.local, parent, name).await,
        }
    }

    /// Moves `member` of the archive that a command prints to `target`, after the command has succeeded.
    async fn download(&self, words: &[&str], member: &str, target: &Path) -> Result<()> {
        let host = &self.context.host;
        let unwritable = || format!("cannot write {}", target.display());
        let staging =
            archive::Staging::near(target, &host.entropy.uuid().to_string()).with_context(unwritable)?;
        let (sender, receiver) = mpsc::channel(CHUNKS_WAITING_MAX);
        let folder = staging.content();
        let unpacking = host
            .workers
            .run("bosun-unpack", move || archive::unpack(receiver, &folder));
        let (exit, unpacked) = tokio::join!(self.run(words, Some(sender)), unpacking);
        match exit {
            // The worker has stopped first, and knows why.
            Err(error) if error.is::<mpsc::error::SendError<Bytes>>() => {}
            // GNU tar fails for a log that grows, although its archive is whole.
            Ok(exit)
                if exit
                    .errors
                    .lines()
                    .all(|line| line.ends_with("file changed as we read it")) =>
            {
                self.context.terminal.warning(exit.errors.trim());
            }
            exit => exit?.check()?,
        }
        for path in unpacked?.with_context(unwritable)? {
            let path = path.to_string_lossy();
            let warning = format!(
                "{} is left out, because it is a named pipe or a device",
                path.escape_debug()
            );
            self.context.terminal.warning(&warning);
        }
        staging.finish(member, target).with_context(unwritable)
    }

    async fn upload(&self, local: &str, folder: &str, name: &str) -> Result<()> {
        // tar would replace an existing link to a folder, and change the mode of an existing folder.
        let target = format!("{folder}/{name}");
        let joins = archive::is_folder(Path::new(local))
            && self.run(&["test", "-d", &target], None).await?.is_success;
        let (folder, name) = if joins {
            (target.as_str(), "")
        } else {
            (folder, name)
        };
        self.run(&["mkdir", "-p", folder], None).await?.check()?;
        // With -o, the files belong to the container's user.
        let start = DialogueStart {
            stdin: true,
            ..self.start.clone()
        };
        let (input, output) = self.exec(start, &["tar", "-xof", "-", "-C", folder]).await?;
        let (sender, mut receiver) = mpsc::channel(CHUNKS_WAITING_MAX);
        let (source, name) = (PathBuf::from(local), name.to_owned());
        let packing = self
            .context
            .host
            .workers
            .run("bosun-pack", move || archive::pack(&source, &name, sender));
        let packing = async { packing.await?.with_context(|| format!("cannot read {local}")) };
        let sending = async {
            while let Some(chunk) = receiver.recv().await {
                // If tar has ended, its exit says why.
                if input.send(Input::Data(chunk)).await.is_err() {
                    tracing::debug!("tar has ended before its input");
                }
            }
            input.send(Input::End(DataEnd {})).await.unwrap_or_default();
            anyhow::Ok(())
        };
        tokio::try_join!(packing, sending, async { self.wait(output, None).await?.check() })?;
        Ok(())
    }

    async fn run(&self, words: &[&str], stdout: Option<mpsc::Sender<Bytes>>) -> Result<Exit> {
        let (_input, output) = self.exec(self.start.clone(), words).await?;
        self.wait(output, stdout).await
    }

    async fn exec(&self, mut start: DialogueStart, words: &[&str]) -> Result<(StreamSender, StreamReceiver)> {
        // GNU tar reads a backslash in a name as an escape. The tar of BusyBox does not, and would refuse the option.
        let is_escaped = words[0] == "tar" && words.iter().any(|word| word.contains('\\'));
        let prefix = ["env", "TAR_OPTIONS=--no-unquote"].iter().filter(|_| is_escaped);
        start.command = prefix.chain(words).map(|&word| word.to_owned()).collect();
        let streams = self.client.exec(start).await;
        streams.with_context(|| format!("cannot run {} in pod {}", words[0], self.start.pod))
    }

    async fn wait(&self, mut output: StreamReceiver, stdout: Option<mpsc::Sender<Bytes>>) -> Result<Exit> {
        let mut errors = Vec::new();
        loop {
            let next = tokio::select! {
                biased;
                () = self.stop.requested() => bail!("the copy was interrupted"),
                next = output.next() => next?,
            };
            match next.context("the connection ended before the copy did")? {
                Output::Data(data) => {
                    if let Some(stdout) = &stdout {
                        stdout.send(data).await?;
                    }
                }
                Output::Stderr(data) => {
                    errors.extend_from_slice(&data);
                    errors.truncate(ERROR_BYTES_MAX);
                }
                Output::ExitCode(code) => {
                    let errors = if errors.is_empty() {
                        format!("exit code {code}")
                    } else {
                        String::from_utf8_lossy(&errors).into_owned()
                    };
                    return Ok(Exit {
                        is_success: code == 0,
                        errors,
                    });
                }
                Output::End(_) => {}
            }
        }
    }
}

/// The parent and the name of a path. The name is empty if the path means the content of a folder, as `logs/.` does.
fn split(path: &str) -> (&str, &str) {
    let path = path.trim_end_matches('/');
    let (parent, name) = path.split_at(path.rfind('/').map_or(0, |slash| slash + 1));
    (parent, if matches!(name, "." | "..") { "" } else { name })
}
