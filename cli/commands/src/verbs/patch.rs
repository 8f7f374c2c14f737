//! Owns `bosun patch`: a change of some fields, written on the command line.

use super::change::change;
use crate::command_context::CommandContext;
use crate::failure::UsageError;
use crate::output::format::{self, Format};
use crate::output::names::reference;
use crate::output::terminal::print_line;
use crate::target::{self, Target};
use crate::three_way_merge;
use crate::verbs::shared_options::DryRun;
use anyhow::{Context as _, Result, anyhow};
use bosun_client::{Client, PatchKind, Written};
use bosun_core::admission::{Patch, PatchType, patched};
use bosun_proto::{Key, Kind, Object};
use clap::{Args as ClapArgs, ValueEnum};
use serde_json::Value;
use std::path::PathBuf;

/// The arguments of `patch`.
#[derive(Debug, ClapArgs)]
#[command(
    after_help = "Examples:\n  bosun patch job/import -p '{\"spec\": {\"parallelism\": 4}}'\n  bosun patch deploy/web -p 'spec: {template: {spec: \
                  {containers: [{name: main, image: \"web:2\"}]}}}'\n  bosun patch node/n-1 --type=json -p '[{\"op\": \"remove\", \"path\": \
                  \"/spec/taints\"}]'"
)]
pub struct Args {
    /// KIND/NAME... or KIND NAME...
    #[arg(required = true, value_name = "WHAT")]
    words: Vec<String>,
    /// The change, in JSON or YAML
    #[arg(short, long, value_name = "PATCH", required_unless_present = "patch_file")]
    patch: Option<String>,
    /// A file with the change
    #[arg(long, value_name = "FILE", conflicts_with = "patch")]
    patch_file: Option<PathBuf>,
    /// How lists are changed
    #[arg(long = "type", value_name = "TYPE", default_value = "strategic")]
    patch_type: Type,
    #[command(flatten)]
    dry_run: DryRun,
    /// Print the changed object: yaml, json, name or jsonpath=TEMPLATE
    #[arg(short, long, value_name = "FORM", value_parser = format::parse)]
    output: Option<Format>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum Type {
    /// Items are found by their key, such as the name of a container, and the others stay
    Strategic,
    /// Lists are replaced (RFC 7386)
    Merge,
    /// The patch is a list of operations (RFC 6902)
    Json,
}

/// Changes each object.
pub async fn run(context: &CommandContext, args: Args) -> Result<()> {
    let patch = read(context, &args)?;
    let client = context.client()?;
    for target in target::resolve(&client, &args.words).await? {
        let Target::Named(kind, name) = &target else {
            return Err(UsageError::new("name the object to patch, for example job/import").into());
        };
        let key = kind.key(context.namespace(), name);
        let name = reference(key.kind, &key.name);
        let (object, note) = match send(&client, &key, &patch, &args).await? {
            Some(written) => {
                context.warn_all(&name, &written.warnings);
                (written.object, "")
            }
            None => (client.get(&key).await?, " (no change)"),
        };
        match &args.output {
            Some(format) if !format.is_table() => format.print(&[object], true)?,
            Some(_) | None => print_line(&format!("{name} patched{note}{}", args.dry_run.suffix()))?,
        }
    }
    Ok(())
}

fn read(context: &CommandContext, args: &Args) -> Result<Value> {
    let text = match (&args.patch, &args.patch_file) {
        (Some(text), _) => text.clone(),
        (None, Some(path)) => {
            let content = context.host.disk.read(path);
            let content = content.with_context(|| format!("cannot read {}", path.display()))?;
            String::from_utf8_lossy(&content).into_owned()
        }
        (None, None) => String::new(),
    };
    let documents = bosun_yaml::documents(&text);
    let documents = documents.map_err(|error| {
        UsageError::new(format!(
            "the patch is neither JSON nor YAML: line {}: {}",
            error.line, error.message
        ))
    })?;
    match documents.as_slice() {
        [patch] => Ok(patch.to_json()),
        _ => Err(UsageError::new("the patch is empty, or more than one document").into()),
    }
}

async fn send(client: &Client, key: &Key, patch: &Value, args: &Args) -> Result<Option<Written>> {
    let dry_run = args.dry_run.on();
    let kind = match args.patch_type {
        Type::Strategic if key.kind == Kind::CustomObject => {
            return Err(UsageError::new(
                "a custom object takes no strategic patch; add --type=merge or --type=json",
            )
            .into());
        }
        Type::Strategic => {
            return change(client, key, dry_run, |current| strategic(current, patch)).await;
        }
        Type::Merge => PatchKind::Merge,
        Type::Json => PatchKind::Json,
    };
    Ok(Some(client.patch(key, kind, patch, dry_run).await?))
}

/// The merge patch with the effect of a strategic one, which servers take over HTTP only.
fn strategic(current: &Object, patch: &Value) -> Result<Option<Value>> {
    let document = patch.to_string();
    let patch = Patch::new(PatchType::Strategic, document.as_bytes());
    let (wanted, _) = patched(current, &patch).map_err(|refusal| anyhow!("{refusal}"))?;
    Ok(three_way_merge::difference(&current.to_json(), &wanted.to_json()))
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn a_container_is_changed_by_its_name_and_the_others_stay() {
        let pod = json!({"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "x"}, "spec": {"containers": [
            {"name": "a", "image": "a:1", "command": ["run"]}, {"name": "b", "image": "b:1"},
        ]}});
        let pod = Object::from_json(pod).unwrap().0;
        let image = |image: &str| json!({"spec": {"containers": [{"name": "a", "image": image}]}});
        let changed = strategic(&pod, &image("a:2")).unwrap().unwrap();
        assert_eq!(
            changed,
            json!({"spec": {"containers": [{"name": "a", "image": "a:2", "command": ["run"]}, {"name": "b", "image": "b:1"}]}})
        );
        assert_eq!(strategic(&pod, &image("a:1")).unwrap(), None);
        let unknown = strategic(&pod, &json!({"spec": {"imagee": "x"}})).unwrap_err();
        assert!(unknown.to_string().contains("imagee"), "{unknown}");
    }
}
