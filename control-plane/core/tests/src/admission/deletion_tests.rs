//! How objects end: with grace, by their finalizers, or not at all.

use bosun_core::kinds::metadata::ORPHAN_FINALIZER;

use super::*;

fn delete_request(kind: Kind, name: &str, options: DeleteOptions) -> DeleteRequest {
    DeleteRequest {
        key: Key::new(kind, "default", name),
        options,
    }
}

#[test]
fn a_running_pod_ends_gracefully_a_second_deletion_only_shortens_and_it_goes_when_its_agent_says_so() {
    let mut fixture = Fixture::with_node();
    fixture.apply(POD);
    fixture.settle();
    let with_grace = |seconds| DeleteOptions {
        grace_period_seconds: seconds,
        ..DeleteOptions::default()
    };
    let mut deadline = |seconds| {
        let request = delete_request(Kind::Pod, "p", with_grace(seconds));
        let admitted = delete(&fixture.snapshot(), &request, fixture.now()).expect("it may be deleted");
        fixture
            .execute(admitted.writes)
            .expect("nothing changed meanwhile");
        stored(&fixture.snapshot(), Kind::Pod, "p")
            .metadata()
            .deletion_grace_period_seconds
    };
    assert_eq!(deadline(Some(90)), Some(90));
    assert_eq!(
        deadline(None),
        Some(90),
        "who does not ask for less changes nothing"
    );
    assert_eq!(deadline(Some(5)), Some(5));
    assert_eq!(deadline(Some(20)), Some(5));
    assert_eq!(deadline(Some(-7)), Some(1));
    let metadata = fixture.get::<Pod>("p").metadata().clone();
    // The grace counts from the first request, and only that one raises the generation.
    assert_eq!(metadata.deletion_timestamp, Some(fixture.now().plus_seconds(1)));
    assert_eq!(metadata.generation, 2);

    let snapshot = fixture.snapshot();
    let pod = snapshot
        .find::<Pod>("default", "p")
        .expect("it ends, but is there");
    let reported = PodStatus {
        phase: "Failed".into(),
        ..PodStatus::default()
    };
    let still_stopping = pod_status::report(&snapshot, pod, reported.clone(), false, fixture.now());
    assert!(still_stopping.is_empty(), "{still_stopping:?}");
    let writes = pod_status::report(&snapshot, pod, reported, true, fixture.now());
    fixture.execute(writes).expect("nothing changed meanwhile");
    // Everyone who watches sees how it ended before it goes.
    assert_eq!(fixture.get::<Pod>("p").status.unwrap_or_default().phase, "Failed");
    fixture.settle();
    assert_eq!(fixture.pods(), []);
}

#[test]
fn a_pod_without_a_node_goes_at_once_and_grace_zero_does_not_wait_for_the_agent() {
    let mut fixture = Fixture::default();
    fixture.apply(POD);
    fixture.delete(&Key::new(Kind::Pod, "default", "p"), None);
    assert_eq!(fixture.pods(), []);

    let mut fixture = Fixture::with_node();
    fixture.apply(POD);
    fixture.settle();
    let now = DeleteOptions {
        grace_period_seconds: Some(0),
        ..DeleteOptions::default()
    };
    let admitted = delete(
        &fixture.snapshot(),
        &delete_request(Kind::Pod, "p", now),
        fixture.now(),
    )
    .expect("forced");
    fixture
        .execute(admitted.writes)
        .expect("nothing changed meanwhile");
    assert_eq!(fixture.pods(), []);
}

#[test]
fn deletion_preconditions_and_policies_are_checked() {
    let mut fixture = Fixture::default();
    fixture.apply(JOB);
    let check = |options| {
        delete(
            &fixture.snapshot(),
            &delete_request(Kind::Job, "j", options),
            fixture.now(),
        )
    };
    let uid = Some(Preconditions {
        uid: Some("other".into()),
        ..Preconditions::default()
    });
    assert!(matches!(
        check(DeleteOptions {
            preconditions: uid,
            ..DeleteOptions::default()
        }),
        Err(Refusal::Conflict(..))
    ));
    let unknown = DeleteOptions {
        propagation_policy: Some("Sideways".into()),
        ..DeleteOptions::default()
    };
    let both = DeleteOptions {
        propagation_policy: Some("Orphan".into()),
        orphan_dependents: Some(true),
        ..DeleteOptions::default()
    };
    for (options, words) in [(unknown, "Foreground"), (both, "not both")] {
        let refusal = check(options).expect_err("it makes no sense");
        assert_eq!(refusal.code(), 422);
        let message = refusal.to_string();
        assert!(
            message.contains("propagationPolicy: ") && message.contains(words),
            "{message}"
        );
    }
    // Any word but the right one used to delete after all.
    let misspelt = DeleteOptions {
        dry_run: vec!["all".into()],
        ..DeleteOptions::default()
    };
    let refusal = check(misspelt).expect_err("it is no dry run").to_string();
    assert!(refusal.contains("dryRun"), "{refusal}");
    // Kubernetes' trap: a Job leaves its pods unless told otherwise, and says so.
    let admitted = check(DeleteOptions::default()).expect("it may be deleted");
    assert_eq!(admitted.warnings.len(), 1);
    let metadata = admitted.object.metadata();
    assert_eq!(metadata.finalizers, [ORPHAN_FINALIZER]);
    assert_eq!(metadata.deletion_grace_period_seconds, Some(0));
}

#[test]
fn an_ending_object_takes_no_new_finalizer_and_goes_with_its_last_one() {
    let mut fixture = Fixture::default();
    let mut pod = object(POD);
    pod.metadata_mut().finalizers = vec!["example.com/wait".into()];
    fixture.create(pod);
    fixture.delete(&Key::new(Kind::Pod, "default", "p"), None);
    let mut ending = stored(&fixture.snapshot(), Kind::Pod, "p");
    ending.metadata_mut().finalizers.push("example.com/more".into());
    let refusal = update(&fixture.snapshot(), ending.clone(), fixture.now()).expect_err("it ends");
    assert!(refusal.to_string().contains("metadata.finalizers"), "{refusal}");
    ending.metadata_mut().finalizers.clear();
    let admitted = update(&fixture.snapshot(), ending, fixture.now()).expect("it may go");
    fixture
        .execute(admitted.writes)
        .expect("nothing changed meanwhile");
    assert_eq!(fixture.pods(), []);
}

#[test]
fn the_default_namespace_cannot_be_deleted() {
    let fixture = Fixture::default();
    let request = DeleteRequest {
        key: Key::new(Kind::Namespace, "", "default"),
        options: DeleteOptions::default(),
    };
    let refusal = delete(&fixture.snapshot(), &request, fixture.now()).map(|_| ());
    assert!(matches!(refusal, Err(Refusal::Forbidden(..))), "{refusal:?}");
}

#[test]
fn a_node_is_not_forgotten_while_a_pod_that_must_not_run_twice_may_run_there() {
    let mut fixture = Fixture::with_node();
    let pod = |name: &str, choice: &str| {
        format!(
            "apiVersion: v1\nkind: Pod\nmetadata:\n  name: {name}\n  annotations:\n    bosun.dev/on-node-loss: {choice}\nspec:\n  \
             containers:\n  - name: main\n    image: busybox\n    command: [sleep]\n"
        )
    };
    fixture.apply(&pod("keeps", "keep"));
    fixture.apply(&pod("stops", "stop"));
    fixture.settle();
    let uid = stored(&fixture.snapshot(), Kind::Node, "n1")
        .metadata()
        .uid
        .clone();
    let credential = "1".repeat(64);
    fixture.apply(&format!(
        "apiVersion: bosun.dev/v1\nkind: Credential\nmetadata:\n  name: '{credential}'\n  ownerReferences:\n  - apiVersion: v1\n    \
         kind: Node\n    name: n1\n    uid: {uid}\n"
    ));
    let request = DeleteRequest {
        key: Key::new(Kind::Node, "", "n1"),
        options: DeleteOptions::default(),
    };
    let refusal = delete(&fixture.snapshot(), &request, fixture.now()).expect_err("a fenced pod is on it");
    let message = refusal.to_string();
    assert!(matches!(refusal, Refusal::Conflict(..)), "{message}");
    let way_out = format!("`bosun delete credential {credential}`");
    for part in [": Pod default/stops may", "drain", &*way_out] {
        assert!(message.contains(part), "{part}: {message}");
    }
    fixture.set_node_health("n1", NodeHealth::Lost);
    assert!(delete(&fixture.snapshot(), &request, fixture.now()).is_ok());
}

#[test]
fn the_deletion_of_a_user_names_the_bindings_that_stay() {
    let mut fixture = Fixture::default();
    fixture.apply("{apiVersion: bosun.dev/v1, kind: User, metadata: {name: alice}}");
    let uid = stored(&fixture.snapshot(), Kind::User, "alice")
        .metadata()
        .uid
        .clone();
    let owner =
        format!("ownerReferences: [{{apiVersion: bosun.dev/v1, kind: User, name: alice, uid: {uid}}}]");
    for (kind, name, metadata) in [
        ("ClusterRoleBinding", "goes", &*owner),
        ("RoleBinding", "goes", &*owner),
        ("ClusterRoleBinding", "stays", "labels: {}"),
        ("RoleBinding", "stays", "labels: {}"),
    ] {
        fixture.apply(&format!(
            "
apiVersion: rbac.authorization.k8s.io/v1
kind: {kind}
metadata: {{name: {name}, {metadata}}}
roleRef: {{kind: ClusterRole, name: view}}
subjects: [{{kind: User, name: alice}}]
"
        ));
    }
    let request = delete_request(Kind::User, "alice", DeleteOptions::default());
    let admitted = delete(&fixture.snapshot(), &request, fixture.now()).expect("it may be deleted");
    let bindings = admitted
        .warnings
        .iter()
        .map(|warning| warning.split(" stays,").next());
    let expected = ["ClusterRoleBinding stays", "RoleBinding default/stays"];
    assert!(bindings.eq(expected.map(Some)), "{:?}", admitted.warnings);
}

/// A client that is early must not be told that there is no namespace "default": it would believe it.
#[test]
fn a_namespace_that_nobody_can_delete_is_only_late() {
    let refusal = |namespace: &str| {
        let key = Key::new(Kind::Pod, namespace, "p");
        let reason = bosun_core::state::Reason::NamespaceMissing;
        Refusal::from(bosun_core::state::Rejection { key, reason })
    };
    assert!(matches!(refusal("default"), Refusal::Unavailable(_)));
    assert!(matches!(refusal("other"), Refusal::NotFound(_)));
}
