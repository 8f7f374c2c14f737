//! Decides where an image comes from: an archive of the namespace, the machine's Docker, the store, or a registry.

use std::path::PathBuf;
use std::sync::Arc;

use tokio::time::Instant;

use super::Store;
use super::catalog::Record;
use super::grant::Grant;
use super::import::InDocker;
use super::layers::Source;
use crate::failure::{Cause, Failure};
use crate::interface::{Credential, Image, ImageError, PullPolicy};
use crate::name::ImageName;
use crate::progress::Meter;
use crate::registry::{Endpoint, Repository, docker_login};

/// All that the outcome of a request depends on.
#[derive(Clone, PartialEq, Eq)]
pub(super) struct Wanted {
    pub(super) name: ImageName,
    /// The namespace and its archive for this name, if it has one.
    pub(super) archive: Option<(String, PathBuf)>,
    pub(super) policy: PullPolicy,
    pub(super) credentials: Vec<Credential>,
}

impl Wanted {
    fn may_use(&self, record: &Record) -> bool {
        self.credentials
            .iter()
            .flat_map(|login| Grant::login_and_secret(&self.name, login))
            .chain([Grant::everyone()])
            .any(|grant| record.grants.contains(&grant))
    }
}

/// The work for one request, and those that equal it.
pub(super) struct Pull {
    pub(super) store: Store,
    pub(super) wanted: Wanted,
    pub(super) started: Instant,
    pub(super) meter: Arc<Meter>,
}

/// Whether the store alone could answer.
pub(super) enum Found {
    Stored(Record),
    Pulled(Record),
}

impl Pull {
    pub(super) async fn run(self) -> Result<Image, ImageError> {
        let (layout, _) = self.store.location().await?;
        Ok(match self.search().await? {
            Found::Stored(record) => record.into_image(layout),
            Found::Pulled(record) => Image {
                pulled_in: Some(self.store.0.host.clock.instant() - self.started),
                ..record.into_image(layout)
            },
        })
    }

    async fn search(&self) -> Result<Found, ImageError> {
        let Wanted {
            name,
            archive,
            policy,
            ..
        } = &self.wanted;
        if let Some((namespace, path)) = archive {
            return Ok(self.ask_archive(namespace, path).await?);
        }
        let endpoints = self.store.0.settings.registries.endpoints(&name.registry)?;
        let must_ask_registry = *policy == PullPolicy::Always && !endpoints.is_empty();
        let in_docker = self.ask_docker(must_ask_registry && !name.has_digest()).await;
        let is_in_docker = match in_docker.map_err(|failure| failure.within("cannot copy it from Docker"))? {
            InDocker::Usable(found) => return Ok(*found),
            InDocker::MaybeStale => true,
            InDocker::Nothing => false,
        };
        let stored = self.find(name.to_string()).await?;
        let is_granted = stored.as_ref().is_some_and(|record| self.wanted.may_use(record));
        let stored = match stored {
            Some(record) if is_granted && !must_ask_registry => {
                self.grant_to_secrets(&record).await;
                return Ok(Found::Stored(record));
            }
            _ if *policy == PullPolicy::Never => return Err(ImageError::NotPresent),
            stored => stored,
        };
        let mut failures = Vec::new();
        for endpoint in &endpoints {
            match self.ask_endpoint(endpoint, stored.as_ref()).await {
                Ok(record) => return Ok(Found::Pulled(record)),
                Err(failure) => failures.push(failure),
            }
        }
        let is_on_node = is_granted || is_in_docker;
        let is_absent = failures.iter().all(|failure| failure.is_absent);
        let mut problems: Vec<_> = failures.into_iter().map(|failure| failure.message).collect();
        if endpoints.is_empty() {
            problems.push(
                "no registry may be asked, because --registry-mirror or BOSUN_REGISTRY_MIRROR is `none`"
                    .to_owned(),
            );
        }
        Err(ImageError::Pull {
            problem: problems.join("; "),
            is_on_node,
            is_absent,
        })
    }

    /// Gives a grant to each Secret whose login has one, so that the Secret can be renewed. The image may have been pulled with a
    /// copy of the Secret in another namespace. A failure is only logged, because a stored image must start on a full disk.
    async fn grant_to_secrets(&self, record: &Record) {
        let name = &self.wanted.name;
        let grants: Vec<_> = self
            .wanted
            .credentials
            .iter()
            .filter(|login| record.grants.contains(&Grant::login(name, login)))
            .flat_map(|login| Grant::login_and_secret(name, login))
            .collect();
        if grants.iter().all(|grant| record.grants.contains(grant)) {
            return;
        }
        let key = name.to_string();
        let id = record.id.clone();
        let granted = self
            .store
            .with_catalog(move |catalog| catalog.grant_image(&key, &id, &grants));
        if let Err(error) = granted.await {
            tracing::warn!(%error, image = %name, "cannot record which pull Secrets may use an image");
        }
    }

    /// Tries the pod's logins, then the node's, and then none, so that an expired login does not keep a pod from a public image.
    async fn ask_endpoint(&self, endpoint: &Endpoint, stored: Option<&Record>) -> Result<Record, Failure> {
        let mut refusals = Vec::new();
        let mut all_deny = true;
        let mut unless_refused = |result| match result {
            Err(Failure {
                cause: Cause::Refused,
                message,
                is_absent,
            }) => {
                all_deny &= is_absent;
                refusals.push(message);
                None
            }
            result => Some(result),
        };
        for login in self
            .wanted
            .credentials
            .iter()
            .filter(|_| endpoint.gets_pod_logins)
        {
            let grants = Grant::login_and_secret(&self.wanted.name, login);
            if let Some(result) = unless_refused(self.ask_as(endpoint, Some(login), grants, stored).await) {
                return result;
            }
        }
        let docker_config = &self.store.0.settings.registries.docker_config;
        let own = match docker_config {
            Some(path) => docker_login(path, &endpoint.authority()).await,
            None => Ok(None),
        };
        if let Ok(Some(login)) = &own
            && let Some(result) = unless_refused(
                self.ask_as(endpoint, Some(login), vec![Grant::everyone()], stored)
                    .await,
            )
        {
            return result;
        }
        if let Some(result) =
            unless_refused(self.ask_as(endpoint, None, vec![Grant::everyone()], stored).await)
        {
            return result;
        }
        refusals.truncate(1);
        if !endpoint.gets_pod_logins && !self.wanted.credentials.is_empty() {
            refusals.push(format!(
                "the pod's login was not sent, because this mirror is for all registries; to send it, add --registry-mirror {}=URL",
                self.wanted.name.registry
            ));
        }
        match (&own, docker_config) {
            (Err(failure), _) => refusals.push(failure.message.clone()),
            (Ok(None), Some(path)) if self.wanted.credentials.is_empty() => {
                refusals.push(format!(
                    "the node has no login for this registry in {}",
                    path.display()
                ));
            }
            (Ok(_), _) => {}
        }
        Err(Failure {
            is_absent: all_deny && own.is_ok(),
            ..Failure::other(refusals.join("; "))
        })
    }

    async fn ask_as(
        &self,
        endpoint: &Endpoint,
        login: Option<&Credential>,
        grants: Vec<Grant>,
        stored: Option<&Record>,
    ) -> Result<Record, Failure> {
        let (name, registries) = (&self.wanted.name, &self.store.0.settings.registries);
        let mut repository = Repository::new(self.store.clients().await?, registries, endpoint, name, login);
        if let Some(stored) = stored
            && let Some(digest) = repository.current_digest().await?
            && name.with_reference(&digest).to_string() == stored.id
            // For a pod that has no grant yet, the manifest is not enough: it has to be able to read a blob.
            && (grants.iter().all(|grant| stored.grants.contains(grant)) || stored.grants.contains(&Grant::everyone()))
            && let Some(record) = self.find(name.to_string()).await?.filter(|record| record.id == stored.id)
        {
            return Ok(record);
        }
        let (digest, contents) = repository.contents().await?;
        let layer_grants = [grants.as_slice(), &[Grant::repository(name)]].concat();
        let _pin = self
            .fetch_layers(&contents, &Source::Registry(&repository), &layer_grants)
            .await?;
        let record = Record::new(name.with_reference(&digest).to_string(), contents, grants);
        self.save(vec![name.to_string(), record.id.clone()], record).await
    }

    pub(super) async fn find(&self, key: String) -> Result<Option<Record>, Failure> {
        self.store.with_catalog(move |catalog| catalog.find(&key)).await
    }

    pub(super) async fn save(&self, keys: Vec<String>, record: Record) -> Result<Record, Failure> {
        let saved = self.store.with_catalog(move |catalog| {
            keys.iter()
                .try_for_each(|key| catalog.save(key, record.clone()))?;
            Ok(record)
        });
        saved.await
    }
}
