//! Copies to and from a running container, with its own programs. Names follow the rules of `cp -r`.

use super::{Direction, Transfer};
use super::{archive, pack};
use crate::command_context::CommandContext;
use crate::signals::Stop;
use anyhow::{Context as _, Result, bail, ensure};
use bosun_client::{Client, StreamReceiver, StreamSender};
use bosun_proto::api::dialogue_input::Input;
use bosun_proto::api::dialogue_output::Output;
use bosun_proto::api::{DataEnd, DialogueStart};
use bytes::Bytes;
use std::io::Write;
use std::path::{Path, PathBuf};
use tokio::sync::mpsc;

/// How many chunks may wait between the disk and the network.
const CHUNKS_WAITING_MAX: usize = 16;
/// How much of a program's standard error is kept.
const ERROR_BYTES_MAX: usize = 4_096;

/// The script that receives an upload.
const RECEIVE: &str = include_str!("receive.sh");

/// A running container.
pub(in crate::verbs) struct Container<'a> {
    pub(in crate::verbs) context: &'a CommandContext,
    pub(in crate::verbs) client: &'a Client,
    pub(in crate::verbs) stop: &'a Stop,
    /// Names the pod and the container.
    pub(in crate::verbs) start: DialogueStart,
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
                self.check_size(&remote).await?;
                // -h follows a link such as `latest`.
                let words = ["tar", "-chf", "-", "-C", parent, &format!("./{name}")];
                self.download(&words, name, &archive::target(transfer.local, name)?)
                    .await
            }
            Direction::Upload if is_folder || remote.ends_with('/') || name.is_empty() => {
                let target = format!("{remote}/{}", split(transfer.local).1);
                self.upload(transfer, &target).await
            }
            Direction::Upload => self.upload(transfer, &remote).await,
        }
    }

    /// Refuses a file that has content but reports no size, as those of /proc do. tar would send it empty.
    async fn check_size(&self, path: &str) -> Result<()> {
        let script = r#"[ -f "$0" ] && [ ! -s "$0" ] && grep -q '' "$0" && [ ! -s "$0" ]"#;
        let exit = self.run(&["sh", "-c", script, path], None).await;
        ensure!(
            !exit.is_ok_and(|exit| exit.is_success),
            "cannot copy {path}, because it does not report its size; use `bosun exec POD -- cat {path}`"
        );
        Ok(())
    }

    /// Moves `member` of the archive that a command prints to `target`, after the command has succeeded.
    async fn download(&self, words: &[&str], member: &str, target: &Path) -> Result<()> {
        let host = &self.context.host;
        let unwritable = || format!("cannot write {}", target.display());
        let staging = archive::Staging::near(target, &self.staging_name()).with_context(unwritable)?;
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
        self.warn_of(&unpacked?.with_context(unwritable)?, "a named pipe or a device");
        staging.finish(member, target).with_context(unwritable)
    }

    fn staging_name(&self) -> String {
        format!(".bosun-cp-{}", self.context.host.entropy.uuid())
    }

    fn warn_of(&self, left_out: &[PathBuf], kinds: &str) {
        for path in left_out {
            let path = path.to_string_lossy();
            let warning = format!("{} is left out, because it is {kinds}", path.escape_debug());
            self.context.terminal.warning(&warning);
        }
    }

    async fn upload(&self, transfer: Transfer<'_>, target: &str) -> Result<()> {
        let words = [
            "sh",
            "-c",
            RECEIVE,
            "sh",
            target,
            &self.staging_name(),
            &transfer.overwrites.to_string(),
        ];
        let source = PathBuf::from(transfer.local);
        let pack = move |output| {
            pack::pack(&source, output).with_context(|| format!("cannot read {}", source.display()))
        };
        self.warn_of(&self.feed(&words, pack).await?, "a socket or a device");
        Ok(())
    }

    /// Runs a command that prints little, and fails if it does.
    pub(in crate::verbs) async fn output_of(&self, words: &[&str]) -> Result<String> {
        let (sender, mut receiver) = mpsc::channel(CHUNKS_WAITING_MAX);
        self.run(words, Some(sender)).await?.check()?;
        let chunks: Vec<Bytes> = std::iter::from_fn(|| receiver.try_recv().ok()).collect();
        Ok(String::from_utf8_lossy(&chunks.concat()).into_owned())
    }

    /// Runs a command whose input a worker writes. Fails if either does.
    pub(in crate::verbs) async fn feed<T: Send + 'static>(
        &self,
        words: &[&str],
        write: impl FnOnce(Box<dyn Write>) -> Result<T> + Send + 'static,
    ) -> Result<T> {
        let start = DialogueStart {
            stdin: true,
            ..self.start.clone()
        };
        let (input, output) = self.exec(start, words).await?;
        let (sender, mut receiver) = mpsc::channel(CHUNKS_WAITING_MAX);
        let packing = self
            .context
            .host
            .workers
            .run("bosun-pack", move || write(archive::writer(sender)));
        let sending = async {
            while let Some(chunk) = receiver.recv().await {
                // If the script has ended, its exit says why.
                if input.send(Input::Data(chunk)).await.is_err() {
                    tracing::debug!("the script has ended before its input");
                }
            }
        };
        let mut packed = None;
        let feeding = async {
            packed = Some(tokio::join!(packing, sending).0?);
            // Also after a failure, so that the script removes what has arrived.
            input.send(Input::End(DataEnd {})).await.unwrap_or_default();
            anyhow::Ok(())
        };
        let received = tokio::try_join!(feeding, async { self.wait(output, None).await?.check() });
        let packed = packed.transpose()?;
        received?;
        packed.context("the command has ended before its input")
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
