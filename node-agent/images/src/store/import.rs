//! Takes images from the sources on the node itself: loaded archives, and the machine's Docker.

use std::fs::File;
use std::path::Path;
use std::sync::Arc;

use super::catalog::Record;
use super::grant::Grant;
use super::layers::Source;
use super::pull::{Found, Pull};
use crate::archive::{self, Archive};
use crate::failure::{Failure, within};
use crate::local_docker::Answer;
use crate::unpack::limits::DiskReserve;

/// What the machine's Docker has for a request.
pub(super) enum InDocker {
    Usable(Box<Found>),
    /// A copy from a registry, where the tag may have moved since.
    MaybeStale,
    Nothing,
}

impl Pull {
    pub(super) async fn ask_archive(&self, namespace: &str, path: &Path) -> Result<Found, Failure> {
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
        self.import(file, Grant::namespace(namespace), key).await
    }

    /// With `wants_newest`, only a local build is usable.
    pub(super) async fn ask_docker(&self, wants_newest: bool) -> Result<InDocker, Failure> {
        let Some(docker) = &self.store.0.docker else {
            return Ok(InDocker::Nothing);
        };
        let by_name = format!("docker name {}", self.wanted.name);
        let (id, is_registry_copy) = match docker.inspect(&self.wanted.name).await {
            Answer::Has { id, is_registry_copy } => (id, is_registry_copy),
            Answer::Lacks => return Ok(InDocker::Nothing),
            // The last known build is a better guess than a stranger's image of the same name.
            Answer::Silent => {
                return Ok(match self.find(by_name).await? {
                    Some(record) if record.is_registry_copy && wants_newest => InDocker::MaybeStale,
                    Some(record) => InDocker::Usable(Box::new(Found::Stored(record))),
                    None => InDocker::Nothing,
                });
            }
        };
        if is_registry_copy && wants_newest {
            return Ok(InDocker::MaybeStale);
        }
        let by_id = format!("docker id {id}");
        let found = if let Some(record) = self.find(by_id.clone()).await? {
            Found::Stored(record)
        } else {
            let file = self
                .store
                .with_catalog(|catalog| catalog.layout.temporary_file())
                .await?;
            let reserve = DiskReserve::of(&self.store.location().await?.0.root);
            docker.save(&id, file.try_clone()?, reserve).await?;
            self.import(file, Grant::docker(), by_id).await?
        };
        let (Found::Stored(record) | Found::Pulled(record)) = &found;
        let record = Record {
            is_registry_copy,
            ..record.clone()
        };
        if self.find(by_name.clone()).await?.as_ref() != Some(&record) {
            self.save(vec![by_name], record).await?;
        }
        Ok(InDocker::Usable(Box::new(found)))
    }

    /// Unpacks the image of an uncompressed archive.
    async fn import(&self, file: File, grant: Grant, key: String) -> Result<Found, Failure> {
        let (archive, file) = self
            .store
            .blocking(move || Ok((Archive::scan(&file)?, file)))
            .await?;
        let image = archive.image(&self.wanted.name.to_string())?;
        let source = Source::Archive {
            file: Arc::new(file),
            offsets: image.offsets,
        };
        let _pin = self.fetch_layers(&image.contents, &source, &[grant]).await?;
        self.save(
            vec![key],
            Record::new(image.id.to_string(), image.contents, Vec::new()),
        )
        .await
        .map(Found::Pulled)
    }
}
