//! Owns `bosun volume restic`, and the Jobs in which other commands run restic. Only pods may reach the repository.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::time::Duration;

use anyhow::{Result, ensure};
use bosun_client::Client;
use bosun_core::kinds::node::taints::cordon_toleration;
use bosun_core::volumes::backups::{command, set_variable};
use bosun_proto::Resource;
use bosun_proto::batch_v1::{Job, JobSpec};
use bosun_proto::core_v1::{PodSpec, PodTemplateSpec};
use bosun_proto::meta_v1::{DeleteOptions, ObjectMeta};
use clap::Args as ClapArgs;

use super::repository::{Location, Repository, RepositoryArgs};
use super::{pod_specs, resources};
use crate::command_context::CommandContext;
use crate::signals::Stop;
use crate::verbs::run_command::Follower;

/// The label of a pod that creates a repository, with the digest of its address.
const CREATES_REPOSITORY: &str = "bosun.dev/creates-repository";
/// How long a Job may take that reads no data.
pub(super) const SHORT_TIMEOUT: Duration = Duration::from_mins(5);
/// How long a Job stays if this program is killed. Other commands may wait for its name.
const KEPT_SECONDS: i32 = 30;
/// The pause between two attempts to create a Job whose name is taken.
const NAME_POLL_INTERVAL: Duration = Duration::from_millis(250);

/// The arguments of `volume restic`.
#[derive(Debug, ClapArgs)]
#[command(
    after_help = "Examples:\n  bosun volume restic data-db-0 -- check --read-data\n  bosun volume restic data-db-0 -- repair index"
)]
pub(super) struct Args {
    /// The claim whose backups name the repository
    #[arg(value_name = "CLAIM", value_parser = super::claim_name, required_unless_present = "secret")]
    claim: Option<String>,
    #[command(flatten)]
    repository: RepositoryArgs,
    /// Fail if restic takes longer
    #[arg(long, value_name = "DURATION", default_value = "24h", value_parser = crate::duration::parse)]
    timeout: Duration,
    /// restic's command and options
    #[arg(last = true, required = true, value_name = "ARGUMENTS")]
    arguments: Vec<String>,
}

/// Runs restic with the user's arguments.
pub(super) async fn run(context: &CommandContext, args: Args) -> Result<()> {
    let client = &context.client()?;
    let claim = args.claim.as_deref().unwrap_or_default();
    let repository = Repository::open(client, context.namespace(), claim, &args.repository).await?;
    repository.require_writable()?;
    let mut words = command("open_repository\ninterruptible restic \"$@\"\n");
    words.push("restic".into());
    // Kubernetes would replace $(NAME) in a command.
    words.extend(args.arguments.iter().map(|word| word.replace('$', "$$")));
    let runner = Runner {
        context,
        client,
        stop: &Stop::listen(),
        timeout: args.timeout,
    };
    let code = runner
        .run(
            generated_name("bosun-restic-"),
            repository.pod_spec(words, None),
            None,
        )
        .await?;
    ensure!(code == 0, "restic has failed with exit code {code}");
    Ok(())
}

/// The metadata of a Job whose name has this beginning.
pub(super) fn generated_name(beginning: &str) -> ObjectMeta {
    ObjectMeta {
        generate_name: beginning.to_owned(),
        ..ObjectMeta::default()
    }
}

/// Runs a pod of restic to its end.
pub(super) struct Runner<'a> {
    pub(super) context: &'a CommandContext,
    pub(super) client: &'a Client,
    pub(super) stop: &'a Stop,
    pub(super) timeout: Duration,
}

impl Runner<'_> {
    /// Creates the repository unless it exists. Two `restic init` at once would leave two keys, of which only one fits. So the Job is named
    /// after the repository, and other commands wait for that name. Those of other namespaces wait for the pod. `node` has the data that will be backed up.
    pub(super) async fn create_repository(&self, repository: &Repository, node: Option<&str>) -> Result<u8> {
        let mut spec = repository.pod_spec(command("open_repository\n"), None);
        set_variable(&mut spec.containers[0], "BOSUN_CREATE_REPOSITORY", "true");
        pod_specs::tolerate(&mut spec, "NoSchedule");
        match node {
            // The first pod of the repository's claim decides where its volume is.
            Some(node) if matches!(repository.location, Location::Folder { .. }) => {
                pod_specs::require_node(&mut spec, node);
                spec.tolerations.push(cordon_toleration());
            }
            // That node will need the image anyway.
            Some(node) => pod_specs::prefer_node(&mut spec, node),
            None => {}
        }
        let labels = BTreeMap::from([(CREATES_REPOSITORY.to_owned(), repository.address_digest.clone())]);
        pod_specs::exclude_in_cluster(&mut spec, labels.clone());
        let metadata = ObjectMeta {
            name: format!("bosun-repository-{}", repository.address_digest),
            labels: labels.into_iter().collect(),
            ..ObjectMeta::default()
        };
        self.run(metadata, spec, None).await
    }

    /// Returns the exit code. Prints the output, unless `output` takes it. Waits while another Job has the name.
    pub(super) async fn run(
        &self,
        mut metadata: ObjectMeta,
        mut spec: PodSpec,
        output: Option<&RefCell<Vec<u8>>>,
    ) -> Result<u8> {
        resources::add_if_required(self.client, self.context.namespace(), &mut spec).await?;
        self.context.namespace().clone_into(&mut metadata.namespace);
        let spec = JobSpec {
            backoff_limit: Some(0),
            active_deadline_seconds: Some(self.timeout.as_secs().try_into()?),
            ttl_seconds_after_finished: Some(KEPT_SECONDS),
            template: Some(PodTemplateSpec {
                metadata: Some(ObjectMeta {
                    labels: metadata.labels.clone(),
                    ..ObjectMeta::default()
                }),
                spec: Some(spec.into()),
            }),
            ..JobSpec::default()
        };
        let job = Job {
            metadata: Some(metadata),
            spec: Some(spec.into()),
            status: None,
        };
        let key = loop {
            match self.client.create(&job.clone().into(), false).await {
                Err(error) if error.is_already_exists() => {}
                created => break created?.object.key(),
            }
            let waiting = tokio::time::timeout(NAME_POLL_INTERVAL, self.stop.requested());
            ensure!(
                waiting.await.is_err(),
                "interrupted while waiting for job/{}",
                job.metadata().name
            );
        };
        let mut follower = Follower::new(self.context, self.client, self.stop);
        if let Some(output) = output {
            follower = follower.capturing(output);
        }
        let code = follower.finish_or_cancel(&key.name).await?;
        let with_pods = DeleteOptions {
            propagation_policy: Some("Background".to_owned()),
            ..DeleteOptions::default()
        };
        // The Job also expires by itself.
        drop(self.client.delete(&key, with_pods).await);
        Ok(code)
    }
}
