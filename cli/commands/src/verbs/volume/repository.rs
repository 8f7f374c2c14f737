//! A restic repository as a Secret describes it, and the pods that use it.

use super::cron_job::StoredCronJob;
use crate::failure::UsageError;
use crate::verbs::restricted_container;
use anyhow::{Context as _, Result, bail, ensure};
use bosun_client::{Client, Query};
use bosun_core::kinds;
use bosun_proto::core_v1::{Namespace, PersistentVolumeClaim, Pod, Secret};
use bosun_proto::pod_runtime::IMAGE_CLASS;
use bosun_proto::{Key, Kind};
use clap::Args as ClapArgs;
use serde_json::{Value, json};

/// Where pods and snapshots have the files of a claim.
pub(super) const DATA_PATH: &str = "/data";
const IMAGE: &str = "restic/restic:0.18.1";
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
    secret: String,
    has_ssh_config: bool,
    /// The image and the security context of restic's container.
    container: Value,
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
        let mut container =
            json!({"name": "restic", "image": args.image.as_deref().or(stored.image()).unwrap_or(IMAGE)});
        let user = args.user.map(i64::from).or(stored.user());
        set_user(client, namespace, claim, user, &mut container).await?;
        Ok(Self {
            location,
            secret: name.to_owned(),
            has_ssh_config: secret.data.contains_key(SSH_KEY),
            container,
        })
    }

    /// The spec of a pod that runs `restic.sh` and then `script`. `data` is the source of a volume for [`DATA_PATH`].
    pub(super) fn pod_spec(&self, script: &str, data: Option<Value>) -> Value {
        let mut env = vec![
            json!({"name": "RESTIC_CACHE_DIR", "value": "/tmp/cache"}),
            // Without a terminal, restic shows progress only if this is set.
            json!({"name": "RESTIC_PROGRESS_FPS", "value": "0.2"}),
        ];
        let mut mounts = Vec::new();
        let mut volumes = Vec::new();
        let mut mount = |name: &str, path: &str, mut source: Value| {
            source["name"] = json!(name);
            volumes.push(source);
            mounts.push(json!({"name": name, "mountPath": path}));
        };
        if let Some(data) = data {
            mount("data", DATA_PATH, data);
        }
        // Some of restic's variables name files, such as RESTIC_CACERT.
        mount(
            "secret",
            "/secret",
            json!({"secret": {"secretName": self.secret}}),
        );
        if self.has_ssh_config {
            // ssh refuses a key that others can read.
            mount(
                "ssh",
                "/etc/ssh",
                json!({"secret": {"secretName": self.secret, "defaultMode": 0o400}}),
            );
        }
        if let Location::Folder { claim, path } = &self.location {
            mount(
                "repository",
                path,
                json!({"persistentVolumeClaim": {"claimName": claim}}),
            );
            env.push(json!({"name": "BOSUN_MOUNTED_FOLDER", "value": path}));
        }
        let mut container = self.container.clone();
        container["command"] = json!(["sh", "-c", format!("{}\n{script}", include_str!("restic.sh"))]);
        container["envFrom"] = json!([{"secretRef": {"name": self.secret}}]);
        container["env"] = json!(env);
        container["volumeMounts"] = json!(mounts);
        json!({
            // The runtime `mixed` would run the script on the host, which has sh.
            "runtimeClassName": IMAGE_CLASS,
            "restartPolicy": "Never",
            "automountServiceAccountToken": false,
            // A Service named `restic` would add variables that begin with RESTIC_.
            "enableServiceLinks": false,
            "containers": [container],
            "volumes": volumes,
        })
    }
}

/// Adds a variable to the container of [`Repository::pod_spec`].
pub(super) fn set_variable(pod_spec: &mut Value, name: &str, value: &str) {
    let variables = pod_spec["containers"][0]["env"]
        .as_array_mut()
        .expect("restic's container has variables");
    variables.push(json!({"name": name, "value": value}));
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
        let address = value("RESTIC_REPOSITORY")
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
    container: &mut Value,
) -> Result<()> {
    if let Ok(namespace) = client.get_as::<Namespace>("", namespace).await {
        restricted_container::adapt(&namespace, container);
    }
    if user.is_none() && container.get("securityContext").is_some() {
        user = user_of_pods(client, namespace, claim).await?;
    }
    if let Some(user) = user {
        container["securityContext"]["runAsUser"] = json!(user);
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
