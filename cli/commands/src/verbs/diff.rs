//! Owns `bosun diff`: what `bosun apply` would change. The server merges each manifest without storing it.

use super::apply::{Conflicts, LAST_APPLIED, Outcome, apply};
use crate::command_context::CommandContext;
use crate::failure::{AlreadyReported, ExitWith};
use crate::manifest::{ManifestObject, Manifests, Purpose, authored};
use crate::output::difference::unified;
use crate::output::terminal::{Colour, Terminal, print_line};
use crate::output::yaml;
use crate::verbs::shared_options::ManifestFiles;
use anyhow::Result;
use bosun_client::Client;
use bosun_proto::Kind;
use clap::Args as ClapArgs;
use serde_json::{Value, json};

/// The exit code if there are changes. Source: kubectl diff.
const CHANGES: u8 = 1;
/// The exit code after any failure. Source: kubectl diff.
pub const FAILURE: u8 = 2;

/// The arguments of `diff`.
#[derive(Debug, ClapArgs)]
#[command(
    after_help = "Exits with 0 if nothing would change, with 1 if something would, and with 2 after an error.\n\nExample:\n  bosun diff -f manifests/"
)]
pub struct Args {
    #[command(flatten)]
    files: ManifestFiles,
}

/// Shows the changes.
pub async fn run(context: &CommandContext, args: Args) -> Result<()> {
    let Manifests { objects, refused } = args.files.load(context, Purpose::Apply)?;
    let client = context.client()?;
    let (mut changed, mut failed) = (false, !refused.is_empty());
    for manifest in &objects {
        match compare(&client, manifest).await {
            Ok(lines) => {
                changed |= !lines.is_empty();
                for line in lines {
                    print_line(&coloured(context.terminal, &line))?;
                }
            }
            Err(error) => {
                context.tell_failure(manifest, error)?;
                failed = true;
            }
        }
    }
    context.tell_refused(&refused);
    if failed {
        Err(AlreadyReported.into())
    } else if changed {
        Err(ExitWith(CHANGES).into())
    } else {
        Ok(())
    }
}

/// The changes of one object as lines; none if there are no changes.
async fn compare(client: &Client, manifest: &ManifestObject) -> Result<Vec<String>> {
    let applied = apply(client, manifest, Conflicts::Overwrite, true).await?;
    let mut old = if applied.outcome == Outcome::Created {
        Value::Null
    } else {
        authored(
            &client
                .get(&bosun_client::in_version(
                    &manifest.object.key(),
                    manifest.object.api_version(),
                ))
                .await?,
        )
    };
    let mut new = authored(&applied.object);
    remove_last_applied(&mut old);
    remove_last_applied(&mut new);
    if manifest.object.kind() == Kind::Secret {
        mask(&mut old, &mut new);
    }
    let text = |value: &Value| {
        if value.is_null() {
            String::new()
        } else {
            yaml::write(value)
        }
    };
    let lines = unified(&text(&old), &text(&new));
    if lines.is_empty() {
        return Ok(lines);
    }
    let name = manifest.reference();
    let heading = [format!("--- {name} as it is"), format!("+++ {name} as applied")];
    Ok(heading.into_iter().chain(lines).collect())
}

/// Removes the manifest that `kubectl apply` keeps in the object. It only repeats the fields, and has the values of Secrets.
fn remove_last_applied(object: &mut Value) {
    let Some(metadata) = object.get_mut("metadata").and_then(Value::as_object_mut) else {
        return;
    };
    if let Some(Value::Object(annotations)) = metadata.get_mut("annotations") {
        annotations.remove(LAST_APPLIED);
        if annotations.is_empty() {
            metadata.remove("annotations");
        }
    }
}

/// Hides the values of Secrets, and says which ones differ.
fn mask(old: &mut Value, new: &mut Value) {
    let before = old["data"].clone();
    let after = new["data"].clone();
    for (object, own, other, word) in [(old, &before, &after, "before"), (new, &after, &before, "after")] {
        let values = object.get_mut("data").and_then(Value::as_object_mut);
        for (name, value) in values.into_iter().flatten() {
            *value = if own[name] == other[name] {
                json!("***")
            } else {
                json!(format!("*** ({word})"))
            };
        }
    }
}

fn coloured(terminal: Terminal, line: &str) -> String {
    match line.as_bytes().first() {
        Some(b'-') => terminal.paint(Colour::Red, line),
        Some(b'+') => terminal.paint(Colour::Green, line),
        Some(b'@') => terminal.paint(Colour::Cyan, line),
        Some(_) | None => line.to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn secret_values_are_hidden_but_it_is_told_which_ones_change() {
        let mut old = json!({"data": {"a": "1", "b": "2", "c": "3"}});
        let mut new = json!({"data": {"a": "1", "b": "5", "d": "4"}});
        mask(&mut old, &mut new);
        assert_eq!(
            (old, new),
            (
                json!({"data": {"a": "***", "b": "*** (before)", "c": "*** (before)"}}),
                json!({"data": {"a": "***", "b": "*** (after)", "d": "*** (after)"}}),
            )
        );
        let mut nothing = Value::Null;
        mask(&mut nothing, &mut json!({"data": {"a": "1"}}));
        assert_eq!(nothing, Value::Null);
    }

    #[test]
    fn the_manifest_of_kubectl_apply_is_not_shown() {
        let mut object = json!({"metadata": {"name": "a", "annotations": {LAST_APPLIED: "hunter2"}}});
        remove_last_applied(&mut object);
        assert_eq!(object, json!({"metadata": {"name": "a"}}));
    }
}
