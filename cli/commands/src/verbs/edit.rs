//! Owns `bosun edit`: opens an object in an editor, and sends what was changed there.

use super::change::change;
use crate::command_context::CommandContext;
use crate::failure::{UsageError, render};
use crate::manifest::{self, ManifestObject, Namespace, Purpose, authored};
use crate::output::names::reference;
use crate::output::terminal::print_line;
use crate::output::yaml;
use crate::target::{self, Target};
use crate::three_way_merge;
use anyhow::{Context as _, Result, anyhow, bail};
use bosun_client::{Client, in_version};
use bosun_proto::{Key, Object};
use clap::Args as ClapArgs;
use serde_json::Value;
use std::path::{Path, PathBuf};
use tokio::process::Command;

/// The editor that every system has.
const DEFAULT_EDITOR: &str = "vi";

/// The arguments of `edit`.
#[derive(Debug, ClapArgs)]
#[command(
    after_help = "The editor is the one in KUBE_EDITOR, VISUAL or EDITOR, or else vi.\n\nExamples:\n  bosun edit cronjob/nightly\n  EDITOR=nano \
                  bosun edit node n-1"
)]
pub struct Args {
    /// KIND/NAME... or KIND NAME...
    #[arg(required = true, value_name = "WHAT")]
    words: Vec<String>,
}

/// Edits one object after the other.
pub async fn run(context: &CommandContext, args: Args) -> Result<()> {
    let client = context.client()?;
    for target in target::resolve(&client, &args.words).await? {
        let Target::Named(kind, name) = &target else {
            return Err(UsageError::new("name the object to edit, for example cronjob/nightly").into());
        };
        let key = kind.key(context.namespace(), name);
        Edit::begin(context, &client, key).await?.run().await?;
    }
    Ok(())
}

/// One object in the editor.
struct Edit<'a> {
    context: &'a CommandContext,
    client: &'a Client,
    key: Key,
    uid: String,
    /// What the user could see and change.
    original: Value,
    file: PathBuf,
}

impl<'a> Edit<'a> {
    async fn begin(context: &'a CommandContext, client: &'a Client, key: Key) -> Result<Self> {
        let object = client.get(&key).await?;
        let name = format!("bosun-edit-{}.yaml", context.host.entropy.uuid().simple());
        Ok(Self {
            context,
            client,
            key,
            uid: object.metadata().uid.clone(),
            original: authored(&object),
            file: context.environment.temporary.join(name),
        })
    }

    /// Opens the editor, and again after a mistake, until the change is stored or nothing is changed.
    async fn run(self) -> Result<()> {
        let name = reference(self.key.kind, &self.key.name);
        let intro = format!("Save to change {name}. Leave the file as it is to change nothing.");
        let mut text = with_comment(&yaml::write(&self.original), &intro);
        let mut has_failed = false;
        loop {
            self.write(&text)?;
            self.open_editor().await?;
            let edited = self.read()?;
            let is_empty = edited
                .lines()
                .all(|line| line.trim().is_empty() || line.starts_with('#'));
            if is_empty || edited == text {
                if has_failed && !is_empty {
                    bail!("{name} was not changed; your text is in {}", self.file.display());
                }
                self.remove_file();
                return Ok(print_line(&format!("{name} unchanged"))?);
            }
            let error = match self.send().await {
                Ok(word) => {
                    self.remove_file();
                    return Ok(print_line(&format!("{name} {word}"))?);
                }
                Err(error) => render(&error),
            };
            // Without a person there, the editor would make the same mistake for ever.
            if !self.context.terminal.out || self.is_outdated().await {
                bail!("{error}\nYour text is in {}", self.file.display());
            }
            has_failed = true;
            text = with_comment(&edited, &error);
        }
    }

    fn write(&self, text: &str) -> Result<()> {
        // It may be a Secret.
        let written = self.context.host.disk.write_secret(&self.file, text.as_bytes());
        written.with_context(|| format!("cannot write {}", self.file.display()))
    }

    fn read(&self) -> Result<String> {
        let content = self.context.host.disk.read(&self.file);
        let content = content.with_context(|| format!("cannot read {}", self.file.display()))?;
        Ok(String::from_utf8_lossy(&content).into_owned())
    }

    fn remove_file(&self) {
        if let Err(error) = self.context.host.disk.remove(&self.file) {
            tracing::warn!(file = %self.file.display(), %error, "cannot remove the file that was edited");
        }
    }

    async fn open_editor(&self) -> Result<()> {
        let editor = self.context.environment.editor.as_deref();
        let editor = editor.unwrap_or(DEFAULT_EDITOR);
        let ended = editor_command(editor, &self.file).status().await;
        let ended = ended.with_context(|| format!("cannot start the editor {editor:?}"))?;
        if !ended.success() {
            self.remove_file();
            bail!("the editor {editor:?} has failed ({ended}); nothing was changed");
        }
        Ok(())
    }

    /// Sends what was changed in the file. Returns the word for what that did.
    async fn send(&self) -> Result<&'static str> {
        let manifest = self.manifest()?;
        let patch_for = |current: &Object| {
            if current.metadata().uid != self.uid || authored(current) != self.original {
                bail!("somebody else has changed it meanwhile; edit it again");
            }
            let current = current.to_json();
            Ok(three_way_merge::patch(&self.original, &manifest.json, &current))
        };
        let written = change(self.client, &self.key, false, patch_for).await;
        let Some(written) = written.map_err(|error| manifest.explain(error))? else {
            return Ok("unchanged");
        };
        let name = reference(self.key.kind, &self.key.name);
        self.context.warn_all(&name, &written.warnings);
        Ok("edited")
    }

    fn manifest(&self) -> Result<ManifestObject> {
        let namespace = Namespace {
            name: &self.key.namespace,
            explicit: false,
        };
        let file = std::slice::from_ref(&self.file);
        let mut manifests = manifest::load(file, false, namespace, Purpose::Apply)?;
        if let Some(refused) = manifests.refused.first() {
            return Err(anyhow!("{refused}"));
        }
        match manifests.objects.pop() {
            Some(manifest)
                if manifests.objects.is_empty()
                    && in_version(&manifest.object.key(), manifest.object.api_version()) == self.key =>
            {
                Ok(manifest)
            }
            Some(_) | None => {
                bail!("kind, name and namespace cannot be changed; `bosun create` makes another object")
            }
        }
    }

    /// Whether the user's text was made from an older object than there is now.
    async fn is_outdated(&self) -> bool {
        let current = self.client.get(&self.key).await;
        current.is_ok_and(|current| authored(&current) != self.original)
    }
}

/// A text with a comment in front, in place of an earlier one.
fn with_comment(text: &str, comment: &str) -> String {
    let comment = comment.lines().map(|line| format!("# {line}\n"));
    let rest = text.lines().skip_while(|line| line.starts_with('#'));
    comment.chain(rest.map(|line| format!("{line}\n"))).collect()
}

/// The variable with the editor may hold options, too, so a shell reads it.
fn editor_command(editor: &str, file: &Path) -> Command {
    let mut command = Command::new("sh");
    command
        .arg("-c")
        .arg(format!("{editor} \"$1\""))
        .arg("sh")
        .arg(file);
    command
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_new_comment_takes_the_place_of_the_old_one() {
        let first = with_comment("a: 1\n# mine\n", "one\ntwo");
        assert_eq!(first, "# one\n# two\na: 1\n# mine\n");
        assert_eq!(with_comment(&first, "three"), "# three\na: 1\n# mine\n");
    }

    #[tokio::test]
    async fn an_editor_may_have_options() {
        let directory = tempfile::tempdir().unwrap();
        let file = directory.path().join("with space.yaml");
        let disk = bosun_host::Host::system().disk;
        disk.write_atomically(&file, b"a: 1\n").unwrap();
        let ended = editor_command("sed -i s/1/2/", &file).status().await.unwrap();
        assert!(ended.success());
        assert_eq!(disk.read(&file).unwrap(), b"a: 2\n");
    }
}
