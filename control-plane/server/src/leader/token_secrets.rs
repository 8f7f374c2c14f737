//! Carries out what [`bosun_core::token_secrets`] decides, and records an Event for each token Secret that stays empty.

use std::collections::BTreeSet;
use std::time::Duration;
use std::{future, mem};

use bosun_core::access::SecretClaims;
use bosun_core::plan::Note;
use bosun_core::state::Snapshot;
use bosun_core::token_secrets::{NoToken, SecretSigner, next_write};
use bosun_host::Host;
use bosun_proto::{Key, Kind};

use super::default_objects::are_stored;
use super::execute_plan::record;
use crate::nodes::PodKeys;
use crate::replica::Replica;

/// The pause between two looks at the changes.
const PAUSE: Duration = Duration::from_millis(200);

/// Runs until the caller drops it. A server without a keyring has no `keys`.
pub(super) async fn run(replica: &Replica, host: &Host, keys: Option<&PodKeys>) {
    let mut snapshots = replica.subscribe();
    let mut reported = BTreeSet::new();
    let mut done_version = None;
    while done_version.is_none() || snapshots.changed().await.is_ok() {
        let snapshot = replica.snapshot();
        let is_done = done_version.is_some_and(|version| is_unchanged(&snapshot, version))
            || reconcile(replica, host, keys, &snapshot, &mut reported).await;
        done_version = is_done.then_some(snapshot.version());
        drop(snapshot);
        tokio::time::sleep(PAUSE).await;
    }
    future::pending::<()>().await;
}

/// Whether no Secret and no ServiceAccount has changed after `version`.
fn is_unchanged(snapshot: &Snapshot, version: u64) -> bool {
    let matters = |key: &Key| matches!(key.kind, Kind::Secret | Kind::ServiceAccount);
    let changes = snapshot.history().since_where(version, matters);
    changes.is_ok_and(|mut changes| changes.next().is_none())
}

/// Goes through all Secrets. False if a write has to be tried again. `reported` has the uids of the Secrets with an Event, and its cause.
async fn reconcile(
    replica: &Replica,
    host: &Host,
    keys: Option<&PodKeys>,
    snapshot: &Snapshot,
    reported: &mut BTreeSet<(String, NoToken)>,
) -> bool {
    let before = mem::take(reported);
    let now = replica.now();
    let secrets: Vec<_> = snapshot.list(Kind::Secret, None).collect();
    let mut is_done = true;
    for secret in secrets {
        match next_write(snapshot, secret, keys, now) {
            Ok(None) => {}
            Ok(Some(write)) => is_done &= are_stored(replica, host, |_| vec![write]).await,
            Err(why) => {
                let report = (secret.metadata().uid.clone(), why);
                if !before.contains(&report) {
                    let note = Note {
                        about: secret.key(),
                        uid: secret.metadata().uid.clone(),
                        reason: "NoToken".to_owned(),
                        message: format!("The Secret gets no token: {why}"),
                        warning: true,
                        failed_pod: None,
                    };
                    record(replica, "token-secrets", note, now).await;
                }
                reported.insert(report);
            }
        }
    }
    is_done
}

impl SecretSigner for PodKeys {
    fn certificate(&self) -> &str {
        &self.authority_certificate
    }

    fn sign(&self, claims: &SecretClaims) -> String {
        self.token_signer.sign(claims)
    }

    fn verify(&self, token: &str) -> Option<SecretClaims> {
        self.token_signer.verify(token)
    }
}
