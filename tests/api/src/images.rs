//! Loaded images, with agents played by the test.

use bosun_proto::Resource;
use bosun_proto::api::dialogue_input::Input;
use bosun_proto::api::dialogue_output::Output;
use bosun_proto::api::{DialogueInput, DialogueOutput, UploadImageRequest};
use bosun_proto::core_v1::Node;
use bosun_proto::images::UPLOAD_WARNING;
use bosun_proto::node::node_images_client::NodeImagesClient;
use bosun_proto::node::session_event::Event;
use bosun_proto::node::{DialogueRelay, FetchArchiveRequest, JoinRequest, OpenArchive, SessionEvent};
use bosun_proto::pod_runtime::MIXED_RUNTIME;
use futures::{StreamExt, stream};
use serde_json::json;
use tokio::sync::mpsc;
use tokio_stream::wrappers::ReceiverStream;
use tonic::{Code, Streaming};

use crate::agents::{Agent, NODE};
use crate::audit;
use crate::server::{TestServer, next, object, soon, stream_request};

async fn join(server: &TestServer, name: &str) -> Streaming<SessionEvent> {
    let node = object(
        json!({"apiVersion": "v1", "kind": "Node", "metadata": {"name": name}, "status": {"declaredFeatures": [MIXED_RUNTIME]}}),
    );
    let request = JoinRequest {
        node: Node::from_object(&node).map(|node| node.as_ref().clone()),
        boot_id: "boot".into(),
        proof: None,
    };
    let joined = soon(server.agents().join(request)).await.expect("it may join");
    let request = stream_request(name, "boot", joined.get_ref());
    soon(server.agents().lasting_session(request))
        .await
        .expect("a session")
        .into_inner()
}

fn relay(output: Option<Output>) -> DialogueRelay {
    DialogueRelay {
        output: Some(DialogueOutput { output }),
        ..DialogueRelay::default()
    }
}

/// Waits until the server asks for a transfer, and begins it.
async fn accept(
    server: &TestServer,
    events: &mut Streaming<SessionEvent>,
) -> (OpenArchive, mpsc::Sender<DialogueRelay>, Streaming<DialogueInput>) {
    let open = loop {
        if let Some(Event::OpenArchive(open)) = next(events).await.event {
            break open;
        }
    };
    let (output, rest) = mpsc::channel(4);
    let first = DialogueRelay {
        relay_id: open.relay_id.clone(),
        ..DialogueRelay::default()
    };
    let relays = stream::iter([first, relay(None)]).chain(ReceiverStream::new(rest));
    let input = soon(server.agents().dialogue(relays))
        .await
        .expect("somebody waits");
    (open, output, input.into_inner())
}

#[tokio::test]
async fn an_archive_is_uploaded_again_after_a_break_and_goes_only_to_nodes_that_need_it() {
    let data = tempfile::tempdir().expect("a temporary directory");
    let server = TestServer::start_with(|config| config.data_directory = data.path().to_owned()).await;
    let sha256 = "ab".repeat(32);
    let whole = UploadImageRequest {
        sha256: sha256.clone(),
        size_bytes: 3,
        data: "abc".into(),
        ..UploadImageRequest::default()
    };
    let parts = || stream::iter([whole.clone()]).boxed();
    let _without_images = Agent::start(&server).await;
    let refused = soon(server.client.upload_image(&parts))
        .await
        .expect_err("no node fits");
    assert!(refused.to_string().contains("--runtime mixed"), "{refused}");

    let mut first = join(&server, "first").await;
    let (images, _open) = tokio::join!(soon(server.client.upload_image(&parts)), async {
        drop(accept(&server, &mut first).await);
        let (_, output, mut input) = accept(&server, &mut first).await;
        assert_eq!(next(&mut input).await.input, Some(Input::Data("abc".into())));
        for said in [
            Output::Stderr("wrong CPU".into()),
            Output::Data("docker.io/team/app:1".into()),
            Output::ExitCode(0),
        ] {
            output.send(relay(Some(said))).await.expect("it is open");
        }
        input
    });
    let image = images.expect("the second attempt works").remove(0);
    assert_eq!(image.metadata().annotations[UPLOAD_WARNING], "wrong CPU");
    soon(server.client.create(&image.into(), false))
        .await
        .expect("it is valid");

    let mut later = join(&server, "later").await;
    while !matches!(next(&mut later).await.event, Some(Event::Images(wanted)) if !wanted.loaded.is_empty()) {}
    let fetch = async |node: &str, namespace: &str| {
        let request = FetchArchiveRequest {
            node_name: node.into(),
            namespace: namespace.into(),
            name: "team+app:1".into(),
            sha256: sha256.clone(),
            offset: 1,
        };
        soon(NodeImagesClient::new(server.channel.clone()).fetch(request)).await
    };
    for (node, namespace) in [(NODE, "default"), ("later", "kube-system")] {
        let refused = fetch(node, namespace).await.expect_err("not needed");
        assert_eq!(refused.code(), Code::PermissionDenied);
    }
    let (chunks, (open, output, _input)) =
        tokio::join!(fetch("later", "default"), accept(&server, &mut first));
    assert_eq!((&*open.namespace, open.send_from), ("default", Some(1)));
    output
        .send(relay(Some(Output::Data("bc".into()))))
        .await
        .expect("it is open");
    assert_eq!(next(chunks.expect("needed").get_mut()).await.data, "bc");

    server.stop().await;
    let created = |name| format!("bosun:owner create loadedimages/{name} 200");
    let lines = audit::lines(data.path(), "audit.log");
    assert!(
        lines.ends_with(&[created(&*sha256), created("team+app:1")]),
        "{lines:?}"
    );
}
