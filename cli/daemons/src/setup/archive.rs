//! The object stores for the whole output of containers (`--archive-logs`), and for daily backups.

use crate::setup::aws_profile;
use anyhow::{Context as _, Result, bail};
use bosun_commands::environment::Environment;
use bosun_control_plane::Archive;
use bosun_host::Disk;
use object_store::aws::{AmazonS3, AmazonS3Builder, AmazonS3ConfigKey};
use object_store::local::LocalFileSystem;
use object_store::{ClientConfigKey, ClientOptions, ObjectStore, ObjectStoreScheme, RetryConfig};
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;
use url::Url;

/// How often a request is repeated that the store did not answer, or not well, and for how long. A server waits 8 s for the
/// store, and an agent that is told no comes again.
const RETRIES_MAX: usize = 3;
const RETRY_FOR_MAX: Duration = Duration::from_secs(4);

/// How the store's client reads a yes.
const TRUE: [&str; 5] = ["1", "true", "on", "yes", "y"];

/// Reads a folder, or the address of a bucket.
pub(crate) fn parse(text: &str) -> Result<Url, String> {
    let url = if text.contains("://") {
        text.parse::<Url>().map_err(|error| error.to_string())?
    } else {
        let folder = std::path::absolute(Path::new(text)).map_err(|error| error.to_string())?;
        Url::from_directory_path(folder).map_err(|()| format!("{text:?} is no folder"))?
    };
    match ObjectStoreScheme::parse(&url) {
        Ok((ObjectStoreScheme::Local | ObjectStoreScheme::AmazonS3, _)) => Ok(url),
        _ => Err("write a folder, or s3://BUCKET/FOLDER".to_owned()),
    }
}

/// The store. What a bucket needs beside its address (keys, region, endpoint) is where the tools of AWS have it: in variables and
/// in the files of a profile.
pub(crate) fn open(url: &Url, environment: &Environment, disk: &dyn Disk) -> Result<Archive> {
    let open = || {
        let (scheme, root) = ObjectStoreScheme::parse(url)?;
        let store: Arc<dyn ObjectStore> = if scheme == ObjectStoreScheme::Local {
            // What the store has taken is forgotten everywhere else.
            Arc::new(LocalFileSystem::new().with_fsync(true))
        } else {
            Arc::new(bucket(url, &aws_profile::of_process(environment, disk)?)?)
        };
        anyhow::Ok(Archive::new(store, root))
    };
    open().with_context(|| format!("--archive-logs {url}"))
}

/// The destination of daily backups. A directory must exist, because a missing one is probably a share that is not mounted.
pub(crate) fn open_for_backups(url: &str, variables: &[(String, String)]) -> Result<Archive, String> {
    let open = || {
        let url: Url = url.parse()?;
        let (_, root) = ObjectStoreScheme::parse(&url)?;
        let Ok(directory) = url.to_file_path() else {
            return Ok(Archive::new(Arc::new(bucket(&url, variables)?), root));
        };
        rustix::fs::access(&directory, rustix::fs::Access::EXISTS)
            .context("the directory must exist on each server")?;
        rustix::fs::access(&directory, rustix::fs::Access::WRITE_OK).context(
            "the server's user cannot write there; under systemd, the directory must also be in ReadWritePaths= of bosun-server.service",
        )?;
        anyhow::Ok(Archive::new(
            Arc::new(LocalFileSystem::new().with_fsync(true)),
            root,
        ))
    };
    open().map_err(|error| format!("{error:#}"))
}

fn bucket(url: &Url, variables: &[(String, String)]) -> Result<AmazonS3> {
    // The store builds its client with the provider of the process. One that is installed already is as good.
    drop(bosun_identity::default_provider().install_default());
    let mut builder = AmazonS3Builder::new()
        .with_url(url.as_str())
        // The archive limits each request, by its size or its progress.
        .with_client_options(ClientOptions::new().with_timeout_disabled())
        .with_retry(RetryConfig {
            max_retries: RETRIES_MAX,
            retry_timeout: RETRY_FOR_MAX,
            ..RetryConfig::default()
        });
    if rustls_native_certs::load_native_certs().certs.is_empty() {
        // Otherwise the client cannot be built, not even for an http:// endpoint.
        builder = builder.with_config(
            AmazonS3ConfigKey::Client(ClientConfigKey::NoSystemCertificates),
            "true",
        );
    }
    for (name, value) in variables {
        if let Ok(key) = name.to_ascii_lowercase().parse::<AmazonS3ConfigKey>() {
            builder = builder.with_config(key, value);
        }
    }
    let setting = |key| builder.get_config_value(&key);
    let endpoint = setting(AmazonS3ConfigKey::S3Endpoint).or_else(|| setting(AmazonS3ConfigKey::Endpoint));
    let allows_http = setting(AmazonS3ConfigKey::Client(ClientConfigKey::AllowHttp));
    if let Some(endpoint) = endpoint.filter(|endpoint| endpoint.starts_with("http://"))
        && !allows_http.is_some_and(|allows| TRUE.contains(&&*allows.to_ascii_lowercase()))
    {
        bail!(
            "{endpoint} is not encrypted; set AWS_ALLOW_HTTP=true if the network is trusted, or name an https:// endpoint"
        );
    }
    Ok(builder.build()?)
}

#[cfg(test)]
mod tests {
    use super::{bucket, open, parse};
    use bosun_commands::environment::Environment;
    use bosun_host_testing::SimulatedDisk;

    #[test]
    fn a_folder_or_a_bucket() {
        assert_eq!(parse("/var/log/all").unwrap().as_str(), "file:///var/log/all/");
        assert_eq!(parse("s3://logs/of/mine").unwrap().scheme(), "s3");
        for wrong in ["gs://x/y", "http://x/y", "://"] {
            assert!(parse(wrong).is_err(), "{wrong}");
        }
    }

    #[test]
    fn what_a_folder_takes_is_synced() {
        let folder = parse("/var/log/all").unwrap();
        let archive = open(&folder, &Environment::default(), &SimulatedDisk::new()).unwrap();
        // Nothing else tells it without cutting the power.
        assert!(format!("{archive:?}").contains("fsync: true"), "{archive:?}");
    }

    #[test]
    fn plain_http_has_to_be_allowed() {
        let url = parse("s3://logs/of/mine").unwrap();
        let with = |more: &[(&str, &str)]| {
            let keys = [
                ("AWS_ACCESS_KEY_ID", "id"),
                ("AWS_SECRET_ACCESS_KEY", "secret"),
                ("AWS_ENDPOINT_URL", "http://127.0.0.1:1"),
            ];
            let variables = keys.iter().chain(more);
            let variables = variables.map(|(name, value)| ((*name).to_owned(), (*value).to_owned()));
            bucket(&url, &variables.collect::<Vec<_>>())
        };
        let refusal = with(&[]).unwrap_err().to_string();
        assert!(refusal.contains("http://127.0.0.1:1 is not encrypted; set AWS_ALLOW_HTTP=true"));
        with(&[("AWS_ALLOW_HTTP", "true")]).unwrap();
    }
}
