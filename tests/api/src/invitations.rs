//! People and nodes are let in by an invitation over TLS, and their access ends with their object.

use std::sync::Arc;

use bosun_client::{Client, Query, Step, endpoint};
use bosun_control_plane::Keys;
use bosun_host::Host;
use bosun_identity::{ClientKey, Secret, ServerTrust, TlsClient, TlsNetwork};
use bosun_proto::api::objects_client::ObjectsClient;
use bosun_proto::api::tails_client::TailsClient;
use bosun_proto::api::{InvitationProof, KeepTailsRequest, Tail, WatchRequest};
use bosun_proto::meta_v1::DeleteOptions;
use bosun_proto::node::node_agents_client::NodeAgentsClient;
use bosun_proto::node::{
    DialogueRelay, EventReport, HeartbeatRequest, JoinRequest, JoinResponse, ReportRequest,
};
use bosun_proto::{Key, Kind, Object};
use futures::stream;
use serde_json::{Value, json};
use tonic::{Code, Status};

use crate::server::{TestServer, idle_pod, object, send_heartbeat, soon, wire};

pub(crate) async fn server() -> TestServer {
    let server = TestServer::start_with(|config| config.keys = Keys::DataDirectory).await;
    wait_for_roles(&server).await;
    server
}

/// Waits for the default roles. The leader creates them together, soon after the server has started.
async fn wait_for_roles(server: &TestServer) {
    let role = Query::new(Kind::ClusterRole, "").named("view");
    let mut roles = server.client.follow(role);
    while !matches!(soon(roles.next()).await, Ok(Step::Change(_))) {}
}

/// A machine that connects by TLS with this key, and knows the cluster as an invitation describes it.
pub(crate) async fn host(server: &TestServer, key: &ClientKey) -> Host {
    let connection = soon(server.client.describe_connection()).await;
    let digest = connection.expect("the server has keys").authority_digest;
    let tls = TlsClient {
        trust: ServerTrust::Invitation(digest.parse().expect("a digest")),
        key: Some(key.clone()),
    };
    let host = Host::system();
    let network = TlsNetwork::new(Arc::clone(&host.network), &tls).expect("TLS");
    Host { network, ..host }
}

async fn client(server: &TestServer, key: &ClientKey) -> Client {
    Client::new(&host(server, key).await, server.client.addresses()).expect("an address")
}

/// Stores an invitation, and returns what proves that one has it.
pub(crate) async fn invite(server: &TestServer, name: &str, mut invitation: Value) -> InvitationProof {
    let secret = Secret::generate(&*Host::system().entropy);
    invitation["apiVersion"] = json!("bosun.dev/v1");
    invitation["kind"] = json!("Invitation");
    invitation["metadata"]["name"] = json!(name);
    invitation["secretHash"] = json!(secret.hash());
    server.create(invitation).await;
    InvitationProof {
        invitation: name.to_owned(),
        secret: secret.reveal(),
        machine: "laptop".to_owned(),
    }
}

/// Invites a new user, for a single key.
async fn invite_user(server: &TestServer, name: &str) -> InvitationProof {
    let user = json!({"apiVersion": "bosun.dev/v1", "kind": "User", "metadata": {"name": name}});
    let user = server.create(user).await;
    let owner =
        json!({"apiVersion": "bosun.dev/v1", "kind": "User", "name": name, "uid": user.metadata().uid});
    let invitation = json!({"metadata": {"ownerReferences": [owner]}, "user": name, "singleUse": true});
    invite(server, &format!("for-{name}"), invitation).await
}

/// Gives a ClusterRole to a person, in all namespaces.
pub(crate) async fn give_role(server: &TestServer, name: &str, role: &str) {
    let binding = json!({
        "apiVersion": "rbac.authorization.k8s.io/v1", "kind": "ClusterRoleBinding", "metadata": {"name": name},
        "roleRef": {"kind": "ClusterRole", "name": role}, "subjects": [{"kind": "User", "name": name}],
    });
    server.create(binding).await;
}

/// The machine of a new user, who has been let in.
pub(crate) async fn person(server: &TestServer, name: &str) -> Host {
    let proof = invite_user(server, name).await;
    let host = host(server, &ClientKey::generate().expect("a key")).await;
    let client = Client::new(&host, server.client.addresses()).expect("an address");
    let accepted = soon(client.accept_invitation(proof)).await;
    accepted.expect("they are invited");
    host
}

#[tokio::test]
async fn a_person_has_access_from_the_invitation_to_the_deletion_of_their_user() {
    let server = server().await;
    let proof = invite_user(&server, "alice").await;
    give_role(&server, "alice", "view").await;

    let key = ClientKey::generate().expect("a key");
    let alice = client(&server, &key).await;
    let namespaces = Query::new(Kind::Namespace, "");
    let refused = soon(alice.list(&namespaces))
        .await
        .expect_err("she is not let in yet");
    assert_eq!(refused.reason(), Some("Unauthorized"), "{refused}");
    let wrong = InvitationProof {
        secret: Secret::generate(&*Host::system().entropy).reveal(),
        ..proof.clone()
    };
    let refused = soon(alice.accept_invitation(wrong)).await;
    assert!(refused.is_err(), "{refused:?}");

    // Twice, because the first answer may be lost.
    for _ in 0..2 {
        let accepted = soon(alice.accept_invitation(proof.clone())).await;
        let accepted = accepted.expect("she is invited");
        assert_eq!(accepted.user, "alice");
        assert!(accepted.authority_certificate.contains("BEGIN CERTIFICATE"));
    }
    soon(alice.list(&namespaces)).await.expect("she is let in");
    let other = client(&server, &ClientKey::generate().expect("a key")).await;
    let refused = soon(other.accept_invitation(proof)).await;
    let refused = refused.expect_err("it was for one key").to_string();
    assert!(refused.contains("only one key"), "{refused}");

    let channel = endpoint::channel(host(&server, &key).await.network, server.client.addresses());
    let request = WatchRequest {
        kind: wire(Kind::Namespace),
        ..WatchRequest::default()
    };
    let mut objects = ObjectsClient::new(channel.expect("an address"));
    let watch = soon(objects.watch(request)).await;
    let mut watch = watch.expect("she may watch").into_inner();

    let user = Key::new(Kind::User, "", "alice");
    soon(server.client.delete(&user, DeleteOptions::default()))
        .await
        .expect("it is deleted");
    // The server closes the connection only when she has been told.
    let ended = loop {
        match soon(watch.message()).await {
            Ok(Some(_)) => {}
            Ok(None) => panic!("it ended without a reason"),
            Err(status) => break status,
        }
    };
    assert_eq!(ended.code(), Code::PermissionDenied, "{ended}");
    assert!(ended.message().contains("bosun invite user alice"), "{ended}");
    let refused = soon(alice.list(&namespaces))
        .await
        .expect_err("her access has ended");
    assert_eq!(refused.reason(), Some("Unauthorized"), "{refused}");
    server.stop().await;
}

pub(crate) async fn join(
    host: &Host,
    server: &TestServer,
    node: &str,
    proof: Option<&InvitationProof>,
) -> Result<JoinResponse, Status> {
    join_with(host, server, json!({"name": node}), proof).await
}

/// Joins as a node with this metadata.
async fn join_with(
    host: &Host,
    server: &TestServer,
    metadata: Value,
    proof: Option<&InvitationProof>,
) -> Result<JoinResponse, Status> {
    let reported = object(json!({"apiVersion": "v1", "kind": "Node", "metadata": metadata}));
    let Object::Node(reported) = reported else {
        unreachable!()
    };
    let channel = endpoint::channel(Arc::clone(&host.network), server.client.addresses());
    let request = JoinRequest {
        node: Some(reported.as_ref().clone()),
        boot_id: "boot".to_owned(),
        proof: proof.cloned(),
    };
    let joined = soon(NodeAgentsClient::new(channel.expect("an address")).join(request)).await;
    joined.map(tonic::Response::into_inner)
}

#[tokio::test]
async fn a_node_speaks_for_itself_and_stays_deleted() {
    let server = server().await;
    let proof = invite(&server, "for-nodes", json!({})).await;
    let key = ClientKey::generate().expect("a key");
    let host = host(&server, &key).await;
    let code =
        |joined: Result<JoinResponse, Status>| joined.map_or_else(|status| status.code(), |_| Code::Ok);
    for (node, proof, expected) in [
        ("n1", None, Code::Unauthenticated),
        ("n1", Some(&proof), Code::Ok),
        // The key is known now.
        ("n1", None, Code::Ok),
        ("n2", Some(&proof), Code::PermissionDenied),
    ] {
        assert_eq!(
            code(join(&host, &server, node, proof).await),
            expected,
            "{node} {proof:?}"
        );
    }
    let agent = client(&server, &key).await;
    let refused = soon(agent.list(&Query::new(Kind::Secret, ""))).await;
    let refused = refused.expect_err("agents cannot use the API").to_string();
    assert!(refused.contains("node n1"), "{refused}");

    let node = Key::new(Kind::Node, "", "n1");
    let deleted = soon(server.client.delete(&node, DeleteOptions::default())).await;
    let warnings = deleted.expect("it is deleted").warnings;
    assert!(warnings[0].contains("for-nodes"), "{warnings:?}");
    assert_eq!(
        code(join(&host, &server, "n1", None).await),
        Code::Unauthenticated
    );
    assert_eq!(
        code(join(&host, &server, "n1", Some(&proof)).await),
        Code::PermissionDenied
    );
    let again = invite(&server, "again", json!({"singleUse": true})).await;
    assert_eq!(code(join(&host, &server, "n1", Some(&again)).await), Code::Ok);
    server.stop().await;
}

/// What each message is about is in the tests of the core. Here, agents with keys of their own send some.
#[tokio::test]
async fn an_agent_cannot_act_for_another_node() {
    let server = server().await;
    let proof = invite(&server, "for-nodes", json!({})).await;
    let first = host(&server, &ClientKey::generate().expect("a key")).await;
    let second = host(&server, &ClientKey::generate().expect("a key")).await;
    let labels = json!({"node-restriction.kubernetes.io/trusted": "yes"});
    let trusted = json!({"name": "n1", "labels": labels});
    let refused = join_with(&first, &server, trusted, Some(&proof)).await;
    let refused = refused.expect_err("this label is for users");
    assert_eq!(refused.code(), Code::InvalidArgument, "{refused}");
    let own = join(&first, &server, "n1", Some(&proof)).await;
    let own = own.expect("it is invited").session_id;
    let other = join(&second, &server, "n2", Some(&proof)).await;
    let other = other.expect("it is invited").session_id;
    let mut pod = idle_pod("on-n2");
    pod["spec"]["nodeName"] = json!("n2");
    let pod = server.create(pod).await;

    let channel = endpoint::channel(Arc::clone(&first.network), server.client.addresses());
    let channel = channel.expect("an address");
    let mut agent = NodeAgentsClient::new(channel.clone());
    let heartbeat = HeartbeatRequest {
        node_name: "n2".to_owned(),
        session_id: other,
        ..HeartbeatRequest::default()
    };
    let relay = DialogueRelay {
        relay_id: "n2/1".to_owned(),
        ..DialogueRelay::default()
    };
    let output = Tail {
        namespace: "default".to_owned(),
        pod: "on-n2".to_owned(),
        pod_uid: pod.metadata().uid.clone(),
        ..Tail::default()
    };
    let output = KeepTailsRequest {
        tails: vec![output],
        local: false,
    };
    for refused in [
        soon(send_heartbeat(&mut agent, heartbeat)).await,
        soon(agent.dialogue(stream::iter([relay]))).await.map(drop),
        soon(TailsClient::new(channel).keep(output)).await.map(drop),
    ] {
        let refused = refused.expect_err("it is about n2");
        assert_eq!(refused.code(), Code::PermissionDenied, "{refused}");
        assert!(refused.message().contains("\"n2\""), "{refused}");
    }

    let event = |pod: &str| EventReport {
        namespace: "default".to_owned(),
        pod: pod.to_owned(),
        reason: "Reported".to_owned(),
        ..EventReport::default()
    };
    let report = ReportRequest {
        node_name: "n1".to_owned(),
        session_id: own,
        events: vec![event("on-n2"), event("deleted")],
        ..ReportRequest::default()
    };
    soon(agent.report(report)).await.expect("it is from n1");
    let events = soon(server.client.list(&Query::new(Kind::Event, "default"))).await;
    let events = events.expect("a list").items;
    let events = events.iter().map(Object::to_json);
    let reported: Vec<Value> = events.filter(|event| event["reason"] == "Reported").collect();
    assert_eq!(reported.len(), 1, "{reported:?}");
    assert_eq!(reported[0]["involvedObject"]["name"], "deleted");
    assert_eq!(reported[0]["source"]["host"], "n1");
    server.stop().await;
}
