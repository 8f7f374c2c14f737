//! Output of containers on its way from an agent to the client that reads it.

use http::{Method, StatusCode};
use tokio_tungstenite::{client_async, tungstenite};

use super::*;

/// A pod that the agent has said to run.
async fn running(server: &TestServer, agent: &mut Agent<'_>) -> Pod {
    server.create(job("x")).await;
    let pod = agent.pod().await;
    agent.report(vec![report(&pod, None)]).await.expect("taken in");
    pod
}

#[tokio::test]
async fn output_comes_from_the_agent_when_asked_for() {
    let server = TestServer::start().await;
    let (mut agent, _) = Agent::start(&server).await;
    let pod = running(&server, &mut agent).await;
    let name = pod.metadata().name.clone();
    let mut options = LogOptions::of("default", &name, "");
    options.tail_lines = Some(2);
    let (opened, asked) = futures::join!(soon(server.client.logs(options)), agent.event());
    let Event::OpenLogs(OpenLogs {
        relay_id,
        pod_uid,
        container,
        tail_lines,
        ..
    }) = asked
    else {
        panic!("not asked for output");
    };
    assert_eq!(
        (&*pod_uid, &*container, tail_lines),
        (&*pod.metadata().uid, "main", Some(2))
    );
    let relay = |id: &str, data: &'static str| LogRelay {
        relay_id: id.into(),
        data: data.into(),
        ..LogRelay::default()
    };
    let last = LogRelay {
        last: true,
        ..relay("", "two\n")
    };
    let sent = stream::iter([relay(&relay_id, "one\n"), last]);
    soon(server.agents().send_logs(sent))
        .await
        .expect("somebody waits");
    let mut output = opened.expect("a stream");
    let mut text = Vec::new();
    while let Some(chunk) = soon(output.next()).await.expect("it goes well") {
        text.extend_from_slice(&chunk);
    }
    assert_eq!(text, b"one\ntwo\n");
    // Nobody waits at a meeting point twice.
    let late = stream::iter([relay(&relay_id, "late\n")]);
    let status = soon(server.agents().send_logs(late))
        .await
        .expect_err("nobody waits");
    assert_eq!(status.code(), Code::NotFound, "{status}");

    let request = api::LogsRequest {
        namespace: "default".into(),
        pod: name,
        container: "other".into(),
        ..api::LogsRequest::default()
    };
    let status = soon(server.objects().logs(request))
        .await
        .expect_err("no such container");
    assert!(status.message().contains("other"), "{status}");
    server.stop().await;
}

/// Turned into an age on its way, a time meant other lines with each request.
#[tokio::test]
async fn a_time_reaches_the_agent_as_it_was_given() {
    const TIME: &str = "2026-01-01T00:00:05.25Z";
    let server = TestServer::start().await;
    let (mut agent, _) = Agent::start(&server).await;
    let pod = running(&server, &mut agent).await;
    let log = format!("/api/v1/namespaces/default/pods/{}/log", pod.metadata().name);
    let path = format!("{log}?sinceTime={TIME}");
    let (_answer, asked) = futures::join!(server.http().open(Method::GET, &path, &[], ""), agent.event());
    let Event::OpenLogs(open) = asked else {
        panic!("not asked for output");
    };
    assert_eq!(open.since_time, Some(TIME.parse().expect("a time")));
    for wrong in [
        "sinceTime=yesterday",
        "sinceTime=2026-01-01T00:00:05Z&sinceSeconds=5",
    ] {
        let refused = server.http().get(&format!("{log}?{wrong}")).await;
        assert_eq!(refused.code, StatusCode::BAD_REQUEST, "{wrong}");
    }
    server.stop().await;
}

/// The client took it for the end of the container.
#[tokio::test]
async fn the_loss_of_an_agent_is_no_end_of_the_output() {
    let server = TestServer::start().await;
    let (mut agent, _) = Agent::start(&server).await;
    let pod = running(&server, &mut agent).await;
    let name = pod.metadata().name.clone();
    let options = LogOptions::of("default", &name, "");
    let (opened, asked) = futures::join!(soon(server.client.logs(options)), agent.event());
    let Event::OpenLogs(open) = asked else {
        panic!("not asked for output");
    };
    let first = stream::iter([LogRelay {
        relay_id: open.relay_id,
        data: "some".into(),
        ..LogRelay::default()
    }]);
    let some = futures::StreamExt::chain(first, stream::pending());
    let mut agents = server.agents();
    let sending = tokio::spawn(async move { agents.send_logs(some).await });
    let mut output = opened.expect("a stream");
    assert_eq!(
        soon(output.next()).await.expect("it goes well"),
        Some("some".into())
    );
    sending.abort();
    let broken = soon(output.next()).await.expect_err("it is not over");
    assert!(broken.to_string().contains("ask again"), "{broken}");
    server.stop().await;
}

#[tokio::test]
async fn output_comes_over_a_web_socket_in_the_offered_subprotocol() {
    let server = TestServer::start().await;
    let (mut agent, _) = Agent::start(&server).await;
    let pod = running(&server, &mut agent).await;
    let address = server.http().0.to_string();
    let url = format!(
        "ws://{address}/api/v1/namespaces/default/pods/{}/log",
        pod.metadata().name
    );
    for (protocol, expected) in [("binary.k8s.io", "ab"), ("base64.binary.k8s.io", "YWI=")] {
        let request =
            tungstenite::ClientRequestBuilder::new(url.parse().expect("a URL")).with_sub_protocol(protocol);
        let connection = soon(bosun_host::Host::system().network.connect(&address))
            .await
            .expect("it listens");
        let (mut socket, _) = soon(client_async(request, connection)).await.expect(protocol);
        let Event::OpenLogs(open) = agent.event().await else {
            panic!("not asked for output");
        };
        let relay = LogRelay {
            relay_id: open.relay_id,
            data: "ab".into(),
            last: true,
            ..LogRelay::default()
        };
        soon(server.agents().send_logs(stream::iter([relay])))
            .await
            .expect("somebody waits");
        let message = soon(futures::StreamExt::next(&mut socket))
            .await
            .expect("a message")
            .expect("it is open");
        assert_eq!(message.into_data(), expected);
    }
    server.stop().await;
}
