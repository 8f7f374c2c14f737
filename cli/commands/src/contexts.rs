//! Owns the user's contexts: which clusters `bosun login` has joined, and with which keys. They are in a file that kubectl can
//! use as it is. Such a file knows one address for a cluster; the addresses of all servers are in an extension, which
//! kubectl keeps and ignores.

use crate::environment::Environment;
use crate::output::yaml;
use anyhow::{Context as _, Result, anyhow};
use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use bosun_client::logins::{self, FILE_NAME, SERVERS};
pub use bosun_client::logins::{Login, with_tls};
use bosun_host::{Disk, Host};
use bosun_identity::{AuthorityDigest, COMMON_SERVER_NAME, ClientKey, to_sec1_pem};
use serde_json::{Value, json};
use std::path::{Path, PathBuf};

/// The extension of a context that has the invitation by which it was made, without the secret.
const INVITATION: &str = "bosun.dev/invitation";

/// The file with the contexts.
pub(crate) struct Contexts {
    path: PathBuf,
    file: Value,
}

/// A context to be written.
pub(crate) struct NewContext<'a> {
    /// Its name.
    pub(crate) name: &'a str,
    /// Where the servers are; the first is for kubectl.
    pub(crate) addresses: &'a [String],
    /// The certificate of the cluster's authority, in PEM.
    pub(crate) authority: &'a str,
    /// By what the invitation knows that certificate.
    pub(crate) authority_digest: AuthorityDigest,
    /// The key of the person.
    pub(crate) key: &'a ClientKey,
    /// The name of the invitation.
    pub(crate) invitation: &'a str,
}

impl Contexts {
    /// Reads the file. Without one, there are no contexts.
    pub(crate) fn read(host: &Host, environment: &Environment) -> Result<Self> {
        let path = folder(environment)?.join(FILE_NAME);
        let file = read(&*host.disk, &path).context("cannot read your contexts")?;
        Ok(Self { path, file })
    }

    /// The name of the context that is used if the command line names none.
    pub(crate) fn current(&self) -> Option<&str> {
        self.file["current-context"]
            .as_str()
            .filter(|name| !name.is_empty())
    }

    /// The names of all contexts.
    pub(crate) fn names(&self) -> Vec<&str> {
        let names = self.contexts().filter_map(|context| context["name"].as_str());
        names.collect()
    }

    /// Makes a context the current one.
    pub(crate) fn choose(&mut self, name: &str) -> Result<()> {
        if self.item("contexts", name).is_none() {
            return Err(self.unknown(name));
        }
        self.file["current-context"] = json!(name);
        Ok(())
    }

    /// The namespace that commands work in with a context; `None` if it names none.
    pub(crate) fn namespace_of(&self, name: &str) -> Option<&str> {
        self.item("contexts", name)?["context"]["namespace"].as_str()
    }

    /// Sets that namespace.
    pub(crate) fn set_namespace(&mut self, name: &str, namespace: &str) -> Result<()> {
        let unknown = self.unknown(name);
        let mut contexts = self.file["contexts"].as_array_mut().into_iter().flatten();
        let context = contexts.find(|context| context["name"] == name).ok_or(unknown)?;
        context["context"]["namespace"] = json!(namespace);
        Ok(())
    }

    /// Replaces the addresses of all servers in the cluster of a login.
    pub(crate) fn set_addresses(&mut self, name: &str, addresses: &[String]) {
        let cluster = self
            .item("contexts", name)
            .map(|context| context["context"]["cluster"].clone());
        let clusters = self.file["clusters"].as_array_mut().into_iter().flatten();
        let own = clusters.filter(|item| Some(&item["name"]) == cluster.as_ref());
        let extensions = own.filter_map(|item| item.pointer_mut("/cluster/extensions")?.as_array_mut());
        for extension in extensions
            .flatten()
            .filter(|extension| extension["name"] == SERVERS)
        {
            extension["extension"] = json!({"addresses": addresses});
        }
    }

    /// The address of the cluster of a context that other programs use.
    pub(crate) fn server_of(&self, name: &str) -> Option<&str> {
        let cluster = self.item("contexts", name)?["context"]["cluster"].as_str()?;
        self.item("clusters", cluster)?["cluster"]["server"].as_str()
    }

    /// Whether `bosun login` has made a context. The file may have others.
    pub(crate) fn is_login(&self, name: &str) -> bool {
        self.item("contexts", name).is_some_and(is_login)
    }

    /// The other contexts with the key of this one. Users can add them, for example for another namespace.
    pub(crate) fn with_same_key(&self, name: &str) -> Vec<&str> {
        let Some(context) = self.item("contexts", name) else {
            return Vec::new();
        };
        let user = &context["context"]["user"];
        let same = self.contexts().filter(|other| other["context"]["user"] == *user);
        let names = same.filter_map(|other| other["name"].as_str());
        names.filter(|other| *other != name).collect()
    }

    /// Removes a context, and its cluster and its key unless others use them. If it was the current one, another login takes its
    /// place.
    pub(crate) fn remove(&mut self, name: &str) {
        let Some(removed) = self.item("contexts", name).cloned() else {
            return;
        };
        self.remove_item("contexts", &removed["name"]);
        for (list, field) in [("clusters", "cluster"), ("users", "user")] {
            let part = &removed["context"][field];
            if self.contexts().all(|other| other["context"][field] != *part) {
                self.remove_item(list, part);
            }
        }
        if self.current() == Some(name) {
            let next = self.contexts().rfind(|context| is_login(context));
            let next = next.map_or_else(|| json!(""), |context| context["name"].clone());
            self.file["current-context"] = next;
        }
    }

    /// The name of the context that was made by this invitation to the cluster with this authority.
    pub(crate) fn made_by(&self, invitation: &str, authority: AuthorityDigest) -> Option<&str> {
        let wanted = invitation_extension(invitation, &authority.to_string());
        let made = self.contexts().find(|item| {
            let extensions = item["context"]["extensions"].as_array();
            extensions.is_some_and(|extensions| extensions.contains(&wanted))
        });
        made?["name"].as_str()
    }

    /// The context of this name, ready to connect.
    pub(crate) fn login(&self, host: &Host, name: &str) -> Result<Login> {
        self.parts(name)?;
        Ok(logins::login(host, &self.path, &self.file, name)?)
    }

    /// A file for other clients that has this context alone, with its key.
    ///
    /// The key is in the format SEC1, because the Java client fabric8 reads PKCS #8 as RSA.
    pub(crate) fn kubeconfig(&self, name: &str) -> Result<Value> {
        let (context, cluster, user) = self.parts(name)?;
        let mut user = user.clone();
        if let Some(Value::String(key)) = user.pointer_mut("/user/client-key-data")
            && let Some(sec1) = BASE64_STANDARD
                .decode(key.as_str())
                .ok()
                .and_then(|pem| to_sec1_pem(&pem))
        {
            *key = BASE64_STANDARD.encode(sec1);
        }
        Ok(config(name, &[cluster], &[context], &[&user]))
    }

    /// Adds a context, or replaces the one of that name, and makes it the current one.
    pub(crate) fn put(&mut self, new: &NewContext<'_>) {
        let NewContext {
            name,
            addresses,
            authority,
            authority_digest,
            key,
            invitation,
        } = new;
        let server = format!("https://{}", addresses.first().map_or("", String::as_str));
        let cluster = json!({
            "server": server,
            "certificate-authority-data": BASE64_STANDARD.encode(authority),
            "tls-server-name": COMMON_SERVER_NAME,
            "extensions": [{"name": SERVERS, "extension": {"addresses": addresses}}],
        });
        let user = json!({
            "client-certificate-data": BASE64_STANDARD.encode(key.certificate_pem()),
            "client-key-data": BASE64_STANDARD.encode(key.private_key_pem()),
        });
        let extension = invitation_extension(invitation, &authority_digest.to_string());
        let context = json!({"cluster": name, "user": name, "extensions": [extension]});
        self.put_item("clusters", json!({"name": name, "cluster": cluster}));
        self.put_item("users", json!({"name": name, "user": user}));
        self.put_item("contexts", json!({"name": name, "context": context}));
        self.file["current-context"] = json!(name);
    }

    /// Writes the file, for its owner only.
    pub(crate) fn write(&self, disk: &dyn Disk) -> Result<()> {
        let written = disk.write_secret(&self.path, yaml::write(&self.file).as_bytes());
        written.with_context(|| format!("cannot write your contexts to {}", self.path.display()))
    }

    /// Where the file is.
    pub(crate) fn path(&self) -> &Path {
        &self.path
    }

    fn put_item(&mut self, list: &str, item: Value) {
        let items = &mut self.file[list];
        if !items.is_array() {
            *items = json!([]);
        }
        if let Some(items) = items.as_array_mut() {
            items.retain(|old| old["name"] != item["name"]);
            items.push(item);
        }
    }

    fn remove_item(&mut self, list: &str, name: &Value) {
        if let Some(items) = self.file[list].as_array_mut() {
            items.retain(|item| item["name"] != *name);
        }
    }

    /// The error for a name that no context has.
    pub(crate) fn unknown(&self, name: &str) -> anyhow::Error {
        let known = self.names();
        if known.is_empty() {
            return anyhow!(
                "there is no context {name:?}, because you are not logged in anywhere; `bosun login` makes one"
            );
        }
        anyhow!(
            "there is no context {name:?} in {}; use one of: {}",
            self.path.display(),
            known.join(", ")
        )
    }

    /// The items of a context, its cluster and its user.
    fn parts(&self, name: &str) -> Result<(&Value, &Value, &Value)> {
        let context = self.item("contexts", name);
        let context = context.ok_or_else(|| self.unknown(name))?;
        let part = |list: &str, field: &str| {
            let named = context["context"][field]
                .as_str()
                .and_then(|name| self.item(list, name));
            named.ok_or_else(|| {
                anyhow!(
                    "context {name:?} in {}: its {field} is missing",
                    self.path.display()
                )
            })
        };
        Ok((context, part("clusters", "cluster")?, part("users", "user")?))
    }

    fn contexts(&self) -> impl DoubleEndedIterator<Item = &Value> {
        self.file["contexts"].as_array().into_iter().flatten()
    }

    fn item(&self, list: &str, name: &str) -> Option<&Value> {
        let mut items = self.file[list].as_array()?.iter();
        items.find(|item| item["name"] == name)
    }
}

/// The folder of the user's settings.
pub(crate) fn folder(environment: &Environment) -> Result<&Path> {
    let folder = environment.config_home.as_deref();
    folder.context("there is no place for your settings: set HOME or XDG_CONFIG_HOME")
}

fn read(disk: &dyn Disk, path: &Path) -> Result<Value> {
    Ok(logins::read(disk, path)?.unwrap_or_else(|| config("", &[], &[], &[])))
}

fn config(current: &str, clusters: &[&Value], contexts: &[&Value], users: &[&Value]) -> Value {
    json!({
        "apiVersion": "v1",
        "kind": "Config",
        "clusters": clusters,
        "contexts": contexts,
        "current-context": current,
        "users": users,
    })
}

fn invitation_extension(invitation: &str, authority: &str) -> Value {
    json!({"name": INVITATION, "extension": {"invitation": invitation, "authority": authority}})
}

/// Whether `bosun login` has made this context.
fn is_login(context: &Value) -> bool {
    let extensions = context["context"]["extensions"].as_array();
    extensions.is_some_and(|extensions| extensions.iter().any(|extension| extension["name"] == INVITATION))
}

#[cfg(test)]
mod tests {
    use super::*;
    use bosun_identity::Keyring;

    #[test]
    fn a_context_is_used_as_it_was_written() {
        let directory = tempfile::tempdir().unwrap();
        let host = Host::system();
        let path = directory.path().join(FILE_NAME);
        let read = || Contexts {
            path: path.clone(),
            file: read(&*host.disk, &path).unwrap(),
        };
        let mut contexts = read();
        assert_eq!(contexts.current(), None);
        let missing = contexts.login(&host, "a").unwrap_err().to_string();
        assert!(missing.contains("bosun login"), "{missing}");

        let authority = Keyring::generate().unwrap().authority.certificate_pem();
        let key = ClientKey::generate().unwrap();
        let addresses = ["10.0.0.1:7600", "10.0.0.2:7600"].map(str::to_owned);
        let digest = |digits: &str| digits.repeat(32).parse::<AuthorityDigest>().unwrap();
        for name in ["a", "b", "a"] {
            contexts.put(&NewContext {
                name,
                addresses: &addresses,
                authority: &authority,
                authority_digest: digest("ab"),
                key: &key,
                invitation: &format!("user-{name}"),
            });
        }
        contexts.write(&*host.disk).unwrap();
        let contexts = read();
        assert_eq!(contexts.current(), Some("a"));
        assert_eq!(contexts.made_by("user-b", digest("ab")), Some("b"));
        assert_eq!(contexts.made_by("user-b", digest("cd")), None);
        assert_eq!(contexts.made_by("user-c", digest("ab")), None);
        assert_eq!(contexts.file["users"].as_array().map(Vec::len), Some(2));
        assert_eq!(contexts.login(&host, "b").unwrap().addresses, addresses);
        let missing = contexts.login(&host, "c").unwrap_err().to_string();
        assert!(missing.contains("b, a"), "{missing}");

        assert_eq!(contexts.login(&host, "b").unwrap().key, Some(key.digest()));

        let mut damaged = read();
        damaged.file["users"][0]["user"]["client-key-data"] = json!("eA==");
        let error = damaged.login(&host, "b").unwrap_err().to_string();
        assert!(error.contains("context \"b\""), "{error}");

        let alone = contexts.kubeconfig("b").unwrap();
        for (file, label) in [(&contexts.file, "BEGIN PRIVATE"), (&alone, "BEGIN EC PRIVATE")] {
            let pem = BASE64_STANDARD.decode(file["users"][0]["user"]["client-key-data"].as_str().unwrap());
            assert!(String::from_utf8(pem.unwrap()).unwrap().contains(label));
            assert_eq!(
                logins::login(&host, &path, file, "b").unwrap().key,
                Some(key.digest())
            );
        }
        assert_eq!(alone["current-context"], "b");
        assert_eq!(alone["clusters"][0]["cluster"]["server"], "https://10.0.0.1:7600");
        assert_eq!(
            alone["clusters"][0]["cluster"]["tls-server-name"],
            COMMON_SERVER_NAME
        );
    }

    #[test]
    fn a_removed_login_takes_nothing_with_it_that_others_use() {
        let login = |name: &str| json!({"name": name, "context": {"cluster": name, "user": name, "extensions": [{"name": INVITATION}]}});
        let own = |name: &str, user: &str| json!({"name": name, "context": {"cluster": "a", "user": user}});
        let items = |names: &[&str]| -> Value { names.iter().map(|name| json!({"name": name})).collect() };
        let mut contexts = Contexts {
            path: PathBuf::new(),
            file: json!({
                "contexts": [login("a"), login("b"), own("a-shop", "a"), own("a-token", "token")],
                "clusters": items(&["a", "b"]),
                "users": items(&["a", "b", "token"]),
                "current-context": "b",
            }),
        };
        assert!(contexts.is_login("a") && !contexts.is_login("a-shop") && !contexts.is_login("c"));
        contexts.choose("a").unwrap();
        contexts.set_namespace("a", "shop").unwrap();
        assert_eq!(
            (contexts.current(), contexts.namespace_of("a")),
            (Some("a"), Some("shop"))
        );
        assert!(contexts.choose("c").is_err() && contexts.set_namespace("c", "shop").is_err());
        contexts.choose("b").unwrap();
        assert_eq!(contexts.with_same_key("a"), ["a-shop"]);
        contexts.remove("b");
        assert_eq!(contexts.current(), Some("a"));
        assert_eq!(contexts.file["users"], items(&["a", "token"]));
        contexts.remove("a");
        assert_eq!(contexts.current(), None);
        assert_eq!(contexts.names(), ["a-shop", "a-token"]);
        assert_eq!(contexts.file["users"], items(&["a", "token"]));
        contexts.remove("a-shop");
        assert_eq!(contexts.file["users"], items(&["token"]));
        assert_eq!(contexts.file["clusters"], items(&["a"]));
    }
}
