//! Streams to pods over the channels of Kubernetes' clients, with an agent played by the test.

use bosun_host::{Connection, Host};
use bosun_identity::ClientKey;
use bosun_proto::api::dialogue_input::Input;
use bosun_proto::api::dialogue_output::Output;
use bosun_proto::api::{ClientLeft, DataEnd, DialogueInput, DialogueOutput, DialogueStart, TerminalSize};
use bosun_proto::meta_v1::DeleteOptions;
use bosun_proto::node::session_event::Event;
use bosun_proto::node::{DialogueRelay, OpenDialogue};
use bosun_proto::{Key, Kind, Resource};
use futures::{SinkExt, StreamExt};
use http::{HeaderValue, StatusCode};
use serde_json::{Value, json};
use tokio::sync::mpsc;
use tokio_stream::wrappers::ReceiverStream;
use tokio_tungstenite::tungstenite::client::IntoClientRequest;
use tokio_tungstenite::tungstenite::{Error, Message};
use tokio_tungstenite::{WebSocketStream, client_async};
use tonic::Streaming;

use crate::agents::Agent;
use crate::invitations;
use crate::server::{TestServer, job, soon};

/// A client of Kubernetes.
struct Client(WebSocketStream<Connection>);

impl Client {
    /// Connects to a part of a pod; the code of the answer if it is refused.
    async fn open(server: &TestServer, part: &str, protocols: &str) -> Result<Self, StatusCode> {
        Self::open_from(&Host::system(), server, part, protocols).await
    }

    /// The same from a machine that connects in another way.
    async fn open_from(
        host: &Host,
        server: &TestServer,
        part: &str,
        protocols: &str,
    ) -> Result<Self, StatusCode> {
        let address = server.http().0.to_string();
        let path = format!("ws://{address}/api/v1/namespaces/default/pods/{part}");
        let mut request = path.into_client_request().expect("an address");
        if !protocols.is_empty() {
            let protocols = HeaderValue::from_str(protocols).expect("names");
            request.headers_mut().insert("sec-websocket-protocol", protocols);
        }
        let stream = soon(host.network.connect(&address)).await.expect("it listens");
        match soon(client_async(request, stream)).await {
            Ok((socket, _)) => Ok(Self(socket)),
            Err(Error::Http(answer)) => Err(answer.status()),
            Err(error) => panic!("{error}"),
        }
    }

    async fn say(&mut self, message: &'static [u8]) {
        soon(self.0.send(Message::binary(message)))
            .await
            .expect("it is open");
    }

    /// The next message.
    async fn next(&mut self) -> Message {
        loop {
            match soon(self.0.next())
                .await
                .expect("it is open")
                .expect("it goes well")
            {
                Message::Ping(_) => {}
                message => return message,
            }
        }
    }

    /// The status at the end, on the channel for it.
    async fn status(&mut self) -> Value {
        let message = self.next().await.into_data();
        assert_eq!(message[0], 3, "{message:?}");
        assert!(matches!(self.next().await, Message::Close(_)));
        serde_json::from_slice(&message[1..]).expect("a Status")
    }
}

/// The agent's end of a stream.
pub(crate) struct Partner {
    say: mpsc::Sender<DialogueRelay>,
    heard: Streaming<DialogueInput>,
}

impl Partner {
    /// Comes when asked for, and begins.
    pub(crate) async fn come(server: &TestServer, agent: &mut Agent<'_>) -> (Self, DialogueStart) {
        let Event::OpenDialogue(OpenDialogue { relay_id, start, .. }) = agent.event().await else {
            panic!("not asked for a stream");
        };
        let (say, relays) = mpsc::channel(4);
        let first = DialogueRelay {
            relay_id,
            ..DialogueRelay::default()
        };
        say.send(first).await.expect("there is room");
        let heard = soon(server.agents().dialogue(ReceiverStream::new(relays))).await;
        let heard = heard.expect("somebody waits").into_inner();
        let partner = Self { say, heard };
        partner.say(None).await;
        (partner, start.expect("with whom"))
    }

    pub(crate) async fn say(&self, output: Option<Output>) {
        let relay = DialogueRelay {
            output: Some(DialogueOutput { output }),
            ..DialogueRelay::default()
        };
        self.say.send(relay).await.expect("somebody listens");
    }

    pub(crate) async fn next(&mut self) -> Option<Input> {
        soon(self.heard.message()).await.ok().flatten()?.input
    }
}

/// The name of a pod that an agent has.
pub(crate) async fn pod(server: &TestServer, agent: &mut Agent<'_>) -> String {
    server.create(job("x")).await;
    agent.pod().await.metadata().name.clone()
}

/// The node of these tests does not isolate its pods.
async fn let_alice_in_pods(server: &TestServer) {
    invitations::give_role(server, "alice", "edit").await;
    server
        .label("default", "pod-security.kubernetes.io/enforce", "privileged")
        .await;
}

#[tokio::test]
async fn a_command_is_talked_to_over_channels_and_ends_with_a_status() {
    let server = TestServer::start().await;
    let (mut agent, _) = Agent::start(&server).await;
    let name = pod(&server, &mut agent).await;
    let part = format!("{name}/exec?command=ls&command=-l&stdin=true&stdout=true&tty=true");
    let protocols = "v5.channel.k8s.io, v4.channel.k8s.io";
    let (client, come) = futures::join!(
        Client::open(&server, &part, protocols),
        Partner::come(&server, &mut agent)
    );
    let (mut client, (mut command, start)) = (client.expect("it is taken"), come);
    assert_eq!(
        (start.command.join(" "), start.container.as_str()),
        ("ls -l".to_owned(), "main")
    );
    assert!(start.stdin && start.tty);

    client.say(b"\x04{\"Width\":80,\"Height\":24}").await;
    client.say(b"\x00in").await;
    client.say(b"\xff\x00").await;
    let size = TerminalSize {
        columns: 80,
        rows: 24,
    };
    assert_eq!(command.next().await, Some(Input::Resize(size)));
    assert_eq!(command.next().await, Some(Input::Data("in".into())));
    assert_eq!(command.next().await, Some(Input::End(DataEnd {})));
    command.say(Some(Output::Data("out".into()))).await;
    // The client did not ask for this.
    command.say(Some(Output::Stderr("err".into()))).await;
    assert_eq!(client.next().await, Message::binary(&b"\x01out"[..]));
    command.say(Some(Output::ExitCode(3))).await;
    let status = client.status().await;
    assert_eq!(
        (&status["status"], &status["reason"]),
        (&json!("Failure"), &json!("NonZeroExitCode"))
    );
    assert_eq!(
        status["details"]["causes"],
        json!([{"reason": "ExitCode", "message": "3"}])
    );
    server.stop().await;
}

#[tokio::test]
async fn a_client_that_leaves_is_noticed_and_one_that_speaks_text_is_understood() {
    let server = TestServer::start().await;
    let (mut agent, _) = Agent::start(&server).await;
    let name = pod(&server, &mut agent).await;
    let part = format!("{name}/attach?stdin=true&stdout=true");
    let text = "v4.base64.channel.k8s.io";
    let (client, come) = futures::join!(
        Client::open(&server, &part, text),
        Partner::come(&server, &mut agent)
    );
    let (mut client, (mut container, start)) = (client.expect("it is taken"), come);
    assert_eq!(start.command, [""; 0]);
    soon(client.0.send(Message::text("0aW4=")))
        .await
        .expect("it is open");
    assert_eq!(container.next().await, Some(Input::Data("in".into())));
    container.say(Some(Output::Data("out".into()))).await;
    assert_eq!(client.next().await, Message::text("1b3V0"));
    drop(client);
    assert_eq!(container.next().await, Some(Input::Left(ClientLeft {})));
    server.stop().await;
}

/// `echo text | kubectl attach -i` never returned.
#[tokio::test]
async fn a_client_detaches_at_the_end_of_its_input_unless_the_container_has_stdin_once() {
    let server = TestServer::start().await;
    let (mut agent, _) = Agent::start(&server).await;
    for (once, expected) in [
        (true, Input::End(DataEnd {})),
        (false, Input::Left(ClientLeft {})),
    ] {
        let mut job = job(&format!("once-{once}"));
        let spec = &mut job["spec"]["template"]["spec"]["containers"][0];
        spec["stdin"] = true.into();
        spec["stdinOnce"] = once.into();
        server.create(job).await;
        let part = format!(
            "{}/attach?stdin=true&stdout=true",
            agent.pod().await.metadata().name
        );
        let (client, (mut container, _)) = futures::join!(
            Client::open(&server, &part, "v5.channel.k8s.io"),
            Partner::come(&server, &mut agent)
        );
        let mut client = client.expect("it is taken");
        client.say(b"\x00in").await;
        client.say(b"\xff\x00").await;
        assert_eq!(container.next().await, Some(Input::Data("in".into())));
        assert_eq!(container.next().await, Some(expected));
        if once {
            container.say(Some(Output::ExitCode(0))).await;
        }
        assert_eq!(client.status().await["status"], "Success");
    }
    server.stop().await;
}

/// As Python's client copies files: nothing of them arrived.
#[tokio::test]
async fn what_a_client_has_sent_before_it_leaves_arrives() {
    const PIECES: usize = 40;
    let server = TestServer::start().await;
    let (mut agent, _) = Agent::start(&server).await;
    let name = pod(&server, &mut agent).await;
    let part = format!("{name}/exec?command=tar&stdin=true&stdout=true");
    let (client, come) = futures::join!(
        Client::open(&server, &part, "v4.channel.k8s.io"),
        Partner::come(&server, &mut agent)
    );
    let (mut client, (mut command, _)) = (client.expect("it is taken"), come);
    let mut piece = vec![b'x'; 20_000];
    piece[0] = 0;
    for _ in 0..PIECES {
        soon(client.0.send(Message::binary(piece.clone())))
            .await
            .expect("it is open");
    }
    drop(client);
    let mut length = 0;
    let end = loop {
        match command.next().await {
            Some(Input::Data(data)) => length += data.len(),
            end => break end,
        }
    };
    assert_eq!((length, end), (PIECES * 19_999, Some(Input::Left(ClientLeft {}))));
    // Nobody reads what it says now, and that holds it up no longer.
    for _ in 0..PIECES {
        soon(command.say(Some(Output::Data(piece.clone().into())))).await;
    }
    server.stop().await;
}

#[tokio::test]
async fn ports_have_two_channels_each_that_begin_with_their_number() {
    let server = TestServer::start().await;
    let (mut agent, _) = Agent::start(&server).await;
    let name = pod(&server, &mut agent).await;
    let part = format!("{name}/portforward?ports=80");
    let client = Client::open(&server, &part, "v4.channel.k8s.io").await;
    let mut client = client.expect("it is taken");
    let (mut port, start) = Partner::come(&server, &mut agent).await;
    assert_eq!(start.port, 80);
    for channel in [0, 1] {
        assert_eq!(client.next().await, Message::binary(vec![channel, 80, 0]));
    }
    client.say(b"\x00question").await;
    assert_eq!(port.next().await, Some(Input::Data("question".into())));
    port.say(Some(Output::Data("answer".into()))).await;
    port.say(Some(Output::End(DataEnd {}))).await;
    assert_eq!(client.next().await, Message::binary(&b"\x00answer"[..]));
    assert!(matches!(client.next().await, Message::Close(_)));
    server.stop().await;
}

/// Nobody but the task of the stream has a connection that was upgraded from HTTP.
#[tokio::test]
async fn a_stream_ends_with_the_access_of_its_client() {
    let server = invitations::server().await;
    let_alice_in_pods(&server).await;
    let (mut agent, _) = Agent::start(&server).await;
    let name = pod(&server, &mut agent).await;
    let user = json!({"apiVersion": "bosun.dev/v1", "kind": "User", "metadata": {"name": "alice"}});
    let uid = server.create(user).await.metadata().uid.clone();
    let owner = json!({"apiVersion": "bosun.dev/v1", "kind": "User", "name": "alice", "uid": uid});
    let key = ClientKey::generate().expect("a key");
    let metadata = json!({"name": key.digest().to_string(), "ownerReferences": [owner]});
    let credential = json!({"apiVersion": "bosun.dev/v1", "kind": "Credential", "metadata": metadata});
    let credential = server.create(credential).await.key();

    let alice = invitations::host(&server, &key).await;
    let part = format!("{name}/portforward?ports=80");
    let client = Client::open_from(&alice, &server, &part, "v4.channel.k8s.io").await;
    let mut client = client.expect("it is taken");
    let (mut port, _) = Partner::come(&server, &mut agent).await;
    client.say(b"\x00question").await;
    assert_eq!(port.next().await, Some(Input::Data("question".into())));
    soon(server.client.delete(&credential, DeleteOptions::default()))
        .await
        .expect("it is deleted");
    while let Some(Ok(_)) = soon(client.0.next()).await {}
    server.stop().await;
}

/// A client that reads nothing holds up the output, which would tell it that its right has ended.
#[tokio::test]
async fn a_command_gets_no_more_input_after_the_right_to_it_has_ended() {
    let server = invitations::server().await;
    let_alice_in_pods(&server).await;
    let (mut agent, _) = Agent::start(&server).await;
    let start = DialogueStart {
        pod: pod(&server, &mut agent).await,
        command: vec!["sh".to_owned()],
        stdin: true,
        ..DialogueStart::default()
    };
    let (client, said) = mpsc::channel(1);
    let start = DialogueInput {
        input: Some(Input::Start(start)),
    };
    client.send(start).await.expect("there is room");
    let mut request = tonic::Request::new(ReceiverStream::new(said));
    let alice = "alice".parse().expect("text");
    request.metadata_mut().insert("impersonate-user", alice);
    let mut objects = server.objects();
    let (output, (mut command, _)) =
        futures::join!(soon(objects.exec(request)), Partner::come(&server, &mut agent));
    let _unread = output.expect("she may").into_inner();
    // More than the client's HTTP library takes without a reader.
    for _ in 0..48 {
        command.say(Some(Output::Data(vec![0_u8; 64 << 10].into()))).await;
    }
    let binding = Key::new(Kind::ClusterRoleBinding, "", "alice");
    soon(server.client.delete(&binding, DeleteOptions::default()))
        .await
        .expect("it is deleted");
    assert_eq!(command.next().await, None);
    server.stop().await;
}

#[tokio::test]
async fn what_cannot_begin_is_refused_by_an_ordinary_answer() {
    let server = TestServer::start().await;
    let (mut agent, _) = Agent::start(&server).await;
    let name = pod(&server, &mut agent).await;
    let fourth = "v4.channel.k8s.io";
    for (part, protocols, code) in [
        (
            "nobody/exec?command=ls&stdout=1".to_owned(),
            fourth,
            StatusCode::NOT_FOUND,
        ),
        (
            format!("{name}/exec?command=ls&stdout=1&container=b"),
            fourth,
            StatusCode::BAD_REQUEST,
        ),
        (format!("{name}/exec?stdout=1"), fourth, StatusCode::BAD_REQUEST),
        (format!("{name}/exec?command=ls"), fourth, StatusCode::BAD_REQUEST),
        (
            format!("{name}/exec?command=ls&stdout=1"),
            "graphql-ws",
            StatusCode::BAD_REQUEST,
        ),
        (format!("{name}/portforward"), fourth, StatusCode::BAD_REQUEST),
    ] {
        let refused = Client::open(&server, &part, protocols).await.err();
        assert_eq!(refused, Some(code), "{part}");
    }
    let path = format!("/api/v1/namespaces/default/pods/{name}/exec?command=ls&stdout=1");
    let answer = server.http().get(&path).await;
    assert!(answer.text.contains("WebSocket"), "{}", answer.text);
    server.stop().await;
}

#[tokio::test]
async fn a_client_that_offers_no_protocol_gets_binary_channels() {
    let server = TestServer::start().await;
    let (mut agent, _) = Agent::start(&server).await;
    let name = pod(&server, &mut agent).await;
    for part in ["exec?command=ls&stdin=1&stdout=1", "portforward?ports=80"] {
        let part = format!("{name}/{part}");
        let (client, (mut partner, _)) = futures::join!(
            Client::open(&server, &part, ""),
            Partner::come(&server, &mut agent)
        );
        let mut client = client.expect("it is taken");
        client.say(b"\x00in").await;
        assert_eq!(partner.next().await, Some(Input::Data("in".into())));
    }
    server.stop().await;
}
