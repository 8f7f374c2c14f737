//! Owns `bosun scale`: the number of pods of a Deployment, a ReplicaSet or a StatefulSet, the parallelism of a Job.

use crate::any_kind::AnyKind;
use crate::command_context::CommandContext;
use crate::failure::UsageError;
use crate::output::names::{qualified, reference};
use crate::output::terminal::print_line;
use crate::target::{self, Target};
use anyhow::{Result, bail};
use bosun_client::PatchKind;
use bosun_proto::Kind;
use clap::Args as ClapArgs;
use serde_json::{Value, json};

/// The arguments of `scale`.
#[derive(Debug, ClapArgs)]
#[command(after_help = "Example:\n  bosun scale deploy/web --replicas 3")]
pub struct Args {
    /// KIND/NAME... or KIND NAME...
    #[arg(required = true, value_name = "WHAT")]
    words: Vec<String>,
    /// How many pods there shall be
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(i32).range(0..))]
    replicas: i32,
    /// Only if there are that many now
    #[arg(long, value_name = "N")]
    current_replicas: Option<i64>,
}

/// Changes the number.
pub async fn run(context: &CommandContext, args: Args) -> Result<()> {
    let client = context.client()?;
    for target in target::resolve(&client, &args.words).await? {
        let Target::Named(kind, name) = &target else {
            return Err(UsageError::new("name the object to scale, for example deploy/web").into());
        };
        let field = scaled_field(kind)?;
        let key = kind.key(context.namespace(), name);
        let steps = field.trim_start_matches('.').rsplit('.');
        let mut patch = steps.fold(json!(args.replicas), |inner, step| json!({step: inner}));
        if let Some(wanted) = args.current_replicas {
            let present = client.get(&key).await?;
            let value = present.to_json();
            let current = bosun_core::json_path::at(&value, field)
                .and_then(Value::as_i64)
                .unwrap_or_else(|| i64::from(key.kind != Kind::CustomObject));
            if current != wanted {
                bail!(
                    "{} has {current} and not {wanted}; nothing was changed",
                    reference(key.kind, &key.name)
                );
            }
            // So that nobody changes the number between the look and the write.
            patch["metadata"] = json!({"resourceVersion": present.metadata().resource_version});
        }
        let written = client.patch(&key, PatchKind::Merge, &patch, false).await?;
        context.warn_all(&reference(key.kind, &key.name), &written.warnings);
        print_line(&format!("{} scaled", reference(key.kind, &key.name)))?;
    }
    Ok(())
}

/// The path of the field that says how many pods run at a time.
fn scaled_field(kind: &AnyKind) -> Result<&str, UsageError> {
    if let Some(version) = kind.version() {
        let path = version.scale().map(|scale| scale.spec_replicas_path.as_str());
        return path.ok_or_else(|| {
            UsageError::new(format!(
                "{} cannot be scaled: their definition has no subresource scale",
                kind.plural()
            ))
        });
    }
    match kind.row() {
        Kind::Deployment | Kind::ReplicaSet | Kind::ReplicationController | Kind::StatefulSet => {
            Ok(".spec.replicas")
        }
        Kind::Job => Ok(".spec.parallelism"),
        kind => Err(UsageError::new(format!(
            "a {} cannot be scaled; a deployment, a replicaset, a statefulset and a job can",
            qualified(kind)
        ))),
    }
}
