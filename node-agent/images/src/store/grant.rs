//! Who may use what the store has already.
//!
//! A digest is no secret, and anybody can push a manifest that names the layers of a private image. So a request gets a stored
//! image or layer only if it has a grant with which that content was downloaded before.

use serde::{Deserialize, Serialize};

use crate::digest::short_name;
use crate::interface::Credential;
use crate::name::ImageName;

/// A way in which content came to the node. It is a valid file name.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Grant(String);

impl Grant {
    /// Without a login, or with the node's own, which all pods use.
    pub(super) fn everyone() -> Self {
        Self("everyone".to_owned())
    }

    /// From the Docker of this machine.
    pub(super) fn docker() -> Self {
        Self("docker".to_owned())
    }

    /// With this login, from the registry of this name.
    pub(super) fn login(name: &ImageName, login: &Credential) -> Self {
        Self(short_name(&[
            "login",
            &name.registry,
            &login.username,
            &login.password,
        ]))
    }

    /// With this login, and with any login that its Secret holds later. The kubelet matches pull Secrets in the same two ways.
    pub(super) fn login_and_secret(name: &ImageName, login: &Credential) -> Vec<Self> {
        let secret = login
            .secret_uid
            .iter()
            .map(|uid| Self(short_name(&["secret", &name.registry, uid])));
        secret.chain([Self::login(name, login)]).collect()
    }

    /// From the repository of this name. A request has this grant once the repository has answered it.
    pub(super) fn repository(name: &ImageName) -> Self {
        Self(short_name(&["repository", &name.registry, &name.path]))
    }

    /// From an archive of this namespace.
    pub(super) fn namespace(namespace: &str) -> Self {
        Self(short_name(&["namespace", namespace]))
    }

    pub(super) fn as_str(&self) -> &str {
        &self.0
    }
}
