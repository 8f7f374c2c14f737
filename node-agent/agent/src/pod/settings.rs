//! The ConfigMaps and Secrets that pods of this node refer to, the tokens in their volumes, and the volumes of their claims, as the
//! control plane has sent them.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use bosun_proto::core_v1::LocalObjectReference;
use bosun_proto::meta_v1::ObjectMeta;
use bosun_proto::node::{self as wire, Settings};
use bosun_runtime::MountSource;
use bytes::Bytes;

use super::claimed_volumes::VolumeData;
use crate::volumes::nfs_exports::Export;

/// The kind of an object with settings.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum SettingsKind {
    /// A ConfigMap.
    ConfigMap,
    /// A Secret.
    Secret,
    /// The tokens of a pod. Their name is its uid, and they are in no namespace.
    PodTokens,
    /// A PersistentVolumeClaim.
    Claim,
}

impl SettingsKind {
    /// Its name in messages.
    pub fn name(self) -> &'static str {
        match self {
            Self::ConfigMap => "ConfigMap",
            Self::Secret => "Secret",
            Self::PodTokens => "token",
            Self::Claim => "PersistentVolumeClaim",
        }
    }
}

/// Identifies a ConfigMap or Secret.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct SettingsKey {
    /// Its kind.
    pub kind: SettingsKind,
    /// Its namespace. Only pods in the same one may use it.
    pub namespace: String,
    /// Its name.
    pub name: String,
}

/// The content of a ConfigMap or Secret. The `Debug` form has only the keys, since the values may be secret.
#[derive(Clone, Default, PartialEq, Eq)]
pub struct Entries {
    /// Values for variables and files.
    pub data: BTreeMap<String, Bytes>,
    /// Values for files only.
    pub binary: BTreeMap<String, Bytes>,
    /// The uid of the object, if it is a Secret.
    pub secret_uid: Option<String>,
}

impl Entries {
    /// The value of a key, for a file.
    pub fn file(&self, key: &str) -> Option<&Bytes> {
        self.data.get(key).or_else(|| self.binary.get(key))
    }

    /// All keys and values, for files.
    pub fn files(&self) -> impl Iterator<Item = (&String, &Bytes)> {
        self.data.iter().chain(&self.binary)
    }
}

impl fmt::Debug for Entries {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let keys = self.files().map(|(key, _)| key);
        formatter.debug_set().entries(keys).finish()
    }
}

/// All known ConfigMaps and Secrets.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct KnownSettings {
    by_key: BTreeMap<SettingsKey, Entries>,
    /// Where the data of claims is.
    claims: BTreeMap<SettingsKey, VolumeData>,
    /// Where exports of NFS servers are mounted, if that was looked at a moment ago, or why they are not.
    exports: BTreeMap<Export, Result<String, String>>,
    /// Those that the current session has sent or reported as missing.
    in_session: BTreeSet<SettingsKey>,
}

impl KnownSettings {
    /// The ConfigMap or Secret with this name.
    pub fn find(&self, kind: SettingsKind, namespace: &str, name: &str) -> Option<&Entries> {
        self.by_key.get(&SettingsKey {
            kind,
            namespace: namespace.to_owned(),
            name: name.to_owned(),
        })
    }

    /// Stores what the control plane has sent. Returns whether anything has changed.
    pub fn update(&mut self, settings: Settings) -> bool {
        let key = |kind, meta: Option<ObjectMeta>| {
            let ObjectMeta { namespace, name, .. } = meta.unwrap_or_default();
            SettingsKey {
                kind,
                namespace,
                name,
            }
        };
        let mut is_news = false;
        for map in settings.config_maps {
            let data = map.data.into_iter().map(|(key, value)| (key, value.into()));
            let entries = Entries {
                data: data.collect(),
                binary: map.binary_data,
                secret_uid: None,
            };
            is_news |= self.set(key(SettingsKind::ConfigMap, map.metadata), Some(entries));
        }
        for secret in settings.secrets {
            let entries = Entries {
                data: secret.data,
                binary: BTreeMap::new(),
                secret_uid: secret.metadata.as_ref().map(|meta| meta.uid.clone()),
            };
            is_news |= self.set(key(SettingsKind::Secret, secret.metadata), Some(entries));
        }
        for pod in settings.pod_tokens {
            let tokens = pod.tokens.into_iter().map(|token| {
                let key = token_key(&token.audience, token.expiration_seconds);
                (key, token.token.into())
            });
            let entries = Entries {
                data: tokens.collect(),
                binary: pod.api_access.map(api_entries).unwrap_or_default(),
                secret_uid: None,
            };
            is_news |= self.set(tokens_of(&pod.pod_uid), Some(entries));
        }
        for missing in settings.missing {
            let kind = if missing.is_secret {
                SettingsKind::Secret
            } else {
                SettingsKind::ConfigMap
            };
            let key = SettingsKey {
                kind,
                namespace: missing.namespace,
                name: missing.name,
            };
            is_news |= self.set(key, None);
        }
        is_news
    }

    /// Stores a ConfigMap or Secret; `None` if it does not exist. Returns whether it has changed.
    pub fn set(&mut self, key: SettingsKey, entries: Option<Entries>) -> bool {
        self.in_session.insert(key.clone());
        match entries {
            None => self.by_key.remove(&key).is_some(),
            Some(entries) if self.by_key.get(&key) == Some(&entries) => false,
            Some(entries) => {
                self.by_key.insert(key, entries);
                true
            }
        }
    }

    /// Stores where the data of a claim is. Returns whether that has changed.
    pub(crate) fn set_claim(&mut self, namespace: &str, name: &str, data: VolumeData) -> bool {
        let key = claim_key(namespace, name);
        self.in_session.insert(key.clone());
        if self.claims.get(&key) == Some(&data) {
            return false;
        }
        self.claims.insert(key, data);
        true
    }

    /// Drops a claim whose volume was removed.
    pub(crate) fn forget_claim(&mut self, namespace: &str, name: &str) {
        let key = claim_key(namespace, name);
        self.in_session.remove(&key);
        self.claims.remove(&key);
    }

    /// Where the data of a claim is.
    pub(crate) fn find_claim(&self, namespace: &str, name: &str) -> Option<&VolumeData> {
        self.claims.get(&claim_key(namespace, name))
    }

    /// The claim of a volume in the agent's directory, as `namespace/name`, if a pod of this node has used it.
    pub(crate) fn claim_of_volume(&self, volume: &str) -> Option<String> {
        // The path ends with `VOLUME/files`.
        let is_volume = |data: &VolumeData| matches!(data, VolumeData::Mountable(MountSource::Host { path, .. }) if path.rsplit('/').nth(1) == Some(volume));
        let (key, _) = self.claims.iter().find(|(_, data)| is_volume(data))?;
        Some(format!("{}/{}", key.namespace, key.name))
    }

    /// Stores where an export is mounted, or why it is not.
    pub(crate) fn set_export(&mut self, export: Export, mounted: Result<String, String>) {
        self.exports.insert(export, mounted);
    }

    /// The server of an export takes long to answer. If the last attempt to mount it has failed, that says more.
    pub(crate) fn export_unanswered(&mut self, export: Export) {
        let problem = Err(export.unanswered());
        self.exports.entry(export).or_insert(problem);
    }

    /// What is known of an export is too long ago to count. A pod that awaits it still shows why the last attempt to mount it has
    /// failed, until the next one has ended.
    pub(crate) fn export_outdated(&mut self, export: &Export, is_awaited: bool) {
        if !is_awaited || self.find_export(export).is_some_and(Result::is_ok) {
            self.exports.remove(export);
        }
    }

    /// Where an export is mounted, or why it is not.
    pub(crate) fn find_export(&self, export: &Export) -> Option<&Result<String, String>> {
        self.exports.get(export)
    }

    /// The token that a projected volume of a pod describes so.
    pub fn find_token(&self, pod_uid: &str, audience: &str, expiration_seconds: i64) -> Option<&Bytes> {
        let tokens = self.by_key.get(&tokens_of(pod_uid))?;
        tokens.data.get(&token_key(audience, expiration_seconds))
    }

    /// Whether programs in a pod can use the API. `None` if the pod does not want it.
    pub fn api_access(&self, pod_uid: &str) -> Option<ApiAccess<'_>> {
        let entries = &self.by_key.get(&tokens_of(pod_uid))?.binary;
        if let Some(token) = entries.get(API_TOKEN) {
            let authority = entries.get(API_AUTHORITY)?;
            return Some(ApiAccess::Granted { token, authority });
        }
        let refused = entries.get(API_OBSTACLE).map(ApiAccess::Refused);
        refused.or_else(|| entries.get(API_ACCOUNT).map(|_| ApiAccess::AwaitsAccount))
    }

    /// Whether the servers have sent anything about the tokens of a pod. If its ServiceAccount is missing, they do so only
    /// while it is worth waiting for.
    pub fn knows_tokens(&self, pod_uid: &str) -> bool {
        self.by_key.contains_key(&tokens_of(pod_uid))
    }

    /// Forgets the tokens of pods that do not exist any more.
    pub fn forget_tokens(&mut self, pod_uids: &[String]) {
        for key in pod_uids.iter().map(|uid| tokens_of(uid)) {
            self.by_key.remove(&key);
            self.in_session.remove(&key);
        }
    }

    /// A session has started. It sends everything that pods still refer to, before its assignments are complete.
    pub fn session_opened(&mut self) {
        self.in_session.clear();
    }

    /// The assignments of the session are complete. Forgets what it has not sent: no pod refers to that any more.
    pub fn session_complete(&mut self) {
        self.by_key.retain(|key, _| self.in_session.contains(key));
        self.claims.retain(|key, _| self.in_session.contains(key));
    }
}

/// The name in a reference to a ConfigMap or Secret; empty if there is none.
pub(super) fn referred_name(reference: Option<&LocalObjectReference>) -> &str {
    reference.map_or("", |reference| reference.name.as_str())
}

fn claim_key(namespace: &str, name: &str) -> SettingsKey {
    SettingsKey {
        kind: SettingsKind::Claim,
        namespace: namespace.to_owned(),
        name: name.to_owned(),
    }
}

/// Whether programs in a pod can use the API.
#[derive(Clone, Copy)]
pub enum ApiAccess<'s> {
    /// They can.
    Granted {
        /// By this token.
        token: &'s Bytes,
        /// The certificate by which they recognise the servers, in PEM.
        authority: &'s Bytes,
    },
    /// Not before somebody creates the pod's ServiceAccount.
    AwaitsAccount,
    /// They cannot, for this reason.
    Refused(&'s Bytes),
}

const API_TOKEN: &str = "token";
const API_AUTHORITY: &str = "authority";
const API_ACCOUNT: &str = "awaits-account";
const API_OBSTACLE: &str = "obstacle";

/// How the access of a pod is stored beside its other tokens.
fn api_entries(access: wire::ApiAccess) -> BTreeMap<String, Bytes> {
    let entries = if !access.token.is_empty() {
        vec![
            (API_TOKEN, access.token),
            (API_AUTHORITY, access.authority_certificate),
        ]
    } else if access.awaits_account {
        vec![(API_ACCOUNT, String::new())]
    } else {
        vec![(API_OBSTACLE, access.obstacle)]
    };
    let entries = entries.into_iter();
    entries
        .map(|(name, value)| (name.to_owned(), value.into()))
        .collect()
}

fn tokens_of(pod_uid: &str) -> SettingsKey {
    SettingsKey {
        kind: SettingsKind::PodTokens,
        namespace: String::new(),
        name: pod_uid.to_owned(),
    }
}

/// By what the tokens of a pod are told apart.
fn token_key(audience: &str, expiration_seconds: i64) -> String {
    format!("{expiration_seconds} {audience}")
}

#[cfg(test)]
mod tests {
    use bosun_proto::core_v1::NfsVolumeSource;
    use bosun_proto::node::{PodTokens, ProjectedToken};

    use super::*;

    #[test]
    fn changes_are_noticed_and_unused_settings_forgotten() {
        let key = |name: &str| SettingsKey {
            kind: SettingsKind::Secret,
            namespace: "n".to_owned(),
            name: name.to_owned(),
        };
        let entries = |value: &'static str| {
            let data = BTreeMap::from([("k".to_owned(), value.into())]);
            Some(Entries {
                data,
                ..Entries::default()
            })
        };
        let mut known = KnownSettings::default();
        assert!(known.set(key("a"), entries("1")) && known.set(key("b"), entries("1")));
        assert!(!known.set(key("a"), entries("1")) && known.set(key("a"), entries("2")));
        assert!(!format!("{known:?}").contains('2'), "values stay out of logs");
        known.session_opened();
        assert!(!known.set(key("a"), entries("2")));
        known.session_complete();
        let found = |name| known.find(SettingsKind::Secret, "n", name).is_some();
        assert!(found("a") && !found("b"));
    }

    #[test]
    fn a_pod_shows_why_an_export_is_not_mounted_until_the_next_attempt_has_ended() {
        let export = Export::new(&NfsVolumeSource::default(), &[]);
        let mut known = KnownSettings::default();
        known.export_unanswered(export.clone());
        assert_eq!(known.find_export(&export), Some(&Err(export.unanswered())));
        let refused: Result<String, String> = Err("refused".to_owned());
        known.set_export(export.clone(), refused.clone());
        known.export_outdated(&export, true);
        known.export_unanswered(export.clone());
        assert_eq!(known.find_export(&export), Some(&refused));
        known.export_outdated(&export, false);
        assert_eq!(known.find_export(&export), None, "later pods do not show it");
        known.set_export(export.clone(), Ok("/m".to_owned()));
        known.export_outdated(&export, true);
        assert_eq!(known.find_export(&export), None, "its server may have stopped");
    }

    #[test]
    fn tokens_go_with_their_pod() {
        let token = ProjectedToken {
            audience: "vault".to_owned(),
            expiration_seconds: 600,
            token: "t".to_owned(),
        };
        let settings = Settings {
            pod_tokens: vec![PodTokens {
                pod_uid: "u".to_owned(),
                tokens: vec![token],
                api_access: None,
            }],
            ..Settings::default()
        };
        let mut known = KnownSettings::default();
        assert!(known.update(settings.clone()) && !known.update(settings));
        assert!(known.find_token("u", "vault", 600).is_some());
        for (pod, audience, seconds) in [("v", "vault", 600), ("u", "", 600), ("u", "vault", 601)] {
            assert_eq!(known.find_token(pod, audience, seconds), None);
        }
        known.forget_tokens(&["u".to_owned()]);
        assert_eq!(known, KnownSettings::default());
    }
}
