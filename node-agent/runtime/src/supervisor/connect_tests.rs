//! A supervisor with which the agent cannot work.
#![expect(clippy::disallowed_methods, reason = "writes a real file")]

use std::sync::Arc;

use bosun_host::Host;
use bosun_proto::supervisor::{Hello, Welcome};
use tokio::sync::mpsc;

use super::message_stream::MessageStream;
use super::{Lifetime, StartSupervisor, SupervisedRuntime, pid_path, socket_path};
use crate::interface::Runtime;
use crate::selection::RuntimeKind;

#[tokio::test]
async fn an_incompatible_or_silent_supervisor_is_an_error_that_says_what_to_do() {
    let directory = tempfile::tempdir().unwrap();
    let listener = Host::system()
        .network
        .listen_local(&socket_path(directory.path()))
        .await
        .unwrap();
    let foreign = async {
        let mut stream = MessageStream::new(listener.accept().await.unwrap());
        stream.get::<Hello>().await.unwrap().unwrap();
        stream.put(&Welcome {
            protocol: 99,
            version: "9.9.9".to_owned(),
            pid: 4711,
            abilities: 0,
            ..Welcome::default()
        });
        stream.flush().await.unwrap();
    };
    let recover = || async {
        let start: StartSupervisor = Arc::new(|| panic!("a supervisor listens already"));
        let runtime = SupervisedRuntime::new(
            Host::system(),
            directory.path(),
            &RuntimeKind::Process,
            start,
            Lifetime::TheirOwn,
        );
        let (sender, _events) = mpsc::channel(1);
        runtime.recover(sender).await.unwrap_err().to_string()
    };
    let (refusal, ()) = tokio::join!(recover(), foreign);
    for part in ["9.9.9", "`kill 4711`", "cannot work with it"] {
        assert!(refusal.contains(part), "{refusal}");
    }

    std::fs::write(pid_path(directory.path()), "4712").unwrap();
    tokio::time::pause();
    let refusal = recover().await;
    assert!(
        refusal.contains("kill -CONT 4712") && refusal.contains("does not answer"),
        "{refusal}"
    );
}
