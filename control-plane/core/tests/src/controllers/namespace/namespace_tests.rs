//! Namespaces that empty themselves: order, size of a step, finalizers, latecomers.

use bosun_controllers::namespace::bootstrap;
use bosun_core::kinds::namespace::{self, FINALIZER};
use bosun_core::plan::PLAN_OBJECTS_MAX;
use bosun_core::stamp::Stamp;
use bosun_core::state::Write;
use bosun_proto::core_v1::{Namespace, Pod};
use bosun_proto::meta_v1::ObjectMeta;
use bosun_proto::{Key, Kind, Object, Resource, Shared};

use crate::Fixture;

const MIXED: &str = "apiVersion: v1\nkind: Pod\nmetadata:\n  name: bare\nspec:\n  containers:\n  - name: main\n    image: busybox\n    \
                     command: [sleep]\n---\napiVersion: apps/v1\nkind: ReplicaSet\nmetadata:\n  name: web\nspec:\n  replicas: 2\n  \
                     selector:\n    matchLabels:\n      app: web\n  template:\n    metadata:\n      labels:\n        app: web\n    \
                     spec:\n      containers:\n      - name: main\n        image: busybox\n        command: [sleep]\n---\n\
                     apiVersion: batch/v1\nkind: Job\nmetadata:\n  name: work\nspec:\n  template:\n    spec:\n      restartPolicy: \
                     Never\n      containers:\n      - name: main\n        image: busybox\n        command: [work]\n---\n\
                     apiVersion: batch/v1\nkind: CronJob\nmetadata:\n  name: often\nspec:\n  schedule: '* * * * *'\n  \
                     jobTemplate:\n    spec:\n      template:\n        spec:\n          restartPolicy: Never\n          \
                     containers:\n          - name: main\n            image: busybox\n            command: [work]\n";

fn default_key() -> Key {
    Key::new(Kind::Namespace, "", "default")
}

fn count(fixture: &Fixture, kind: Kind) -> usize {
    fixture.snapshot().list(kind, Some("default")).count()
}

#[test]
fn it_empties_itself_pods_first() {
    let mut fixture = Fixture::with_node();
    fixture.apply(MIXED);
    fixture.advance(90);
    assert_eq!((count(&fixture, Kind::Pod), count(&fixture, Kind::Job)), (5, 2));
    // Nothing that clients do about the namespace of an ending pod may bring it back.
    fixture.delete(&default_key(), Some("Background"));
    fixture.settle();
    let stored = fixture.get::<Namespace>("default");
    assert_eq!(namespace::status(&stored).phase, "Terminating");
    assert!(fixture.pods().iter().all(bosun_core::kinds::pod::is_terminating));
    assert_eq!(
        (count(&fixture, Kind::ReplicaSet), count(&fixture, Kind::CronJob)),
        (1, 1),
        "pods go first"
    );
    fixture.advance(120);
    assert_eq!(count(&fixture, Kind::Pod), 5, "nothing new is made in it");
    fixture.stop_ending();
    assert!(fixture.snapshot().get(&default_key()).is_none());
    let left: usize = Kind::ALL.iter().map(|kind| count(&fixture, *kind)).sum();
    assert_eq!(left, 0);
    assert_eq!(fixture.snapshot().count(Kind::Node), 1);
}

#[test]
fn many_pods_go_in_parts_and_a_new_leader_goes_on() {
    let mut fixture = Fixture::with_node();
    let count_of_pods = 2 * PLAN_OBJECTS_MAX + 1;
    for number in 0..count_of_pods {
        let bare = MIXED
            .split("---")
            .next()
            .unwrap_or_default()
            .replace("bare", &format!("p{number}"));
        fixture.apply(&bare);
    }
    fixture.settle();
    fixture.delete(&default_key(), Some("Background"));
    fixture.change_leader();
    fixture.settle();
    assert!(fixture.pods().iter().all(bosun_core::kinds::pod::is_terminating));
    fixture.stop_ending();
    assert!(fixture.snapshot().get(&default_key()).is_none());
}

/// The namespace is being deleted, and a pod in it has a finalizer that no controller removes.
fn deleted_with_held_pod() -> Fixture {
    let mut fixture = Fixture::with_node();
    fixture.apply(MIXED.split("---").next().unwrap_or_default());
    fixture.update::<Pod>("bare", |pod| {
        pod.metadata_mut().finalizers.push("example.com/hold".into());
    });
    fixture.settle();
    fixture.delete(&default_key(), Some("Background"));
    fixture.settle();
    fixture
}

#[test]
fn an_object_with_a_foreign_finalizer_holds_it() {
    let mut fixture = deleted_with_held_pod();
    fixture.stop_ending();
    assert!(fixture.snapshot().get(&default_key()).is_some());
    fixture.update::<Pod>("bare", |pod| pod.metadata_mut().finalizers.clear());
    fixture.settle();
    assert!(fixture.snapshot().get(&default_key()).is_none());
}

fn condition(fixture: &Fixture, name: &str) -> String {
    let stored = fixture.get::<Namespace>("default");
    let mut conditions = namespace::status(&stored).conditions.iter();
    conditions
        .find(|condition| condition.r#type == name)
        .map_or_else(String::new, |condition| {
            format!("{} {}: {}", condition.status, condition.reason, condition.message)
        })
}

#[test]
fn it_says_what_is_left_in_it_and_what_holds_that() {
    let fixture = deleted_with_held_pod();
    assert!(condition(&fixture, "NamespaceDeletionContentFailure").starts_with("False"));
    assert_eq!(
        condition(&fixture, "NamespaceContentRemaining"),
        "True SomeResourcesRemain: still there: pods, events"
    );
    assert_eq!(
        condition(&fixture, "NamespaceFinalizersRemaining"),
        "True SomeFinalizersRemain: waits for finalizers: example.com/hold in pods"
    );
}

#[test]
fn one_with_a_finalizer_of_its_own_goes_when_that_is_taken_out() {
    let mut fixture = Fixture::default();
    fixture.apply(
        "apiVersion: v1\nkind: Namespace\nmetadata:\n  name: held\nspec:\n  finalizers: [example.com/hold]\n",
    );
    let key = Key::new(Kind::Namespace, "", "held");
    fixture.delete(&key, None);
    fixture.settle();
    let held = fixture.get::<Namespace>("held");
    assert_eq!(namespace::spec(&held).finalizers, ["example.com/hold"]);
    let mut freed = held.clone();
    freed.spec.get_or_insert_default().finalizers.clear();
    let admitted = bosun_core::admission::finalize(&fixture.snapshot(), &freed.into(), fixture.now());
    let writes = admitted.expect("it may be finalized").writes;
    assert!(fixture.execute(writes).is_ok());
    assert!(fixture.snapshot().get(&key).is_none());
}

#[test]
fn the_built_in_one_that_may_be_deleted_comes_back() {
    let mut fixture = Fixture::default();
    fixture.apply("apiVersion: v1\nkind: Namespace\nmetadata:\n  name: kube-node-lease\n");
    let before = fixture.get::<Namespace>("kube-node-lease");
    fixture.delete(&before.key(), None);
    fixture.settle();
    let after = fixture.get::<Namespace>("kube-node-lease");
    assert_ne!(after.metadata().uid, before.metadata().uid);
    assert_eq!(namespace::status(&after).phase, "Active");
}

#[test]
fn what_is_written_in_the_last_moment_does_not_outlive_it() {
    let mut fixture = Fixture::default();
    fixture.settle();
    fixture.delete(&default_key(), Some("Background"));
    fixture.settle();
    assert!(fixture.snapshot().get(&default_key()).is_none());
    // Only by way of a snapshot that is older than the removal; here simulated by one namespace that is removed at once.
    let gone = Key::new(Kind::Namespace, "", "gone");
    fixture.create(Namespace {
        metadata: Some(ObjectMeta {
            name: "gone".into(),
            ..ObjectMeta::default()
        }),
        ..Namespace::default()
    });
    fixture.create(Pod {
        metadata: Some(ObjectMeta {
            name: "late".into(),
            namespace: "gone".into(),
            ..ObjectMeta::default()
        }),
        spec: Some(Shared::from(bosun_proto::core_v1::PodSpec {
            containers: vec![bosun_proto::core_v1::Container {
                name: "main".into(),
                image: "busybox".into(),
                ..Default::default()
            }]
            .into(),
            ..Default::default()
        })),
        ..Pod::default()
    });
    fixture.settle();
    let snapshot = fixture.snapshot();
    let stored = snapshot.get(&gone).expect("it was just created");
    assert!(fixture.execute(vec![Write::delete(stored)]).is_ok());
    fixture.settle();
    assert_eq!(fixture.snapshot().count(Kind::Pod), 0);
}

#[test]
fn the_built_in_ones_are_made_once() {
    let mut fixture = Fixture::default();
    let mut number = 0;
    let mut entropy = || {
        number += 1;
        number
    };
    let now = fixture.now();
    let mut writes = bootstrap(&fixture.snapshot(), bosun_core::state::ENTRY_FORMAT, now);
    for write in &mut writes {
        if let Write::Create(object) = write {
            Stamp {
                now,
                entropy: &mut entropy,
            }
            .complete(object);
        }
    }
    assert!(fixture.execute(writes).is_ok());
    let names: Vec<String> = fixture
        .snapshot()
        .list(Kind::Namespace, None)
        .map(|object| object.metadata().name.clone())
        .collect();
    assert_eq!(
        names,
        ["default", "kube-node-lease", "kube-public", "kube-system"]
    );
    assert_eq!(
        bootstrap(&fixture.snapshot(), bosun_core::state::ENTRY_FORMAT, now),
        []
    );
    assert!(bosun_core::admission::priority::is_scoped_to_namespaces(
        &fixture.snapshot()
    ));
    let system = fixture.get::<Namespace>("kube-system");
    assert_eq!(namespace::status(&system).phase, "Active");
    assert_eq!(namespace::spec(&system).finalizers, [FINALIZER]);
    let label = system.metadata().labels.get("kubernetes.io/metadata.name");
    assert_eq!(label.map(String::as_str), Some("kube-system"));
    assert!(Object::from(system).metadata().creation_timestamp.is_some());
}
