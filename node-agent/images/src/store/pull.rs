//! Decides where an image comes from: an archive of the namespace, the machine's Docker, the store, or a registry.

use std::fs::File;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use tokio::time::Instant;

use super::Store;
use super::catalog::Record;
use super::grant::Grant;
use super::layers::Source;
use crate::archive::{self, Archive};
use crate::failure::{Cause, Failure, within};
use crate::interface::{Credential, Image, ImageError, PullPolicy};
use crate::local_docker::{Answer, LocalDocker};
use crate::manifest::Contents;
use crate::name::ImageName;
use crate::progress::Meter;
use crate::registry::{Endpoint, Repository, docker_login};
use crate::unpack::limits::DiskReserve;

/// All that the outcome of a request depends on.
#[derive(Clone, PartialEq, Eq)]
pub(super) struct Wanted {
    pub(super) name: ImageName,
    /// The namespace and its archive for this name, if it has one.
    pub(super) archive: Option<(String, PathBuf)>,
    pub(super) policy: PullPolicy,
    pub(super) credentials: Vec<Credential>,
}

/// The work for one request, and those that equal it.
pub(super) struct Pull {
    pub(super) store: Store,
    pub(super) wanted: Wanted,
    pub(super) started: Instant,
    pub(super) meter: Arc<Meter>,
}

/// Whether the store alone could answer.
enum Found {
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
            credentials,
        } = &self.wanted;
        if let Some((namespace, path)) = archive {
            return Ok(self.ask_archive(namespace, path).await?);
        }
        if let Some(docker) = &self.store.0.docker
            && let Some(found) = self
                .ask_docker(docker)
                .await
                .map_err(|failure| failure.within("cannot copy it from Docker"))?
        {
            return Ok(found);
        }
        let stored = self.find(name.to_string()).await?;
        let mut grants = credentials
            .iter()
            .map(|login| Grant::login(name, login))
            .chain([Grant::everyone()]);
        let is_on_node = stored
            .as_ref()
            .is_some_and(|record| grants.any(|grant| record.grants.contains(&grant)));
        let endpoints = self.store.0.settings.registries.endpoints(&name.registry)?;
        let stored = match stored {
            Some(record) if is_on_node && (*policy != PullPolicy::Always || endpoints.is_empty()) => {
                return Ok(Found::Stored(record));
            }
            _ if *policy == PullPolicy::Never => return Err(ImageError::NotPresent),
            stored => stored,
        };
        let mut problems = Vec::new();
        for endpoint in &endpoints {
            match self.ask_endpoint(endpoint, stored.as_ref()).await {
                Ok(record) => return Ok(Found::Pulled(record)),
                Err(failure) => problems.push(failure.message),
            }
        }
        if endpoints.is_empty() {
            problems.push(
                "no registry may be asked, because --registry-mirror or BOSUN_REGISTRY_MIRROR is `none`"
                    .to_owned(),
            );
        }
        Err(ImageError::Pull {
            problem: problems.join("; "),
            is_on_node,
        })
    }

    /// Tries the pod's logins, then the node's, and then none, so that an expired login does not keep a pod from a public image.
    async fn ask_endpoint(&self, endpoint: &Endpoint, stored: Option<&Record>) -> Result<Record, Failure> {
        let mut refusals = Vec::new();
        let mut unless_refused = |result| match result {
            Err(Failure {
                cause: Cause::Refused,
                message,
            }) => {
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
            let grant = Grant::login(&self.wanted.name, login);
            if let Some(result) = unless_refused(self.ask_as(endpoint, Some(login), grant, stored).await) {
                return result;
            }
        }
        let own = match &self.store.0.settings.registries.docker_config {
            Some(path) => docker_login(path, &endpoint.authority()).await,
            None => Ok(None),
        };
        if let Ok(Some(login)) = &own
            && let Some(result) = unless_refused(
                self.ask_as(endpoint, Some(login), Grant::everyone(), stored)
                    .await,
            )
        {
            return result;
        }
        if let Some(result) = unless_refused(self.ask_as(endpoint, None, Grant::everyone(), stored).await) {
            return result;
        }
        refusals.truncate(1);
        if !endpoint.gets_pod_logins && !self.wanted.credentials.is_empty() {
            refusals.push(format!(
                "the pod's login was not sent, because this mirror is for all registries; to send it, add --registry-mirror {}=URL",
                self.wanted.name.registry
            ));
        }
        refusals.extend(own.err().map(|failure| failure.message));
        Err(Failure::other(refusals.join("; ")))
    }

    async fn ask_as(
        &self,
        endpoint: &Endpoint,
        login: Option<&Credential>,
        grant: Grant,
        stored: Option<&Record>,
    ) -> Result<Record, Failure> {
        let (name, registries) = (&self.wanted.name, &self.store.0.settings.registries);
        let mut repository = Repository::new(self.store.clients().await?, registries, endpoint, name, login);
        if let Some(stored) = stored
            && let Some(digest) = repository.current_digest().await?
            && name.with_reference(&digest).to_string() == stored.id
            // For a pod that has no grant yet, the manifest is not enough: it has to be able to read a blob.
            && (stored.grants.contains(&grant) || stored.grants.contains(&Grant::everyone()))
            && let Some(record) = self.find(name.to_string()).await?.filter(|record| record.id == stored.id)
        {
            return Ok(record);
        }
        let (digest, contents) = repository.contents().await?;
        let grants = [grant.clone(), Grant::repository(name)];
        let _pin = self
            .fetch_layers(&contents, &mut Source::Registry(&mut repository), &grants)
            .await?;
        let record = record(name.with_reference(&digest).to_string(), contents, vec![grant]);
        self.save(vec![name.to_string(), record.id.clone()], record).await
    }

    async fn ask_archive(&self, namespace: &str, path: &Path) -> Result<Found, Failure> {
        let key = format!("archive {} {}", self.wanted.name, path.display());
        if let Some(record) = self.find(key.clone()).await? {
            return Ok(Found::Stored(record));
        }
        let (path, layout) = (path.to_owned(), self.store.location().await?.0.clone());
        let open = move || {
            archive::open_uncompressed(&path, &layout)
                .map_err(|error| within(format_args!("cannot read {}", path.display()), error))
        };
        let file = self.store.blocking(open).await?;
        self.import(file, Grant::namespace(namespace), vec![key]).await
    }

    async fn ask_docker(&self, docker: &LocalDocker) -> Result<Option<Found>, Failure> {
        let by_name = format!("docker name {}", self.wanted.name);
        let id = match docker.inspect(&self.wanted.name).await {
            Answer::Has(id) => id,
            Answer::Lacks => return Ok(None),
            // The last known build is a better guess than a stranger's image of the same name.
            Answer::Silent => return Ok(self.find(by_name).await?.map(Found::Stored)),
        };
        let by_id = format!("docker id {id}");
        if let Some(mut record) = self.find(by_id.clone()).await? {
            if self.find(by_name.clone()).await?.as_ref() != Some(&record) {
                record = self.save(vec![by_name], record).await?;
            }
            return Ok(Some(Found::Stored(record)));
        }
        let file = self
            .store
            .with_catalog(|catalog| catalog.layout.temporary_file())
            .await?;
        let reserve = DiskReserve::of(&self.store.location().await?.0.root);
        docker.save(&id, file.try_clone()?, reserve).await?;
        self.import(file, Grant::docker(), vec![by_id, by_name])
            .await
            .map(Some)
    }

    /// Unpacks the image of an uncompressed archive.
    async fn import(&self, file: File, grant: Grant, keys: Vec<String>) -> Result<Found, Failure> {
        let (archive, file) = self
            .store
            .blocking(move || Ok((Archive::scan(&file)?, file)))
            .await?;
        let image = archive.image(&self.wanted.name.to_string())?;
        let mut source = Source::Archive {
            file: file.into(),
            offsets: image.offsets,
        };
        let _pin = self.fetch_layers(&image.contents, &mut source, &[grant]).await?;
        self.save(keys, record(image.id.to_string(), image.contents, Vec::new()))
            .await
            .map(Found::Pulled)
    }

    async fn find(&self, key: String) -> Result<Option<Record>, Failure> {
        self.store.with_catalog(move |catalog| catalog.find(&key)).await
    }

    async fn save(&self, keys: Vec<String>, record: Record) -> Result<Record, Failure> {
        let saved = self.store.with_catalog(move |catalog| {
            keys.iter()
                .try_for_each(|key| catalog.save(key, record.clone()))?;
            Ok(record)
        });
        saved.await
    }
}

fn record(id: String, contents: Contents, grants: Vec<Grant>) -> Record {
    Record {
        id,
        layers: contents.stack(),
        config: contents.config,
        grants,
    }
}
