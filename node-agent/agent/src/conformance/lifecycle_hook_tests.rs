//! Container Lifecycle Hook.

use bosun_proto::core_v1::Pod;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpListener;
use tokio::sync::oneshot;

use crate::whole_agent::Rig;
use crate::whole_agent::pods::{main, server};

/// The pod, marked for deletion.
fn deleted(mut pod: Pod) -> Pod {
    let meta = pod.metadata.as_mut().unwrap();
    meta.deletion_timestamp = Some(bosun_host::Host::system().clock.wall().into());
    meta.deletion_grace_period_seconds = Some(30);
    pod
}

/// Starts a server that answers one request. Returns the request, and the port.
async fn one_request() -> (u16, oneshot::Receiver<String>) {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let port = listener.local_addr().unwrap().port();
    let (sender, asked) = oneshot::channel();
    tokio::spawn(async move {
        let (mut stream, _) = listener.accept().await.unwrap();
        let mut request = vec![0; 1000];
        let count = stream.read(&mut request).await.unwrap();
        stream.write_all(b"HTTP/1.1 200 OK\r\n\r\n").await.unwrap();
        let text = String::from_utf8_lossy(&request[..count]).into_owned();
        sender.send(text.lines().next().unwrap().to_owned()).unwrap();
    });
    (port, asked)
}

#[tokio::test]
async fn should_execute_poststart_exec_hook_properly() {
    let mut rig = Rig::new().await;
    let file = rig.directory.path().join("hook");
    let hook = format!(
        r#", "env": [{{"name": "X", "value": "hello"}}],
            "lifecycle": {{"postStart": {{"exec": {{"command": ["sh", "-c", "echo $X >{}"]}}}}}}"#,
        file.display()
    );
    rig.full_set(vec![server(&hook)], &[]).await;
    rig.until_it(|status| main(status).ready).await;
    assert_eq!(
        std::fs::read_to_string(file).unwrap(),
        "hello\n",
        "it was over before the container was ready"
    );
}

#[tokio::test]
async fn should_execute_poststart_http_hook_properly() {
    let (port, asked) = one_request().await;
    let hook = format!(
        r#", "lifecycle": {{"postStart": {{"httpGet": {{"path": "/echo?msg=poststart", "port": {port}}}}}}}"#
    );
    let mut rig = Rig::running(server(&hook)).await;
    rig.until_it(|status| main(status).ready).await;
    assert_eq!(asked.await.unwrap(), "GET /echo?msg=poststart HTTP/1.1");
}

#[tokio::test]
async fn should_execute_prestop_exec_hook_properly() {
    let mut rig = Rig::new().await;
    let file = rig.directory.path().join("hook");
    // The container's own process still runs during the hook.
    let hook = format!(
        r#", "lifecycle": {{"preStop": {{"exec": {{"command": ["sh", "-c", "kill -0 $PPID && echo bye >{}"]}}}}}}"#,
        file.display()
    );
    let pod = server(&hook);
    rig.full_set(vec![pod.clone()], &[]).await;
    rig.until_it(|status| main(status).ready).await;
    rig.assign(deleted(pod)).await;
    let status = rig.until_it(|status| status.phase == "Failed").await;
    assert_eq!(std::fs::read_to_string(file).unwrap(), "bye\n");
    let state = main(&status).state.clone().unwrap().terminated.unwrap();
    assert_eq!(state.exit_code, 143, "the signal came after the hook");
}

#[tokio::test]
async fn should_execute_prestop_http_hook_properly() {
    let (port, asked) = one_request().await;
    let hook = format!(
        r#", "lifecycle": {{"preStop": {{"httpGet": {{"path": "/echo?msg=prestop", "port": {port}}}}}}}"#
    );
    let pod = server(&hook);
    let mut rig = Rig::running(pod.clone()).await;
    rig.until_it(|status| main(status).ready).await;
    rig.assign(deleted(pod)).await;
    rig.until_it(|status| status.phase == "Failed").await;
    assert_eq!(asked.await.unwrap(), "GET /echo?msg=prestop HTTP/1.1");
}
