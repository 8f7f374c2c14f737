//! Which token Secrets are filled and deleted, and how long their tokens are valid.

use bosun_core::access::{API_AUDIENCES, SecretClaims, SignedToken, TokenError};
use bosun_core::state::{Command, Machine, Write};
use bosun_core::token_secrets::{NoToken, SecretSigner, next_write};
use bosun_proto::core_v1::{Secret, ServiceAccount};
use bosun_proto::log::Entry;
use bosun_proto::{Key, Kind, Resource};
use serde_json::{Value, json};

use crate::Fixture;

const ACCOUNT: &str = "{apiVersion: v1, kind: ServiceAccount, metadata: {name: robot}}";

/// Its tokens are their claims in JSON.
struct PlainSigner;

impl SecretSigner for PlainSigner {
    fn certificate(&self) -> &'static str {
        "certificate"
    }

    fn sign(&self, claims: &SecretClaims) -> String {
        json!(claims).to_string()
    }

    fn verify(&self, token: &str) -> Option<SecretClaims> {
        serde_json::from_str(token).ok()
    }
}

fn key(kind: Kind) -> Key {
    Key::new(kind, "default", "robot")
}

/// The account robot, and its token Secret of the same name with these fields.
fn fixture(fields: &str) -> Fixture {
    let mut fixture = Fixture::default();
    fixture.apply(ACCOUNT);
    fixture.apply(&format!(
        "{{apiVersion: v1, kind: Secret, type: kubernetes.io/service-account-token, {fields} \
         metadata: {{name: robot, annotations: {{kubernetes.io/service-account.name: robot}}}}}}"
    ));
    fixture
}

/// Whether the Secret needed a write.
fn reconcile(fixture: &mut Fixture) -> Result<bool, NoToken> {
    let snapshot = fixture.snapshot();
    let secret = snapshot.get(&key(Kind::Secret)).expect("the Secret exists");
    let Some(write) = next_write(&snapshot, secret, Some(&PlainSigner), fixture.now())? else {
        return Ok(false);
    };
    fixture.must(vec![write]);
    Ok(true)
}

fn entry(fixture: &Fixture, name: &str) -> String {
    String::from_utf8_lossy(&fixture.get::<Secret>("robot").data[name]).into_owned()
}

#[test]
fn a_secret_is_filled_as_in_kubernetes_and_ends_with_its_account() {
    let mut fixture = fixture("");
    assert_eq!(reconcile(&mut fixture), Ok(true));
    assert_eq!(reconcile(&mut fixture), Ok(false));
    assert_eq!(entry(&fixture, "ca.crt"), "certificate");
    assert_eq!(entry(&fixture, "namespace"), "default");
    let text = entry(&fixture, "token");
    let claims = json!({
        "iss": "kubernetes/serviceaccount",
        "kubernetes.io/serviceaccount/namespace": "default",
        "kubernetes.io/serviceaccount/secret.name": "robot",
        "kubernetes.io/serviceaccount/service-account.name": "robot",
        "kubernetes.io/serviceaccount/service-account.uid": fixture.get::<ServiceAccount>("robot").metadata().uid,
        "sub": "system:serviceaccount:default:robot",
    });
    assert_eq!(serde_json::from_str::<Value>(&text).unwrap(), claims);

    let token: SignedToken = serde_json::from_value(claims).unwrap();
    let now = fixture.now();
    let error =
        |fixture: &Fixture, text: &str| token.check(text, &fixture.snapshot(), &API_AUDIENCES, now).err();
    assert_eq!(error(&fixture, &text), None);
    assert_eq!(error(&fixture, "an earlier token"), Some(TokenError::SecretGone));
    assert!(token.check(&text, &fixture.snapshot(), &["vault"], now).is_err());

    fixture.delete(&key(Kind::ServiceAccount), None);
    fixture.apply(ACCOUNT);
    assert_eq!(error(&fixture, &text), Some(TokenError::AccountGone));
    assert_eq!(reconcile(&mut fixture), Ok(true));
    assert!(fixture.snapshot().get(&key(Kind::Secret)).is_none());
}

#[test]
fn the_data_of_users_is_never_overwritten_or_deleted() {
    for (name, is_filled) in [("token", false), ("ca.crt", true), ("note", true)] {
        let mut fixture = fixture(&format!("stringData: {{{name}: mine}},"));
        assert_eq!(reconcile(&mut fixture), Ok(is_filled), "{name}");
        fixture.delete(&key(Kind::ServiceAccount), None);
        assert_eq!(reconcile(&mut fixture), Ok(false), "{name}");
        assert_eq!(entry(&fixture, name), "mine");
    }
    assert_eq!(
        reconcile(&mut fixture("immutable: true,")),
        Err(NoToken::Immutable)
    );
}

#[test]
fn a_secret_waits_for_its_account() {
    let mut fixture = fixture("");
    fixture.delete(&key(Kind::ServiceAccount), None);
    assert_eq!(reconcile(&mut fixture), Err(NoToken::NoAccount));
    fixture.apply(ACCOUNT);
    assert_eq!(reconcile(&mut fixture), Ok(true));
}

#[test]
fn an_upgrade_alone_fills_no_secret() {
    let source = fixture("").snapshot();
    let keys = [
        Key::new(Kind::Namespace, "", "default"),
        key(Kind::ServiceAccount),
        key(Kind::Secret),
    ];
    let mut machine = Machine::default();
    for (number, key) in (1..).zip(&keys) {
        let command = Command {
            request_id: [number; 16],
            time: source.time(),
            writes: vec![Write::Create(source.get(key).unwrap().clone())],
        };
        let commands = vec![command.into_wire(7, &machine.snapshot())];
        machine.apply(Entry { commands, format: 7 }).unwrap();
    }
    for format in [7, 8] {
        let commands = Vec::new();
        machine.apply(Entry { commands, format }).unwrap();
        let snapshot = machine.snapshot();
        let secret = snapshot.get(&key(Kind::Secret)).unwrap();
        let write = next_write(&snapshot, secret, Some(&PlainSigner), source.time());
        assert_eq!(write.err(), Some(NoToken::StoredEarlier));
    }
}
