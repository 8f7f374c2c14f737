//! The names and numbers of kinds.

use bosun_proto::kind::UnknownKind;
use bosun_proto::{Kind, api};

#[test]
fn words_mean_kinds() {
    let cases = [
        ("cj", Some(Kind::CronJob)),
        ("cronjobs", Some(Kind::CronJob)),
        ("CronJob", Some(Kind::CronJob)),
        ("cronjobs.batch", Some(Kind::CronJob)),
        ("cronjobs.v1.batch", Some(Kind::CronJob)),
        ("rs", Some(Kind::ReplicaSet)),
        ("replicaset.apps", Some(Kind::ReplicaSet)),
        ("sts", Some(Kind::StatefulSet)),
        ("ds", Some(Kind::DaemonSet)),
        ("PO", Some(Kind::Pod)),
        ("cronjobs.apps", None),
        ("cronjobs.v2.batch", None),
        ("pods.core", None),
        ("", None),
        ("deploy", Some(Kind::Deployment)),
        ("hpa", Some(Kind::HorizontalPodAutoscaler)),
        ("csr", None),
        ("customobjects", None),
    ];
    for (word, kind) in cases {
        assert_eq!(Kind::parse_word(word), kind, "{word:?}");
    }
    assert_eq!(Kind::from_api("batch/v1", "Job"), Some(Kind::Job));
    assert_eq!(Kind::from_api("v1", "Job"), None);
    assert_eq!(Kind::from_api("v1", "pod"), None);
    assert_eq!(
        Kind::in_category("all"),
        [
            Kind::Pod,
            Kind::ReplicaSet,
            Kind::Job,
            Kind::CronJob,
            Kind::Deployment,
            Kind::StatefulSet,
            Kind::DaemonSet,
            Kind::Service,
            Kind::HorizontalPodAutoscaler,
            Kind::ReplicationController
        ]
    );
}

#[test]
fn no_word_means_two_kinds() {
    let words = |kind: &Kind| {
        let mut words = vec![kind.info().plural, kind.info().singular];
        // The plural of Endpoints is also its singular.
        words.dedup();
        [&words, kind.info().short_names].concat()
    };
    let mut all: Vec<_> = Kind::ALL.iter().flat_map(words).collect();
    all.sort_unstable();
    let count = all.len();
    all.dedup();
    assert_eq!(all.len(), count);
    for kind in Kind::ALL {
        assert_eq!(kind.info().singular, kind.info().kind.to_lowercase());
        for word in words(kind) {
            assert_eq!(Kind::parse_word(word), Some(*kind));
        }
    }
}

/// A released server claims to read its entry format, and would stop at a kind that was added to that format later.
#[test]
fn no_kind_joins_a_closed_entry_format() {
    const CLOSED_FORMAT_MAX: u32 = 9;
    const LAST_RELEASED_KIND: Kind = Kind::VolumeAttachment;
    for kind in Kind::STORED {
        let is_released = *kind as i32 <= LAST_RELEASED_KIND as i32;
        assert_eq!(
            kind.info().entry_format <= CLOSED_FORMAT_MAX,
            is_released,
            "{kind}"
        );
    }
}

#[test]
fn kinds_keep_their_numbers() {
    assert!(Kind::ALL.is_sorted_by_key(|kind| *kind as i32));
    for kind in Kind::STORED {
        assert_eq!(Kind::ALL.contains(kind), *kind != Kind::CustomObject);
        assert_eq!(api::Kind::from(*kind) as i32, *kind as i32);
        assert_eq!(Kind::try_from(api::Kind::from(*kind)), Ok(*kind));
    }
    assert_eq!(Kind::try_from(api::Kind::Unspecified), Err(UnknownKind));
    // These are in raft logs and snapshots that must stay readable. Later kinds need not be added here.
    let in_logs = [
        "Namespace",
        "Node",
        "Pod",
        "ReplicaSet",
        "Job",
        "CronJob",
        "Event",
        "ConfigMap",
        "Secret",
        "PriorityClass",
        "PodDisruptionBudget",
        "Lease",
    ];
    for (number, name) in (1..).zip(in_logs) {
        let kind = Kind::ALL.iter().find(|kind| **kind as i32 == number);
        assert_eq!(kind.map(Kind::to_string).as_deref(), Some(name));
    }
}
