//! Owns `bosun label` and `bosun annotate`: sets and removes labels or annotations of objects.

use super::choice::Choice;
use crate::command_context::CommandContext;
use crate::failure::UsageError;
use crate::output::names::reference;
use crate::output::terminal::print_line;
use crate::verbs::shared_options::DryRun;
use anyhow::{Result, bail};
use bosun_client::{Client, PatchKind};
use bosun_proto::{Key, Object};
use clap::Args as ClapArgs;
use serde_json::{Map, Value, json};
use std::collections::BTreeMap;

/// The arguments of both.
#[derive(Debug, ClapArgs)]
#[command(
    after_help = "Examples:\n  bosun label node/n-1 disk=ssd\n  bosun label pods --all tier=front --overwrite\n  bosun label node n-1 disk-      # \
                  removes it\n  bosun annotate job/import note='started for the audit'"
)]
pub struct Args {
    /// KIND/NAME..., KIND NAME..., or a kind with -l or --all; then NAME=VALUE to set, and NAME- to remove
    #[arg(required = true, value_name = "WHAT")]
    words: Vec<String>,
    /// Replace other values
    #[arg(long)]
    overwrite: bool,
    #[command(flatten)]
    choice: Choice,
    #[command(flatten)]
    dry_run: DryRun,
}

/// What is changed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Marks {
    Labels,
    Annotations,
}

impl Marks {
    fn field(self) -> &'static str {
        match self {
            Self::Labels => "labels",
            Self::Annotations => "annotations",
        }
    }

    fn participle(self) -> &'static str {
        match self {
            Self::Labels => "labeled",
            Self::Annotations => "annotated",
        }
    }

    fn of(self, object: &Object) -> &BTreeMap<String, String> {
        match self {
            Self::Labels => &object.metadata().labels,
            Self::Annotations => &object.metadata().annotations,
        }
    }
}

/// Names with their new values; `None` removes.
type Changes = BTreeMap<String, Option<String>>;

/// Changes labels.
pub async fn run_label(context: &CommandContext, args: Args) -> Result<()> {
    mark_all(context, args, Marks::Labels).await
}

/// Changes annotations.
pub async fn run_annotate(context: &CommandContext, args: Args) -> Result<()> {
    mark_all(context, args, Marks::Annotations).await
}

async fn mark_all(context: &CommandContext, args: Args, marks: Marks) -> Result<()> {
    let (what, changes) = split(&args.words)?;
    let client = context.client()?;
    let verb = if marks == Marks::Labels {
        "label"
    } else {
        "annotate"
    };
    let keys = args.choice.keys(context, &client, what, verb).await?;
    if keys.is_empty() {
        context.terminal.note(&format!("Nothing to {verb}."));
    }
    for key in &keys {
        mark(context, &client, key, &changes, marks, &args).await?;
    }
    Ok(())
}

/// The words that name objects, and the changes behind them.
fn split(words: &[String]) -> Result<(&[String], Changes), UsageError> {
    let change = |word: &String| match word.split_once('=') {
        Some((name, value)) if !name.is_empty() => Some((name.to_owned(), Some(value.to_owned()))),
        Some(_) => None,
        None => Some((word.strip_suffix('-')?.to_owned(), None)),
    };
    let first = words.iter().position(|word| change(word).is_some());
    let Some(first) = first.filter(|first| *first > 0) else {
        return Err(UsageError::new(
            "name the objects, and then what to set (NAME=VALUE) or to remove (NAME-)",
        ));
    };
    let (what, rest) = words.split_at(first);
    let changes = rest.iter().map(|word| {
        change(word).ok_or_else(|| {
            UsageError::new(format!(
                "{word:?} is neither NAME=VALUE nor NAME-; objects come before the changes"
            ))
        })
    });
    Ok((what, changes.collect::<Result<_, _>>()?))
}

async fn mark(
    context: &CommandContext,
    client: &Client,
    key: &Key,
    changes: &Changes,
    marks: Marks,
    args: &Args,
) -> Result<()> {
    let name = reference(key.kind, &key.name);
    let object = client.get(key).await?;
    let present = marks.of(&object);
    let is_new = |(name, value): &(&String, &Option<String>)| present.get(*name) != (*value).as_ref();
    let new: Vec<_> = changes.iter().filter(is_new).collect();
    let replaced = new
        .iter()
        .find(|(name, value)| value.is_some() && present.contains_key(*name));
    if let Some((mark, _)) = replaced
        && !args.overwrite
    {
        let value = &present[*mark];
        bail!("{name} has {mark}={value} already; --overwrite replaces it");
    }
    if new.is_empty() {
        return Ok(print_line(&format!("{name} unchanged"))?);
    }
    let fields: Map<String, Value> = new
        .into_iter()
        .map(|(name, value)| (name.clone(), json!(value)))
        .collect();
    let field = marks.field();
    let patch = json!({"metadata": {field: fields}});
    let written = client
        .patch(key, PatchKind::Merge, &patch, args.dry_run.on())
        .await?;
    context.warn_all(&name, &written.warnings);
    let (word, suffix) = (marks.participle(), args.dry_run.suffix());
    Ok(print_line(&format!("{name} {word}{suffix}"))?)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn objects_come_first_and_then_the_changes() {
        let split = |line: &str| {
            let words: Vec<String> = line.split(' ').map(str::to_owned).collect();
            let parts = super::split(&words).map(|(what, changes)| (what.join(" "), json!(changes)));
            parts.map_err(|error| error.to_string())
        };
        assert_eq!(
            split("pod x a=b c- d=e=f g="),
            Ok((
                "pod x".to_owned(),
                json!({"a": "b", "c": null, "d": "e=f", "g": ""})
            ))
        );
        for (line, expected) in [
            ("pod x", "NAME=VALUE"),
            ("a=b", "name the objects"),
            ("pod/x a=b pod/y", "pod/y"),
        ] {
            let told = split(line).unwrap_err();
            assert!(told.contains(expected), "{line}: {told}");
        }
    }
}
