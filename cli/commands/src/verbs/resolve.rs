//! Owns `bosun resolve`, and the other word of a person about a lost pod: that its work is repeated.

use std::sync::Arc;

use anyhow::{Context as _, Result, ensure};
use bosun_client::{Client, PatchKind, Query};
use bosun_core::kinds::job::JobOutcome;
use bosun_core::kinds::job::lost_work::UNKNOWN;
use bosun_core::kinds::lost_pod;
use bosun_proto::api::FindJobRecordsRequest;
use bosun_proto::meta_v1::ObjectMeta;
use bosun_proto::records_v1::LostPod;
use bosun_proto::{Kind, Resource as _};
use clap::{Args as ClapArgs, ValueEnum};
use serde_json::{Value, json};

use crate::command_context::CommandContext;
use crate::failure::UsageError;
use crate::output::terminal::print_line;
use crate::target::{self, Target};

/// The arguments of `resolve`.
#[derive(Debug, ClapArgs)]
#[command(
    after_help = "It works also if the Job is deleted. Later steps of a pipeline go on, or are skipped. If the node returns and knows better, \
                  its word counts.\n\nExamples:\n  bosun history --failed\n  bosun resolve job/invoices-29453880 --as complete"
)]
pub struct Args {
    /// job/NAME...
    #[arg(required = true, value_name = "WHAT")]
    words: Vec<String>,
    /// Whether the run has done its work
    #[arg(long = "as", value_name = "RESULT", ignore_case = true)]
    finding: Finding,
}

#[derive(Clone, Copy, Debug, ValueEnum)]
enum Finding {
    Complete,
    Failed,
}

/// Resolves each Job.
pub async fn run(context: &CommandContext, args: Args) -> Result<()> {
    let client = context.client()?;
    let result = match args.finding {
        Finding::Complete => JobOutcome::Complete.word(),
        Finding::Failed => JobOutcome::Failed.word(),
    };
    let usage =
        || UsageError::new("name the Job of the run, as job/NAME; `bosun history --failed` lists them");
    ensure!(super::pipeline_runs::named(&args.words).is_none(), usage());
    for target in target::parse(&args.words)? {
        let Target::Named(Kind::Job, name) = target else {
            return Err(usage().into());
        };
        resolve(&client, context.namespace(), &name, result).await?;
        print_line(&format!("job/{name} resolved as {result}"))?;
    }
    Ok(())
}

async fn resolve(client: &Client, namespace: &str, name: &str, result: &str) -> Result<()> {
    let request = FindJobRecordsRequest {
        namespace: namespace.to_owned(),
        job: name.to_owned(),
        ..FindJobRecordsRequest::default()
    };
    let records = client.job_records(request).await?.records;
    // Several Jobs may have had this name. A person may also correct what they have said before.
    let record = records
        .iter()
        .find(|record| record.result == UNKNOWN)
        .or(records.first());
    let record = record.with_context(|| {
        format!("job/{name} has not ended, or does not exist; see `bosun history --failed`")
    })?;
    let is_open = record
        .lost_work
        .as_ref()
        .is_some_and(|work| work.unknown > 0 && !work.result.is_empty());
    ensure!(
        is_open,
        "job/{name} needs no resolution, because its result is known: {}",
        record.result
    );
    let uid = record.metadata.as_ref().map_or("", |metadata| &metadata.uid);
    let mut lost = all(client, namespace).await?;
    lost.retain(|lost| lost.job_uid == uid && lost_pod::is_unknown(lost));
    if lost.is_empty() {
        let expired = LostPod {
            metadata: Some(ObjectMeta {
                name: lost_pod::name(name, uid),
                namespace: namespace.to_owned(),
                ..ObjectMeta::default()
            }),
            job: name.to_owned(),
            job_uid: uid.to_owned(),
            resolved: result.to_owned(),
            ..LostPod::default()
        };
        client.create(&expired.into(), false).await?;
    }
    patch_all(client, &lost, &json!({"resolved": result})).await
}

/// Records that a person repeats the work of these lost pods. A node that then reports a success makes it count as done twice.
pub(super) async fn note_repetition(
    client: &Client,
    namespace: &str,
    is_repeated: impl Fn(&LostPod) -> bool,
) -> Result<()> {
    let mut lost = all(client, namespace).await?;
    lost.retain(|lost| lost_pod::is_unknown(lost) && !lost.repeated && is_repeated(lost));
    patch_all(client, &lost, &json!({"repeated": true})).await
}

async fn all(client: &Client, namespace: &str) -> Result<Vec<Arc<LostPod>>> {
    Ok(client.list_as(Query::new(Kind::LostPod, namespace)).await?)
}

async fn patch_all(client: &Client, lost: &[Arc<LostPod>], patch: &Value) -> Result<()> {
    for pod in lost {
        client.patch(&pod.key(), PatchKind::Merge, patch, false).await?;
    }
    Ok(())
}
