//! Replays the log of a container that ended before an attached client received anything.

use bosun_host::WallTime;
use tokio::sync::mpsc;

use crate::container::ContainerId;
use crate::interface::Runtime;
use crate::logs::LogRequest;
use crate::streams::{Exec, ExecOutput, pass_on};

/// Pieces of output that may wait for a slow client.
const PIECES_MAX: usize = 4;

/// Forwards the output of an attached container. If the container ends without any, the client first gets its log from
/// `since` on: the container may have ended while the client was being attached.
pub(crate) fn replay_if_silent<R: Runtime + Clone>(
    runtime: &R,
    id: &ContainerId,
    since: WallTime,
    attached: Exec,
) -> Exec {
    let Exec { input, mut output } = attached;
    let (sender, replayed) = mpsc::channel(PIECES_MAX);
    let runtime = runtime.clone();
    let request = LogRequest {
        pod_uid: id.pod_uid.clone(),
        container: id.container.clone(),
        run: Some(id.run),
        since: Some(since),
        ..LogRequest::default()
    };
    bosun_host::spawn(async move {
        let first = tokio::select! {
            first = output.recv() => first,
            () = sender.closed() => return,
        };
        if let Some(Ok(ExecOutput::Ended(_))) = first
            && let Ok(mut log) = runtime.logs(request).await
        {
            while let Some(Ok(piece)) = log.recv().await
                && sender.send(Ok(ExecOutput::Stdout(piece))).await.is_ok()
            {}
        }
        if let Some(first) = first
            && sender.send(first).await.is_ok()
        {
            pass_on(&mut output, &sender).await;
        }
    });
    Exec {
        input,
        output: replayed,
    }
}
