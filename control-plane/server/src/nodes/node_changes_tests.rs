//! Which sessions a change wakes, and what they send.

use bosun_controllers::node_lifecycle;
use bosun_core::node_health::NodeHealth;
use bosun_core::state::{Command, Machine, NO_REQUEST, Outcome, Write, encode_snapshot};
use bosun_host::WallTime;
use bosun_proto::node::session_event::Event;
use bosun_proto::node::{NetworkRecord, SessionEvent};
use bosun_proto::{Object, Resource, Time};
use futures::FutureExt;
use prost::Message;
use serde_json::{Value, json};
use tokio::sync::mpsc;

use super::*;
use crate::nodes::pod_tokens::SentTokens;
use crate::nodes::session_events::SessionEvents;

/// A state, and the sessions that read it.
struct World {
    machine: Machine,
    published: watch::Sender<SharedValue<Snapshot>>,
    changes: NodeChanges,
    mark: HistoryMark,
    /// A session ends when its sender is dropped.
    requests: Vec<mpsc::Sender<Box<Event>>>,
}

impl World {
    fn new() -> Self {
        let (machine, mark) = (Machine::default(), HistoryMark::default());
        let (published, snapshots) = watch::channel(SharedValue::new(machine.snapshot()));
        let mut world = Self {
            machine,
            published,
            changes: NodeChanges::start(snapshots, mark.clone()),
            mark,
            requests: Vec::new(),
        };
        world.store(json!({"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": "default"}}));
        world
    }

    /// Creates or replaces an object.
    fn store(&mut self, object: Value) {
        let object = Object::from_json(object).unwrap().0;
        let write = match self.machine.snapshot().get(&object.key()) {
            Some(stored) => Write::replace(stored, object),
            None => Write::Create(object),
        };
        self.write(write);
    }

    fn delete_pod(&mut self, name: &str) {
        let key = Key::new(Kind::Pod, "default", name);
        let write = Write::delete(self.machine.snapshot().get(&key).unwrap());
        self.write(write);
    }

    fn write(&mut self, write: Write) {
        let outcome = self.machine.execute(Command {
            request_id: NO_REQUEST,
            time: Time::default(),
            writes: vec![write],
        });
        assert!(matches!(outcome, Outcome::Applied(_)), "{outcome:?}");
    }

    /// Replaces the state by its copy from disk, which has no history.
    fn forget_history(&mut self) {
        let mut bytes = Vec::new();
        encode_snapshot(&self.machine.snapshot(), &mut bytes).unwrap();
        self.machine = Machine::new(Snapshot::decode(&mut bytes.as_slice()).unwrap());
    }

    fn publish(&self) {
        self.published
            .send_replace(SharedValue::new(self.machine.snapshot()));
    }

    fn session(&mut self, node: &str) -> SessionEvents {
        let (sender, requests) = mpsc::channel(1);
        self.requests.push(sender);
        let (host, _) = bosun_host_testing::host(1, WallTime::UNIX_EPOCH);
        SessionEvents::new(
            node.to_owned(),
            &self.changes,
            requests,
            SentTokens::new(None, host),
        )
    }

    /// Publishes the state and returns what the session sends at once; "asleep" if it is not woken.
    fn news(&self, session: &mut SessionEvents) -> String {
        self.publish();
        lock(&self.changes.0).catch_up();
        match session.next().now_or_never() {
            Some(events) => describe(events),
            None => "asleep".to_owned(),
        }
    }
}

/// A pod that the scheduler has assigned to a node, and that uses the ConfigMap `c`.
fn pod(name: &str, uid: &str, node: &str) -> Value {
    json!({
        "apiVersion": "v1", "kind": "Pod", "metadata": {"name": name, "namespace": "default", "uid": uid},
        "spec": {"nodeName": node, "containers": [{"name": "main", "envFrom": [{"configMapRef": {"name": "c"}}]}]},
        "status": {"conditions": [{"type": "PodScheduled", "status": "True"}]},
    })
}

fn config_map(name: &str) -> Value {
    json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": name, "namespace": "default"}})
}

/// Events by the uids of pods and the names of ConfigMaps.
fn describe(events: Option<Vec<SessionEvent>>) -> String {
    let uids = |pods: &[bosun_proto::core_v1::Pod]| -> Vec<String> {
        pods.iter().map(|pod| pod.metadata().uid.clone()).collect()
    };
    let events = events.expect("the session goes on").into_iter();
    let events = events.map(|event| match event.event.unwrap() {
        Event::Network(changes) => {
            let records = changes
                .records
                .into_iter()
                .map(|record| NetworkRecord::decode(record).unwrap());
            let keys =
                records.map(|record| if record.value.is_some() { "+" } else { "-" }.to_owned() + &record.key);
            keys.collect::<Vec<_>>().join(" ")
        }
        Event::FullSet(part) if part.complete => "complete".to_owned(),
        Event::FullSet(part) => format!("full set {}", uids(&part.pods).join(" ")),
        Event::Assignments(part) if part.pods.is_empty() => {
            format!("removed {}", part.removed_uids.join(" "))
        }
        Event::Assignments(part) => format!("pods {}", uids(&part.pods).join(" ")),
        Event::Settings(settings) => {
            let sent = settings.config_maps.iter().map(|it| it.metadata().name.clone());
            let missing = settings.missing.iter().map(|it| format!("no {}", it.name));
            sent.chain(missing).collect::<Vec<_>>().join(" ")
        }
        other => panic!("{other:?}"),
    });
    events.collect::<Vec<_>>().join(", ")
}

#[tokio::test]
async fn of_a_thousand_sessions_a_change_wakes_only_the_one_that_it_concerns() {
    let mut world = World::new();
    let nodes = (0..1_000).map(|number| format!("n{number}"));
    let mut sessions: Vec<_> = nodes.map(|node| world.session(&node)).collect();
    for session in &mut sessions {
        assert_eq!(describe(session.next().await), "complete");
    }
    // Another stream of the same node ends, which must not unsubscribe this one.
    drop(world.session("n7"));
    world.store(pod("a", "1", "n7"));
    world.publish();
    assert_eq!(describe(sessions[7].next().await), "no c, pods 1");
    let woken = sessions.iter_mut().map(|session| session.next().now_or_never());
    assert_eq!(woken.flatten().count(), 0);
}

#[tokio::test]
async fn nothing_is_lost_after_the_full_set_and_nothing_comes_twice() {
    let mut world = World::new();
    world.store(config_map("c"));
    world.store(pod("a", "1", "n"));
    world.publish();
    let mut session = world.session("n");
    world.store(pod("b", "2", "n"));
    assert_eq!(world.news(&mut session), "c, full set 1 2, complete");
    assert_eq!(world.news(&mut session), "asleep");

    world.delete_pod("a");
    world.store(pod("a", "3", "n"));
    world.store(pod("elsewhere", "4", "m"));
    assert_eq!(world.news(&mut session), "pods 3, removed 1");
}

#[tokio::test]
async fn an_agent_hears_neither_of_its_own_reports_nor_of_pods_that_its_node_has_not_accepted() {
    let mut world = World::new();
    let mut session = world.session("n");
    assert_eq!(world.news(&mut session), "complete");
    let accepted = pod("a", "1", "n");
    let mut created = accepted.clone();
    created["status"] = json!({});
    world.store(created);
    assert_eq!(world.news(&mut session), "asleep");
    world.store(accepted.clone());
    assert_eq!(world.news(&mut session), "no c, pods 1");

    let mut reported = accepted;
    reported["status"]["phase"] = json!("Running");
    world.store(reported.clone());
    assert_eq!(world.news(&mut session), "asleep");
    reported["metadata"]["labels"] = json!({"a": "b"});
    world.store(reported);
    assert_eq!(world.news(&mut session), "pods 1");
}

/// The pod stayed not ready for ever if its agent had reported it just before that was written.
#[tokio::test]
async fn an_agent_hears_that_its_pod_is_not_ready_because_the_node_was_silent() {
    let mut world = World::new();
    world.store(json!({"apiVersion": "v1", "kind": "Node", "metadata": {"name": "n"}}));
    let mut ready = pod("a", "1", "n");
    ready["status"]["conditions"] = json!([
        {"type": "PodScheduled", "status": "True"},
        {"type": "Ready", "status": "True"},
    ]);
    world.store(ready.clone());
    let mut session = world.session("n");
    assert_eq!(world.news(&mut session), "no c, full set 1, complete");
    let snapshot = world.machine.snapshot();
    let plans = node_lifecycle::plans(&snapshot, "n", NodeHealth::Unreachable.into(), Time::default());
    for write in plans.into_iter().flat_map(|plan| plan.writes) {
        world.write(write);
    }
    assert_eq!(world.news(&mut session), "pods 1");
    // The agent reports that it is.
    world.store(ready);
    assert_eq!(world.news(&mut session), "asleep");
}

#[tokio::test]
async fn a_config_map_wakes_the_sessions_whose_pods_use_it() {
    let mut world = World::new();
    world.store(pod("a", "1", "n"));
    let (mut user, mut other) = (world.session("n"), world.session("m"));
    assert_eq!(world.news(&mut user), "no c, full set 1, complete");
    assert_eq!(world.news(&mut other), "complete");
    world.store(config_map("unused"));
    assert_eq!(world.news(&mut user), "asleep");
    world.store(config_map("c"));
    assert_eq!(world.news(&mut user), "c");
    assert_eq!(world.news(&mut other), "asleep");
    world.delete_pod("a");
    assert_eq!(world.news(&mut user), "removed 1");
}

#[tokio::test]
async fn a_change_before_a_session_follows_the_object_is_not_lost() {
    let mut world = World::new();
    let mut subscription = world.changes.subscribe("n");
    let (snapshot, _, _) = subscription.take().unwrap();
    world.store(config_map("c"));
    world.publish();
    lock(&world.changes.0).catch_up();
    let key = Key::new(Kind::ConfigMap, "default", "c");
    subscription.follow(BTreeSet::from([key]), &snapshot);
    let (_, unsent, _) = subscription.take().unwrap();
    let expected = Changes {
        has_followed: true,
        ..Changes::default()
    };
    assert_eq!(unsent, Unsent::Changes(expected));
}

#[tokio::test]
async fn a_session_that_is_too_far_behind_sends_the_full_set_again() {
    let mut world = World::new();
    world.store(pod("a", "1", "n"));
    let mut session = world.session("n");
    assert_eq!(world.news(&mut session), "no c, full set 1, complete");
    world.store(pod("b", "2", "n"));
    world.forget_history();
    assert_eq!(world.news(&mut session), "full set 1 2, complete");
    assert_eq!(world.news(&mut session), "asleep");

    let mut inbox = Inbox {
        follows_network: false,
        wake: Arc::new(Notify::new()),
        unsent: Unsent::Changes(Changes::default()),
    };
    let remove = |changes: &mut Changes| changes.removed_uids.push(String::new());
    (0..CHANGES_WAITING_MAX).for_each(|_| inbox.add(remove));
    assert_ne!(inbox.unsent, Unsent::FullSet);
    inbox.add(remove);
    assert_eq!(inbox.unsent, Unsent::FullSet);
}

/// Otherwise a server that applies many entries at once sends all its agents their full sets again.
#[tokio::test]
async fn the_history_keeps_what_the_sessions_have_not_got_yet() {
    let mut world = World::new();
    let mut session = world.session("n");
    assert_eq!(world.news(&mut session), "complete");
    world.machine.keep_history_after(world.mark.get());
    world.store(pod("a", "1", "n"));
    for number in 0..10 {
        let mut large = config_map("other");
        large["data"] = json!({"text": number.to_string().repeat(1 << 20)});
        world.store(large);
    }
    assert!(!world.news(&mut session).contains("full set"));
    drop(session);
    lock(&world.changes.0).catch_up();
    assert_eq!(world.mark.get(), None);
}

#[tokio::test]
async fn sessions_end_with_the_server() {
    let mut world = World::new();
    let mut session = world.session("n");
    assert_eq!(world.news(&mut session), "complete");
    drop(world.published);
    assert!(session.next().await.is_none());
}

#[tokio::test]
async fn all_agents_get_a_full_set_when_no_node_has_unknown_pods_any_more() {
    let mut world = World::new();
    let node = |conditions: Value| json!({"apiVersion": "v1", "kind": "Node", "metadata": {"name": "silent"}, "status": {"conditions": conditions}});
    world.store(node(json!([{"type": "bosun.dev/UnknownPods", "status": "True"}])));
    world.publish();
    let mut session = world.session("n");
    let mut holds_fenced = |world: &World| {
        world.publish();
        lock(&world.changes.0).catch_up();
        match session.next().now_or_never()??.pop()?.event? {
            Event::FullSet(set) => Some(set.hold_fenced),
            _ => None,
        }
    };
    assert_eq!(holds_fenced(&world), Some(true));
    world.store(node(json!([])));
    assert_eq!(holds_fenced(&world), Some(false));
    assert_eq!(holds_fenced(&world), None);
}

#[tokio::test]
async fn a_server_that_is_behind_does_not_call_a_paused_pod_replaced() {
    let mut world = World::new();
    world.store(pod("runs", "runs", "n"));
    let mut failed = pod("failed", "failed", "n");
    failed["status"]["phase"] = json!("Failed");
    world.store(failed);
    let snapshot = world.machine.snapshot();
    let paused = [
        ("runs", 1),
        ("failed", u64::MAX),
        ("gone", 1),
        ("newer", snapshot.version() + 1),
    ];
    let paused = paused.map(|(uid, version)| (uid.to_owned(), version));
    assert_eq!(
        crate::nodes::assignments::replaced_pods(&snapshot, "n", paused.into()),
        ["failed", "gone"]
    );
}

#[tokio::test]
async fn agents_hear_about_the_network_only_while_it_is_used_and_only_what_they_need() {
    let mut world = World::new();
    let ranges = json!({"bosun.dev/pod-cidr": "10.192.0.0/11", "bosun.dev/service-cidr": "10.96.0.0/16"});
    world.store(json!({"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": "kube-system", "annotations": ranges}}));
    let object = |version: &str, kind: &str, name: &str, label: &str| {
        let metadata =
            json!({"name": name, "namespace": "default", "labels": {"kubernetes.io/service-name": label}});
        json!({"apiVersion": version, "kind": kind, "metadata": metadata, "spec": {}, "endpoints": [{"addresses": ["10.0.0.1"]}]})
    };
    let (mut session, mut older) = (world.session("n"), world.session("m"));
    session.follow_network();
    world.news(&mut session);
    world.news(&mut older);
    for (object, expected) in [
        (object("v1", "Service", "kubernetes", ""), "asleep"),
        (
            json!({"apiVersion": "v1", "kind": "Service", "metadata": {"name": "kube-dns", "namespace": "kube-system"},
                "spec": {"clusterIP": "10.96.0.10"}}),
            "asleep",
        ),
        (
            object("v1", "Service", "web", ""),
            "+services/default/kubernetes +services/default/web +settings",
        ),
        (object("v1", "Service", "web", "relabelled"), "asleep"),
        (
            object("discovery.k8s.io/v1", "EndpointSlice", "s", "web"),
            "+services/default/web",
        ),
        (
            object("discovery.k8s.io/v1", "EndpointSlice", "s", "none"),
            "+services/default/web",
        ),
        (
            object("networking.k8s.io/v1", "NetworkPolicy", "p", ""),
            "+namespaces//default +namespaces//kube-system +networkpolicies/default/p",
        ),
    ] {
        world.store(object);
        assert_eq!(world.news(&mut session), expected);
        assert_eq!(world.news(&mut older), "asleep");
    }
    let snapshot = world.machine.snapshot();
    world.write(Write::delete(
        snapshot.list(Kind::NetworkPolicy, None).next().unwrap(),
    ));
    world.forget_history();
    assert!(
        world
            .news(&mut session)
            .starts_with("+services/default/kubernetes +services/default/web +settings")
    );
}

#[tokio::test]
async fn the_agent_hears_of_a_security_level_that_comes_after_the_binding() {
    let mut world = World::new();
    world.store(pod("a", "1", "n"));
    let mut session = world.session("n");
    world.news(&mut session);
    let labels = json!({"pod-security.kubernetes.io/enforce": "baseline"});
    world.store(
        json!({"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": "default", "labels": labels}}),
    );
    world.publish();
    lock(&world.changes.0).catch_up();
    for mut session in [session, world.session("n")] {
        let events = format!("{:?}", session.next().now_or_never());
        assert!(
            events.contains(bosun_proto::pod_runtime::NEEDS_ISOLATION),
            "{events}"
        );
    }
}
