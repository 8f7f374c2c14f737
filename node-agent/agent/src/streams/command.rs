//! Forwards data between a client and a command, or a container's own program.

use std::time::Duration;

use bosun_proto::api::dialogue_input::Input;
use bosun_proto::api::dialogue_output::Output;
use bosun_proto::api::{DialogueInput, TerminalSize as Size};
use bosun_runtime::{
    ContainerId, Exec, ExecInput, ExecOutput, LogRequest, Runtime, StreamError, TerminalSize,
};
use futures::{Stream, StreamExt};
use tokio::sync::mpsc;
use tokio::time::timeout;
use tonic::Status;

use super::{Client, ClientGone};

/// How long a command may run after its client has disconnected and its input has ended. That is enough to read the
/// roughly 1 MiB that the runtime and the pipe can hold, and to finish writing a file.
const FINISHING_MAX: Duration = Duration::from_secs(30);

/// Returns when the client has received the command's exit code, or has disconnected, which ends the command. Only
/// with `stdin` does the command get data.
pub(super) async fn forward(
    client: &Client,
    exec: Exec,
    stdin: bool,
    input: &mut (impl Stream<Item = Result<DialogueInput, Status>> + Unpin),
) -> Result<(), ClientGone> {
    client.send(None).await?;
    let mut output = std::pin::pin!(forward_output(client, exec.output));
    let end = tokio::select! {
        result = &mut output => return result,
        end = forward_input(exec.input, stdin, input) => end,
    };
    match end {
        InputEnd::Complete => timeout(FINISHING_MAX, output).await.unwrap_or(Err(ClientGone)),
        InputEnd::Broken => Err(ClientGone),
    }
}

/// Sends the output of a container that has ended, and its exit code.
pub(super) async fn replay<R: Runtime>(
    client: &Client,
    runtime: &R,
    id: ContainerId,
    exit_code: i32,
) -> Result<(), ClientGone> {
    let request = LogRequest {
        pod_uid: id.pod_uid,
        container: id.container,
        run: Some(id.run),
        ..LogRequest::default()
    };
    let mut output = match runtime.logs(request).await {
        Ok(output) => output,
        Err(error) => return client.fail(error.to_string()).await,
    };
    client.send(None).await?;
    while let Some(piece) = output.recv().await {
        match piece {
            Ok(data) => client.send(Some(Output::Data(data))).await?,
            Err(error) => return client.fail(error.to_string()).await,
        }
    }
    client.send(Some(Output::ExitCode(exit_code))).await
}

/// How the client's input ended.
enum InputEnd {
    /// The client has disconnected, and everything it had sent was forwarded.
    Complete,
    /// The connection broke.
    Broken,
}

async fn forward_output(
    client: &Client,
    mut output: mpsc::Receiver<Result<ExecOutput, StreamError>>,
) -> Result<(), ClientGone> {
    while let Some(piece) = output.recv().await {
        match piece {
            Ok(ExecOutput::Stdout(data)) => client.send(Some(Output::Data(data))).await?,
            Ok(ExecOutput::Stderr(data)) => client.send(Some(Output::Stderr(data))).await?,
            Ok(ExecOutput::Ended(code)) => return client.send(Some(Output::ExitCode(code))).await,
            Err(error) => return client.fail(error.to_string()).await,
        }
    }
    client
        .fail("the exit code of the command is unknown".to_owned())
        .await
}

/// Forwards the client's input until it disconnects.
async fn forward_input(
    command: mpsc::Sender<ExecInput>,
    stdin: bool,
    input: &mut (impl Stream<Item = Result<DialogueInput, Status>> + Unpin),
) -> InputEnd {
    let mut command = Some(command);
    while let Some(Ok(DialogueInput { input })) = input.next().await {
        let piece = match input {
            Some(Input::Data(data)) if stdin => ExecInput::Data(data),
            // Some clients send 0 if their terminal has no size.
            Some(Input::Resize(size)) if size.columns > 0 && size.rows > 0 => {
                ExecInput::Resize(read_size(size))
            }
            Some(Input::End(_)) => {
                command = None;
                continue;
            }
            Some(Input::Left(_)) => {
                // The whole queue is free only when the runtime has taken everything.
                if let Some(open) = &command
                    && open.reserve_many(open.max_capacity()).await.is_err()
                {
                    tracing::trace!("a command has closed its input");
                }
                return InputEnd::Complete;
            }
            Some(Input::Start(_) | Input::Data(_) | Input::Resize(_)) | None => continue,
        };
        // An error means that the command has closed its input. Its end is reported by its output.
        if let Some(open) = &command
            && open.send(piece).await.is_err()
        {
            command = None;
        }
    }
    InputEnd::Broken
}

fn read_size(size: Size) -> TerminalSize {
    let fit = |number: u32| u16::try_from(number).unwrap_or(u16::MAX);
    TerminalSize {
        columns: fit(size.columns),
        rows: fit(size.rows),
    }
}

#[cfg(test)]
mod tests {
    use bosun_proto::api::ClientLeft;
    use futures::stream;

    use super::*;

    /// The result of [`forward`] and what the command reads, when a client sends two pieces and disconnects. The
    /// command reads slowly, and then exits or does not.
    async fn check(ends: bool) -> (Result<(), ClientGone>, Vec<ExecInput>) {
        let (sender, _relays) = mpsc::channel(4);
        let (input, mut words) = mpsc::channel(1);
        let (said, output) = mpsc::channel(1);
        let data = |text: &'static str| Input::Data(text.into());
        let inputs = [data("one"), data("two"), Input::Left(ClientLeft {})];
        let inputs = inputs.map(|input| Ok(DialogueInput { input: Some(input) }));
        let mut inputs = stream::iter(inputs).chain(stream::pending());
        let command = async {
            let mut heard = Vec::new();
            for _ in 0..2 {
                tokio::time::sleep(10 * FINISHING_MAX).await;
                heard.extend(words.recv().await);
            }
            assert_eq!(words.recv().await, None, "the input ends");
            if ends {
                said.send(Ok(ExecOutput::Ended(0))).await.unwrap();
            } else {
                said.closed().await;
            }
            heard
        };
        let client = Client { sender };
        tokio::join!(
            forward(&client, Exec { input, output }, true, &mut inputs),
            command
        )
    }

    #[tokio::test(start_paused = true)]
    async fn a_command_has_all_its_input_before_it_ends_with_its_client() {
        let words = ["one", "two"].map(|text| ExecInput::Data(text.into()));
        let (talked, heard) = check(true).await;
        assert!(talked.is_ok());
        assert_eq!(heard, words);
        let (talked, heard) = check(false).await;
        assert!(talked.is_err(), "it does not end by itself");
        assert_eq!(heard, words);
    }
}
