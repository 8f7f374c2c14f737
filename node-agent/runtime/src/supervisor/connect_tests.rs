//! A supervisor with which the agent cannot work.
#![expect(clippy::disallowed_methods, reason = "writes a real file")]

use std::sync::Arc;

use bosun_host::Host;
use bosun_proto::supervisor::hello::Purpose;
use bosun_proto::supervisor::{Hello, Welcome};
use tokio::sync::mpsc;

use super::message_stream::MessageStream;
use super::{
    Lifetime, PROTOCOL, StartSupervisor, SupervisedRuntime, lock_path, pid_path, running_pid, socket_path,
};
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

#[tokio::test]
async fn a_supervisor_before_the_minimum_release_is_refused_and_keeps_its_containers() {
    for lifetime in [Lifetime::TheirOwn, Lifetime::WithAgent] {
        let directory = tempfile::tempdir().unwrap();
        let host = Host::system();
        let listener = host
            .network
            .listen_local(&socket_path(directory.path()))
            .await
            .unwrap();
        let old = async {
            let mut stream = MessageStream::new(listener.accept().await.unwrap());
            let hello = stream.get::<Hello>().await.unwrap().unwrap();
            stream.put(&Welcome {
                protocol: PROTOCOL,
                version: "0.0.1".to_owned(),
                pid: 4711,
                ..Welcome::default()
            });
            stream.flush().await.unwrap();
            matches!(hello.purpose, Some(Purpose::TakeOver(asked)) if asked.end_with_agent)
        };
        let start: StartSupervisor = Arc::new(|| panic!("a supervisor listens already"));
        let runtime = SupervisedRuntime::new(
            host.clone(),
            directory.path(),
            &RuntimeKind::Process,
            start,
            lifetime,
        );
        let (sender, _events) = mpsc::channel(1);
        let (refusal, would_end) = tokio::join!(runtime.recover(sender), old);
        let refusal = refusal.unwrap_err().to_string();
        assert!(refusal.contains("drain the node") && !would_end, "{refusal}");
    }
}

#[test]
fn the_stored_pid_counts_only_while_the_lock_is_held() {
    let directory = tempfile::tempdir().unwrap();
    let disk = Host::system().disk;
    std::fs::write(pid_path(directory.path()), "4711").unwrap();
    let lock = disk.lock(&lock_path(directory.path())).unwrap();
    assert_eq!(running_pid(&*disk, directory.path()), Some(4711));
    drop(lock);
    assert_eq!(running_pid(&*disk, directory.path()), None);
}
