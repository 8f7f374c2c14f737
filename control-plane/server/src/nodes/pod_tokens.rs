//! The tokens of ServiceAccounts for an agent: those in projected volumes of its pods, and those by which programs in its pods use
//! the API, and no others. Agents cannot request them, so the server signs new ones long before they expire.

use std::collections::{BTreeMap, BTreeSet};
use std::mem;
use std::time::Duration;

use bosun_core::access::{CLOCK_DIFFERENCE_MAX, TokenClaims, issue_token};
use bosun_core::admission::account_may_follow;
use bosun_core::kinds::pod;
use bosun_core::refusal::Refusal;
use bosun_core::stamp::Stamp;
use bosun_core::state::Snapshot;
use bosun_host::Host;
use bosun_identity::{Keyring, TokenSigner};
use bosun_proto::authentication_v1::{BoundObjectReference, TokenRequestSpec};
use bosun_proto::core_v1::{Pod, ServiceAccount};
use bosun_proto::node::{ApiAccess, PodTokens, ProjectedToken, Settings};
use bosun_proto::{Key, Kind, Resource, Time};
use tokio::time::sleep;

/// A token is replaced when this part of its time is over, and at least once a day. Source: the kubelet.
const RENEWAL_PERCENT: i64 = 80;
const RENEWAL_SECONDS_MAX: i64 = 24 * 3_600;
/// How long the token for the API is valid, as in Kubernetes: many programs read its file only once. It ends with its pod
/// anyway.
const API_TOKEN_SECONDS: i64 = 365 * 24 * 3_600;
/// Re-check the clock at least this often. Timers pause while the machine is suspended; the time of a token does not.
const CLOCK_CHECK_INTERVAL: Duration = Duration::from_mins(1);

/// Why programs in a pod cannot use the API of a server without a keyring.
const NO_KEYRING: &str = "the servers have no keyring, so there are no tokens of ServiceAccounts, and programs in the pod cannot use the \
                          API; start the servers with --keys FILE, which `bosun keys new FILE` makes";

/// What pods get from the keyring.
#[derive(Clone)]
pub(crate) struct PodKeys {
    /// Signs their tokens.
    pub(crate) token_signer: TokenSigner,
    /// By this certificate, in PEM, their programs recognise the servers.
    pub(crate) authority_certificate: String,
}

impl PodKeys {
    pub(crate) fn of(keyring: &Keyring) -> Self {
        Self {
            token_signer: TokenSigner::of(keyring),
            authority_certificate: keyring.authority.certificate_pem(),
        }
    }
}

/// Signs a token with the key of its issuer.
pub(crate) fn sign_token(signer: &TokenSigner, claims: &TokenClaims) -> String {
    if claims.has_public_key() {
        signer.sign(claims)
    } else {
        signer.shared_key().sign(claims)
    }
}

/// The tokens that were sent in a session.
pub(super) struct SentTokens {
    /// `None` if the server has no keyring. Then pods get no tokens.
    keys: Option<PodKeys>,
    host: Host,
    /// By the uid of the pod.
    pods: BTreeMap<String, Renewal>,
    accounts: BTreeSet<Key>,
}

/// When the tokens of a pod have to be replaced.
#[derive(Clone)]
struct Renewal {
    /// The uid of their ServiceAccount; empty if it did not exist. They do not count for another one of the same name.
    account_uid: String,
    /// When they were signed, in seconds since 1970.
    signed_at: i64,
    /// In seconds since 1970.
    due: i64,
}

impl Renewal {
    /// For a pod that has got no tokens: nothing expires.
    const NEVER: Self = Self {
        account_uid: String::new(),
        signed_at: i64::MIN,
        due: i64::MAX,
    };

    /// Whether the tokens have to be replaced now. If the clock was ahead when they were signed, they are not valid yet.
    fn is_due(&self, now: Time) -> bool {
        self.due <= now.seconds || self.signed_at > now.seconds.saturating_add(CLOCK_DIFFERENCE_MAX)
    }
}

impl SentTokens {
    pub(super) fn new(keys: Option<PodKeys>, host: Host) -> Self {
        Self {
            keys,
            host,
            pods: BTreeMap::new(),
            accounts: BTreeSet::new(),
        }
    }

    /// The ServiceAccounts of the pods with tokens, whether or not they exist.
    pub(super) fn accounts(&self) -> impl Iterator<Item = &Key> {
        self.accounts.iter()
    }

    /// Returns when a token has to be replaced.
    pub(super) async fn renewal(&self) {
        let Some(next) = self.pods.values().map(|renewal| renewal.due).min() else {
            return std::future::pending().await;
        };
        loop {
            let now = self.now();
            if self.pods.values().any(|renewal| renewal.is_due(now)) {
                return;
            }
            let left = u64::try_from(next - now.seconds).unwrap_or(0);
            sleep(Duration::from_secs(left).min(CLOCK_CHECK_INTERVAL)).await;
        }
    }

    /// The tokens for the node's pods that the agent does not have, or that have to be replaced. Marks them as sent.
    pub(super) fn unsent(&mut self, snapshot: &Snapshot, node: &str) -> Option<Settings> {
        let now = self.now();
        let before = mem::take(&mut self.pods);
        self.accounts.clear();
        let mut pod_tokens = Vec::new();
        let pods = snapshot.pods_on(node);
        for pod in pods.filter(|pod| !pod::is_finished(pod) && has_tokens(pod)) {
            let metadata = pod.metadata();
            let account = Key::new(
                Kind::ServiceAccount,
                &metadata.namespace,
                pod::service_account_name(pod::spec(pod)),
            );
            let found = snapshot.find_key::<ServiceAccount>(&account);
            // As soon as somebody creates it, this is called again.
            self.accounts.insert(account);
            let account_uid = found.map_or("", |account| account.metadata().uid.as_str());
            let sent = before.get(&metadata.uid);
            let current = sent.filter(|sent| sent.account_uid == account_uid && !sent.is_due(now));
            let renewal = if let Some(current) = current {
                current.clone()
            } else if let (Some(keys), Some(found)) = (&self.keys, found) {
                let Ok((tokens, due)) = self.issue(keys, snapshot, found, pod, now) else {
                    // The ServiceAccount is being deleted.
                    continue;
                };
                pod_tokens.push(tokens);
                Renewal {
                    account_uid: account_uid.to_owned(),
                    signed_at: now.seconds,
                    due,
                }
            } else if pod::wants_api_access(pod::spec(pod), None) {
                // A pod keeps its files if its ServiceAccount is deleted.
                if sent.is_none() && (found.is_some() || account_may_follow(snapshot, pod, now)) {
                    pod_tokens.push(self.no_access(pod));
                }
                Renewal::NEVER
            } else {
                continue;
            };
            self.pods.insert(metadata.uid.clone(), renewal);
        }
        (!pod_tokens.is_empty()).then(|| Settings {
            pod_tokens,
            ..Settings::default()
        })
    }

    /// Says why the programs in a pod have no access to the API.
    fn no_access(&self, pod: &Pod) -> PodTokens {
        let api_access = if self.keys.is_some() {
            ApiAccess {
                awaits_account: true,
                ..ApiAccess::default()
            }
        } else {
            ApiAccess {
                obstacle: NO_KEYRING.to_owned(),
                ..ApiAccess::default()
            }
        };
        PodTokens {
            pod_uid: pod.metadata().uid.clone(),
            tokens: Vec::new(),
            api_access: Some(api_access),
        }
    }

    /// Signs the tokens of a pod. Also returns when they have to be replaced.
    fn issue(
        &self,
        keys: &PodKeys,
        snapshot: &Snapshot,
        account: &ServiceAccount,
        pod: &Pod,
        now: Time,
    ) -> Result<(PodTokens, i64), Refusal> {
        let mut entropy = || self.host.entropy.next_u64();
        let mut stamp = Stamp {
            now,
            entropy: &mut entropy,
        };
        let bound_to = BoundObjectReference {
            kind: "Pod".to_owned(),
            api_version: "v1".to_owned(),
            name: pod.metadata().name.clone(),
            uid: pod.metadata().uid.clone(),
        };
        let (account_key, mut due) = (account.key(), i64::MAX);
        let mut sign = |audience: &str, expiration_seconds: Option<i64>| {
            let audiences = if audience.is_empty() {
                Vec::new()
            } else {
                vec![audience.to_owned()]
            };
            let request = TokenRequestSpec {
                audiences,
                expiration_seconds,
                bound_object_ref: Some(bound_to.clone()),
            };
            let claims = issue_token(snapshot, &account_key, request, &mut stamp)?;
            let seconds = (claims.expires_at - claims.issued_at) * RENEWAL_PERCENT / 100;
            due = due.min(claims.issued_at + seconds.min(RENEWAL_SECONDS_MAX));
            Ok::<_, Refusal>(sign_token(&keys.token_signer, &claims))
        };
        let spec = pod::spec(pod);
        let mut tokens = Vec::new();
        for projection in pod::projected_tokens(spec) {
            tokens.push(ProjectedToken {
                audience: projection.audience.clone(),
                expiration_seconds: projection.expiration_seconds.unwrap_or_default(),
                token: sign(&projection.audience, projection.expiration_seconds)?,
            });
        }
        let api_access = if pod::wants_api_access(spec, Some(account)) {
            Some(ApiAccess {
                token: sign("", Some(API_TOKEN_SECONDS))?,
                authority_certificate: keys.authority_certificate.clone(),
                ..ApiAccess::default()
            })
        } else {
            None
        };
        let tokens = PodTokens {
            pod_uid: pod.metadata().uid.clone(),
            tokens,
            api_access,
        };
        Ok((tokens, due))
    }

    fn now(&self) -> Time {
        Time::from(self.host.clock.wall())
    }
}

/// Whether the pod may need a token.
pub(super) fn has_tokens(pod: &Pod) -> bool {
    let spec = pod::spec(pod);
    pod::projected_tokens(spec).next().is_some() || pod::wants_api_access(spec, None)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn tokens_are_replaced_in_time_and_after_a_clock_was_ahead() {
        const SIGNED_AT: i64 = 100_000;
        let renewal = Renewal {
            account_uid: String::new(),
            signed_at: SIGNED_AT,
            due: SIGNED_AT + 2_880,
        };
        for (now, expected) in [
            (SIGNED_AT, false),
            (SIGNED_AT + 2_879, false),
            (SIGNED_AT + 2_880, true),
            (SIGNED_AT - CLOCK_DIFFERENCE_MAX, false),
            // No server takes them for another hour.
            (SIGNED_AT - 3_600, true),
        ] {
            assert_eq!(renewal.is_due(Time::from_seconds(now)), expected, "{now}");
        }
    }
}
