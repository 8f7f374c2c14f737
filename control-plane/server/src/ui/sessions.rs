//! Signs in browsers on other machines, which have no key. A person makes a link with `bosun ui --link`, and one browser exchanges it for
//! a token.
//!
//! Links and sessions are only in the memory of the server that made them: nobody can read them from a disk or a backup, and all of them
//! end when the server stops. The token is for the header `Authorization` or the subprotocol of a WebSocket, not for a cookie. Browsers
//! never add these by themselves, so a page of another site can do nothing with the session. They also send cookies to all ports of a
//! machine, and another port there may belong to a pod.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use bosun_host::Entropy;
use bosun_identity::Secret;
use parking_lot::{Mutex, MutexGuard};
use tokio::time::Instant;

use crate::caller::Caller;

/// How the token of a session begins, so that people and scanners for secrets recognise it.
pub(crate) const TOKEN_PREFIX: &str = "bosun-ui-";
/// How long a link can be used.
const LINK_DURATION: Duration = Duration::from_mins(10);
/// How long a browser stays signed in unless the person says it, and at most.
const SESSION_DURATION: Duration = Duration::from_hours(12);
const SESSION_DURATION_MAX: Duration = Duration::from_hours(30 * 24);
/// Unused links and sessions of one person, together. So nobody can keep others from signing in.
const GRANTS_MAX: usize = 100;

/// The links and sessions of one server. Clones share them.
#[derive(Clone, Default)]
pub(crate) struct PageSessions(Arc<Mutex<Grants>>);

/// By the hashes of their secrets, so that the time of a look-up tells nothing about a secret.
#[derive(Default)]
struct Grants {
    links: BTreeMap<String, Link>,
    sessions: BTreeMap<String, Session>,
}

impl Grants {
    /// How many links and sessions somebody has. A link that is used becomes a session, so this does not grow by itself.
    fn count_of(&self, caller: &Caller) -> usize {
        let links = self.links.values().map(|link| &link.caller);
        let sessions = self.sessions.values().map(|session| &session.caller);
        links.chain(sessions).filter(|known| *known == caller).count()
    }
}

struct Link {
    caller: Caller,
    until: Instant,
    session_duration: Duration,
}

struct Session {
    caller: Caller,
    until: Instant,
}

impl PageSessions {
    /// Makes a link for a browser that is to act as `caller` for this number of seconds; 0 for the usual time. `None` if
    /// that person has too many links.
    pub(crate) fn create_link(&self, caller: &Caller, seconds: i64, entropy: &dyn Entropy) -> Option<Secret> {
        let session_duration = match u64::try_from(seconds) {
            Ok(0) | Err(_) => SESSION_DURATION,
            Ok(seconds) => Duration::from_secs(seconds).min(SESSION_DURATION_MAX),
        };
        // Of a person, only the key is kept. The cluster looks up for each request whose it is, so a deletion counts at once.
        let caller = match caller {
            Caller::User { name: _, key } => Caller::UnknownKey(*key),
            other => other.clone(),
        };
        let mut grants = self.lock();
        if grants.count_of(&caller) >= GRANTS_MAX {
            return None;
        }
        let secret = Secret::generate(entropy);
        let link = Link {
            caller,
            until: Instant::now() + LINK_DURATION,
            session_duration,
        };
        grants.links.insert(secret.hash(), link);
        Some(secret)
    }

    /// Exchanges the secret of a link for the token of a session. `None` if it is no link, or not any more.
    pub(crate) fn sign_in(&self, secret: &str, entropy: &dyn Entropy) -> Option<String> {
        let hash = secret.parse::<Secret>().ok()?.hash();
        let mut grants = self.lock();
        let link = grants.links.remove(&hash)?;
        let secret = Secret::generate(entropy);
        let session = Session {
            caller: link.caller,
            until: Instant::now() + link.session_duration,
        };
        grants.sessions.insert(secret.hash(), session);
        Some(format!("{TOKEN_PREFIX}{}", secret.reveal()))
    }

    /// As whom the browser acts that has a token. `None` after the end of its session.
    pub(crate) fn caller(&self, token: &str) -> Option<Caller> {
        let hash = hash_of(token)?;
        self.lock()
            .sessions
            .get(&hash)
            .map(|session| session.caller.clone())
    }

    /// Ends the session with this token.
    pub(crate) fn sign_out(&self, token: &str) {
        if let Some(hash) = hash_of(token) {
            self.lock().sessions.remove(&hash);
        }
    }

    /// All that have not ended.
    fn lock(&self) -> MutexGuard<'_, Grants> {
        let mut grants = self.0.lock();
        let now = Instant::now();
        grants.links.retain(|_, link| link.until > now);
        grants.sessions.retain(|_, session| session.until > now);
        grants
    }
}

fn hash_of(token: &str) -> Option<String> {
    let secret = token.strip_prefix(TOKEN_PREFIX)?.parse::<Secret>().ok()?;
    Some(secret.hash())
}

#[cfg(test)]
mod tests {
    use bosun_host::{KeyDigest, WallTime};

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_link_signs_in_one_browser_for_a_time() {
        let (host, _) = bosun_host_testing::host(1, WallTime::UNIX_EPOCH);
        let entropy = &*host.entropy;
        let sessions = PageSessions::default();
        let key = KeyDigest([1; 32]);
        let alice = Caller::User {
            name: "alice".to_owned(),
            key,
        };
        let link = sessions.create_link(&alice, 60, entropy).unwrap().reveal();
        let token = sessions.sign_in(&link, entropy).unwrap();
        assert_eq!(sessions.sign_in(&link, entropy), None, "it is used up");
        assert_eq!(sessions.caller(&token), Some(Caller::UnknownKey(key)));
        for other in ["", "x", TOKEN_PREFIX, &link, &format!("{TOKEN_PREFIX}{link}")] {
            assert_eq!(sessions.caller(other), None, "{other}");
        }
        tokio::time::advance(Duration::from_mins(1)).await;
        assert_eq!(sessions.caller(&token), None);

        let link = sessions.create_link(&Caller::Owner, 0, entropy).unwrap().reveal();
        let token = sessions.sign_in(&link, entropy).unwrap();
        assert_eq!(sessions.caller(&token), Some(Caller::Owner));
        sessions.sign_out(&token);
        assert_eq!(sessions.caller(&token), None);

        let link = sessions.create_link(&Caller::Owner, 0, entropy).unwrap().reveal();
        tokio::time::advance(LINK_DURATION).await;
        assert_eq!(sessions.sign_in(&link, entropy), None, "it came too late");
    }

    #[tokio::test(start_paused = true)]
    async fn nobody_fills_the_memory_or_keeps_others_out() {
        let (host, _) = bosun_host_testing::host(1, WallTime::UNIX_EPOCH);
        let entropy = &*host.entropy;
        let sessions = PageSessions::default();
        let bob = Caller::UnknownKey(KeyDigest([2; 32]));
        let create = || sessions.create_link(&bob, 0, entropy);
        let used = create().unwrap().reveal();
        assert!(sessions.sign_in(&used, entropy).is_some());
        assert!((1..GRANTS_MAX).all(|_| create().is_some()));
        assert!(create().is_none());
        assert!(sessions.create_link(&Caller::Owner, 0, entropy).is_some());
        tokio::time::advance(LINK_DURATION).await;
        assert!(create().is_some());
    }
}
