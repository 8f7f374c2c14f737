//! The kinds of Kubernetes that Bosun does not have.

use bosun_proto::Kind;
use bosun_proto::absent_kinds::{ABSENT_KINDS, AbsentKind};

/// A kind that is added to the kind table has to leave this one.
#[test]
fn no_kind_is_both_absent_and_there() {
    for absent in ABSENT_KINDS {
        for word in [absent.kind, absent.plural, absent.short_name] {
            assert_eq!(Kind::parse_word(word), None, "{word}");
        }
    }
}

#[test]
fn words_mean_absent_kinds() {
    for (word, kind) in [
        ("cs", Some("ComponentStatus")),
        ("IPAddress", Some("IPAddress")),
        ("ipaddresses.networking.k8s.io", Some("IPAddress")),
        ("ipaddresses.v1.networking.k8s.io", Some("IPAddress")),
        ("csr", Some("CertificateSigningRequest")),
        ("ipaddresses.batch", None),
        ("pods", None),
        ("", None),
    ] {
        let found = AbsentKind::parse_word(word);
        assert_eq!(found.map(|absent| absent.kind), kind, "{word:?}");
    }
}
