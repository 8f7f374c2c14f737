//! A restic repository as a Secret describes it, and the pods that use it.

use super::cron_job::{StoredCronJob, short_digest};
use super::facts::Report;
use super::pod_specs::{self, claim_source, mount, read_only_claim_source, secret_source};
use crate::failure::UsageError;
use crate::verbs::restricted_container;
use anyhow::{Context as _, Result, bail, ensure};
use bosun_client::{Client, Query};
use bosun_core::kinds;
use bosun_core::rehearsal::REPOSITORY_VOLUME;
use bosun_core::volumes::backups::{DATA_VOLUME, set_variable};
use bosun_proto::core_v1::{
    Container, EnvFromSource, LocalObjectReference, Namespace, PersistentVolumeClaim, Pod, PodSpec, Secret,
    SecretEnvSource, VolumeSource,
};
use bosun_proto::{Key, Kind};
use clap::Args as ClapArgs;

/// Where pods and snapshots have the files of a claim.
pub(super) const DATA_PATH: &str = "/data";
const IMAGE: &str = "restic/restic:0.18.1";
const ADDRESS_KEY: &str = "RESTIC_REPOSITORY";
/// The key of the Secret that names the claim with the repository's folder.
const CLAIM_KEY: &str = "BOSUN_REPOSITORY_CLAIM";
/// The key of the Secret that configures ssh, for `sftp:`.
const SSH_KEY: &str = "ssh_config";

/// The options that name a repository. Each defaults to what the claim's CronJob has.
#[derive(Debug, Default, ClapArgs)]
pub(super) struct RepositoryArgs {
    /// The Secret with restic's variables, such as RESTIC_REPOSITORY and RESTIC_PASSWORD [default: that of the claim's backups]
    #[arg(long, value_name = "NAME")]
    pub(super) secret: Option<String>,
    /// An image with restic 0.17.1 or newer, BusyBox and jq [default: restic/restic:0.18.1]
    #[arg(long, value_name = "IMAGE")]
    pub(super) image: Option<String>,
    /// Run restic as this user [default: root; under the Pod Security level restricted, the user of the claim's pod]
    #[arg(long, value_name = "UID")]
    pub(super) user: Option<u32>,
}

/// Where a repository is.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Location {
    /// A claim, and the path at which pods mount it.
    Folder { claim: String, path: String },
    /// A server or a bucket, by its name.
    Remote(String),
}

/// A repository whose Secret was checked.
pub(super) struct Repository {
    pub(super) location: Location,
    /// Equal for all Secrets with the same address.
    pub(super) address_digest: String,
    pub(super) secret: String,
    has_ssh_config: bool,
    /// A rehearsal only reads the repositories of its original.
    is_read_only: bool,
    /// The image and the security context of restic's container.
    container: Container,
}

/// restic's hostname for the snapshots of a claim. It has the namespace, so that two claims never share their retention.
pub(super) fn host(namespace: &str, claim: &str) -> String {
    if claim.contains('/') {
        claim.to_owned()
    } else {
        format!("{namespace}/{claim}")
    }
}

impl Repository {
    /// Finds the repository for a claim, which need not exist.
    pub(super) async fn open(
        client: &Client,
        namespace: &str,
        claim: &str,
        args: &RepositoryArgs,
    ) -> Result<Self> {
        let stored = StoredCronJob::find(client, namespace, claim).await?;
        let name = args.secret.as_deref().or(stored.secret()).ok_or_else(|| {
            UsageError::new(format!(
                "no CronJob knows the repository of pvc/{claim}; use --secret to name a Secret with RESTIC_REPOSITORY and RESTIC_PASSWORD"
            ))
        })?;
        let secret = client.get_as::<Secret>(namespace, name).await?;
        let location = Location::of(&secret).with_context(|| format!("secret/{name}"))?;
        if let Location::Folder { claim: holder, .. } = &location {
            ensure!(
                holder != claim,
                "secret/{name}: pvc/{claim} cannot hold its own backups; name another claim in {CLAIM_KEY}"
            );
            let found = client.get_as::<PersistentVolumeClaim>(namespace, holder).await;
            found.with_context(|| format!("secret/{name}: {CLAIM_KEY}"))?;
        }
        let mut container = Container {
            name: "restic".into(),
            image: args.image.as_deref().or(stored.image()).unwrap_or(IMAGE).into(),
            ..Container::default()
        };
        let user = args.user.map(i64::from).or(stored.user());
        set_user(client, namespace, claim, user, &mut container).await?;
        Ok(Self {
            location,
            address_digest: short_digest(secret.data[ADDRESS_KEY].trim_ascii_end()),
            secret: name.to_owned(),
            has_ssh_config: secret.data.contains_key(SSH_KEY),
            is_read_only: Report::of(client, namespace)
                .await
                .is_ok_and(|report| report.is_rehearsal),
            container,
        })
    }

    /// Fails unless this cluster may change the repository.
    pub(super) fn require_writable(&self) -> Result<()> {
        ensure!(
            !self.is_read_only,
            "this cluster is a rehearsal, which only reads the repositories of its original"
        );
        Ok(())
    }

    /// The spec of a pod that runs a command in restic's image. `data` is the source of a volume for [`DATA_PATH`].
    pub(super) fn pod_spec(&self, command: Vec<String>, data: Option<VolumeSource>) -> PodSpec {
        let secret = SecretEnvSource {
            local_object_reference: Some(LocalObjectReference {
                name: self.secret.clone(),
            }),
            optional: None,
        };
        let mut spec = pod_specs::of(Container {
            command,
            env_from: vec![EnvFromSource {
                secret_ref: Some(secret),
                ..EnvFromSource::default()
            }],
            ..self.container.clone()
        });
        // A Service named `restic` would add variables that begin with RESTIC_.
        spec.enable_service_links = Some(false);
        set_variable(&mut spec.containers[0], "RESTIC_CACHE_DIR", "/tmp/cache");
        // Without a terminal, restic shows progress only if this is set.
        set_variable(&mut spec.containers[0], "RESTIC_PROGRESS_FPS", "0.2");
        if let Some(data) = data {
            mount(&mut spec, DATA_VOLUME, DATA_PATH, data);
        }
        // Some of restic's variables name files, such as RESTIC_CACERT.
        mount(&mut spec, "secret", "/secret", secret_source(&self.secret, None));
        if self.has_ssh_config {
            // ssh refuses a key that others can read.
            mount(
                &mut spec,
                "ssh",
                "/etc/ssh",
                secret_source(&self.secret, Some(0o400)),
            );
        }
        if self.is_read_only {
            set_variable(&mut spec.containers[0], "BOSUN_READ_ONLY", "true");
        }
        if let Location::Folder { claim, path } = &self.location {
            let source = if self.is_read_only {
                read_only_claim_source
            } else {
                claim_source
            };
            mount(&mut spec, REPOSITORY_VOLUME, path, source(claim));
            set_variable(&mut spec.containers[0], "BOSUN_MOUNTED_FOLDER", path);
        }
        spec
    }
}

impl Location {
    fn of(secret: &Secret) -> Result<Self> {
        let value = |key: &str| {
            secret
                .data
                .get(key)
                .filter(|value| !value.is_empty())
                .map(|value| String::from_utf8_lossy(value))
        };
        let address = value(ADDRESS_KEY)
            .context("the key RESTIC_REPOSITORY is missing; add one such as s3:https://HOST/BUCKET")?;
        ensure!(
            secret.data.keys().any(|key| key.starts_with("RESTIC_PASSWORD")),
            "the key RESTIC_PASSWORD is missing; add it, and keep a copy outside the cluster"
        );
        Self::parse(&address, value(CLAIM_KEY).as_deref())
    }

    fn parse(address: &str, claim: Option<&str>) -> Result<Self> {
        let path = address.strip_prefix("local:").unwrap_or(address);
        if let Some((_, rest)) = address
            .split_once(':')
            .filter(|(backend, _)| *backend != "local" && !backend.contains('/'))
        {
            return Ok(Self::Remote(server_name(rest).to_owned()));
        }
        let Some(claim) = claim else {
            bail!(
                "RESTIC_REPOSITORY is the folder {path}, which is on no volume and would vanish with its pod; name a server, such as \
                 s3:https://HOST/BUCKET, or a claim for the folder in the key {CLAIM_KEY}"
            );
        };
        let top = path.strip_prefix('/').and_then(|rest| rest.split('/').next());
        ensure!(
            top.is_some_and(|top| !["", ".", "..", "data", "secret"].contains(&top)),
            "pvc/{claim} cannot be mounted at {path}; set RESTIC_REPOSITORY to /repository"
        );
        Ok(Self::Folder {
            claim: claim.to_owned(),
            path: path.to_owned(),
        })
    }
}

/// The host in `[SCHEME://][USER@]HOST[:PORT][/PATH]`.
fn server_name(address: &str) -> &str {
    let address = address.split_once("//").map_or(address, |(_, rest)| rest);
    let address = address.split_once('@').map_or(address, |(_, rest)| rest);
    address.split([':', '/']).next().unwrap_or_default()
}

/// Lets a container that reads or writes a claim's files run as `user`, and pass the Pod Security level of its namespace.
pub(super) async fn set_user(
    client: &Client,
    namespace: &str,
    claim: &str,
    mut user: Option<i64>,
    container: &mut Container,
) -> Result<()> {
    if let Ok(namespace) = client.get_as::<Namespace>("", namespace).await {
        container.security_context = restricted_container::security_context(&namespace).map(Into::into);
    }
    if user.is_none() && container.security_context.is_some() {
        user = user_of_pods(client, namespace, claim).await?;
    }
    if let Some(user) = user {
        container.security_context.get_or_insert_default().run_as_user = Some(user);
    }
    Ok(())
}

/// The user as whom the pods of a claim run, who probably owns its files.
async fn user_of_pods(client: &Client, namespace: &str, claim: &str) -> Result<Option<i64>> {
    let key = Key::new(Kind::PersistentVolumeClaim, namespace, claim);
    let pods = client.list_as::<Pod>(Query::new(Kind::Pod, namespace)).await?;
    let mut users = pods
        .iter()
        .filter(|pod| kinds::pod::claims_named_by(pod).contains(&key));
    Ok(users.find_map(|pod| {
        let spec = kinds::pod::spec(pod);
        let own = spec
            .containers
            .first()?
            .security_context
            .as_ref()
            .and_then(|context| context.run_as_user);
        own.or_else(|| spec.security_context.as_ref()?.run_as_user)
    }))
}

#[cfg(test)]
mod tests {
    use super::Location;

    #[test]
    fn a_repository_is_on_a_server_or_on_a_claim() {
        for (address, claim, expected) in [
            ("s3:store.example/bucket", None, r#"Remote("store.example")"#),
            ("rest:http://me:word@backups:8000/", None, r#"Remote("backups")"#),
            ("sftp:me@nas:/backups", None, r#"Remote("nas")"#),
            ("/backups", None, "on no volume"),
            ("backups", None, "on no volume"),
            ("/backups/02:30", None, "on no volume"),
            ("local:a:b", None, "on no volume"),
            ("local:/backups", Some("c"), r#"path: "/backups""#),
            ("backups", Some("c"), "cannot be mounted"),
            ("/data/backups", Some("c"), "cannot be mounted"),
        ] {
            let found = format!("{:?}", Location::parse(address, claim));
            assert!(found.contains(expected), "{address}: {found}");
        }
    }
}
