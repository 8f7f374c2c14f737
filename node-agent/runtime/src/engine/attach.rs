//! Joins the two connections by which a client is attached to a container: one for output, one for input. Engines close
//! a whole connection when its input ends, but the client wants the output until the container ends.

use tokio::sync::mpsc;

use crate::streams::{Exec, ExecInput, INPUT_CHUNKS_MAX};

/// Makes one stream of both. Terminal sizes go to the connection for output, which stays open until the container ends.
pub(crate) fn join_attached(output: Exec, input: Exec) -> Exec {
    let (sender, mut pieces) = mpsc::channel(INPUT_CHUNKS_MAX);
    let (sizes, stdin) = (output.input, input.input);
    // The connection for input closes when this is dropped.
    let connection = input.output;
    bosun_host::spawn(async move {
        let pass_on = async {
            while let Some(piece) = pieces.recv().await {
                let to = match piece {
                    ExecInput::Data(_) => &stdin,
                    ExecInput::Resize(_) => &sizes,
                };
                // An error means that the container reads no more. It may still write.
                drop(to.send(piece).await);
            }
        };
        tokio::select! {
            () = pass_on => {}
            () = sizes.closed() => return,
        }
        drop(stdin);
        sizes.closed().await;
        drop(connection);
    });
    Exec {
        input: sender,
        output: output.output,
    }
}
