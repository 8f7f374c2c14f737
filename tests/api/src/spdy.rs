//! Streams over SPDY, as kubectl has them: up to 1.29 all of them, later ones ports. The client is this test; the headers of its
//! streams were compressed by zlib, as programs in Go do it.

use bosun_host::{Connection, Host};
use bosun_proto::api::dialogue_input::Input;
use bosun_proto::api::dialogue_output::Output;
use serde_json::Value;
use tokio::io::{AsyncReadExt, AsyncWriteExt};

use crate::agents::Agent;
use crate::pod_streams::{Partner, pod};
use crate::server::{TestServer, soon};

/// The headers of streams with the type error, stdin and stdout, one after the other.
const OF_COMMAND: [&str; 3] = [
    "78f9e3c6a7c202a62346703a2b294a4dcc851625aca9a08006000000ffff",
    "c22e555c02cc2e00000000ffff",
    "c22a054ce729f9a52500000000ffff",
];
/// Those of the two streams of a conversation with port 80.
const OF_PORT: [&str; 2] = [
    "78f9e3c6a7c202253a703a2b294a4dcc851625aca9a0808614cb45a024cc64610024398b209198094adc8c0600000000ffff",
    "c2aa15540a2512d209000000ffff",
];

struct Client(Connection);

impl Client {
    /// Runs `cat` in a new pod, with a stream for each channel.
    async fn of_command(server: &TestServer, agent: &mut Agent<'_>) -> Self {
        let name = pod(server, agent).await;
        let part = format!("{name}/exec?command=cat&stdin=true&stdout=true");
        let mut client = Self::open(server, &part, "v4.channel.k8s.io").await;
        for (number, headers) in [1, 3, 5].into_iter().zip(OF_COMMAND) {
            client.stream(number, headers).await;
        }
        client
    }

    async fn open(server: &TestServer, part: &str, version: &str) -> Self {
        let address = server.http().0.to_string();
        let connected = soon(Host::system().network.connect(&address)).await;
        let mut connection = connected.expect("it listens");
        let request = format!(
            "POST /api/v1/namespaces/default/pods/{part} HTTP/1.1\r\nhost: localhost\r\ncontent-length: 0\r\nconnection: Upgrade\r\n\
             upgrade: SPDY/3.1\r\nx-stream-protocol-version: {version}\r\n\r\n"
        );
        connection
            .write_all(request.as_bytes())
            .await
            .expect("it is taken");
        let mut answer = Vec::new();
        while !answer.ends_with(b"\r\n\r\n") {
            answer.push(soon(connection.read_u8()).await.expect("an answer"));
        }
        let answer = String::from_utf8(answer).expect("text").to_lowercase();
        assert!(answer.starts_with("http/1.1 101"), "{answer}");
        assert!(
            answer.contains(&format!("x-stream-protocol-version: {version}")),
            "{answer}"
        );
        Self(connection)
    }

    async fn say(&mut self, first: u32, flags: u32, content: &[u8]) {
        let length = u32::try_from(content.len()).expect("it is short");
        let head = [first.to_be_bytes(), (flags << 24 | length).to_be_bytes()].concat();
        let frame = [&head, content].concat();
        soon(self.0.write_all(&frame)).await.expect("it is taken");
    }

    /// Opens a stream, and waits until it is taken.
    async fn stream(&mut self, number: u32, headers: &str) {
        let pairs = headers.as_bytes().chunks(2);
        let headers = pairs.map(|pair| {
            let pair = std::str::from_utf8(pair).expect("text");
            u8::from_str_radix(pair, 16).expect("a byte")
        });
        let mut content = [number.to_be_bytes().as_slice(), &[0; 6]].concat();
        content.extend(headers);
        self.say(0x8003_0001, 0, &content).await;
        let (first, _, content) = self.next().await;
        assert_eq!(
            (first, &content[..4]),
            (0x8003_0002, number.to_be_bytes().as_slice())
        );
    }

    /// The next frame: its first word, its flags and the rest.
    async fn next(&mut self) -> (u32, u8, Vec<u8>) {
        let first = soon(self.0.read_u32()).await.expect("it goes on");
        let flags_and_length = soon(self.0.read_u32()).await.expect("it goes on").to_be_bytes();
        let [flags, length @ ..] = flags_and_length;
        let length = length
            .into_iter()
            .fold(0, |length, byte| length << 8 | usize::from(byte));
        let mut content = vec![0; length];
        soon(self.0.read_exact(&mut content)).await.expect("it goes on");
        (first, flags, content)
    }
}

#[tokio::test]
async fn a_command_has_a_stream_for_each_channel() {
    let server = TestServer::start().await;
    let (mut agent, _) = Agent::start(&server).await;
    let mut client = Client::of_command(&server, &mut agent).await;
    let (mut command, start) = Partner::come(&server, &mut agent).await;
    assert_eq!(start.command, ["cat"]);
    client.say(0x8003_0006, 0, &7_u32.to_be_bytes()).await;
    assert_eq!(client.next().await, (0x8003_0006, 0, vec![0, 0, 0, 7]));
    client.say(3, 1, b"in").await;
    assert_eq!(command.next().await, Some(Input::Data("in".into())));
    assert!(matches!(command.next().await, Some(Input::End(_))));
    command.say(Some(Output::Data("out".into()))).await;
    assert_eq!(client.next().await, (5, 0, b"out".to_vec()));
    command.say(Some(Output::ExitCode(3))).await;
    let (stream, _, status) = client.next().await;
    let status: Value = serde_json::from_slice(&status).expect("a Status");
    assert_eq!(
        (stream, &status["details"]["causes"][0]["message"]),
        (1, &"3".into())
    );
    let mut ended = Vec::new();
    for _ in 0..3 {
        let (stream, flags, _) = client.next().await;
        assert_eq!(flags, 1);
        ended.push(stream);
    }
    ended.sort_unstable();
    assert_eq!(ended, [1, 3, 5]);
    server.stop().await;
}

#[tokio::test]
async fn what_a_client_has_said_before_it_hangs_up_arrives() {
    let server = TestServer::start().await;
    let (mut agent, _) = Agent::start(&server).await;
    let mut client = Client::of_command(&server, &mut agent).await;
    client.say(3, 0, b"in").await;
    drop(client);
    let (mut command, _) = Partner::come(&server, &mut agent).await;
    command.say(Some(Output::Data("out".into()))).await;
    assert_eq!(command.next().await, Some(Input::Data("in".into())));
    assert!(matches!(command.next().await, Some(Input::Left(_))));
    server.stop().await;
}

#[tokio::test]
async fn a_port_has_a_stream_for_data_and_one_for_complaints() {
    let server = TestServer::start().await;
    let (mut agent, _) = Agent::start(&server).await;
    let name = pod(&server, &mut agent).await;
    let mut client = Client::open(&server, &format!("{name}/portforward"), "portforward.k8s.io").await;
    for (number, headers) in [1, 3].into_iter().zip(OF_PORT) {
        client.stream(number, headers).await;
    }
    let (mut port, start) = Partner::come(&server, &mut agent).await;
    assert_eq!(start.port, 80);
    client.say(3, 0, b"question").await;
    assert_eq!(port.next().await, Some(Input::Data("question".into())));
    port.say(Some(Output::Data("answer".into()))).await;
    assert_eq!(client.next().await, (3, 0, b"answer".to_vec()));
    // The client hangs up: the port hears it, and there can be no more complaints.
    client.say(0x8003_0003, 0, &[0, 0, 0, 3, 0, 0, 0, 5]).await;
    assert_eq!(client.next().await, (1, 1, Vec::new()));
    assert_eq!(port.next().await, None);
    server.stop().await;
}
