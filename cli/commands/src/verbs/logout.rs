//! Owns `bosun logout`: leaves a cluster that `bosun login` has joined.

use crate::command_context::CommandContext;
use crate::contexts::{self, Contexts};
use crate::output::terminal::print_line;
use anyhow::{Context as _, Result, bail};
use bosun_host::DataDirectory;
use bosun_proto::meta_v1::DeleteOptions;
use bosun_proto::{Key, Kind};
use clap::Args as ClapArgs;

/// The arguments of `logout`.
#[derive(Debug, ClapArgs)]
pub struct Args {
    /// The context to remove [default: the context of the latest login]
    #[arg(value_name = "NAME")]
    name: Option<String>,
}

/// Ends the access by the key of a context, and removes both.
pub async fn run(context: &CommandContext, args: Args) -> Result<()> {
    let name = log_out(context, args, |warning| context.terminal.warning(warning)).await?;
    print_line(&format!("Removed context {name}."))?;
    if let Some(next) = context.contexts()?.current() {
        print_line(&format!(
            "If no server runs on this machine, commands use the context {next} now."
        ))?;
    }
    Ok(())
}

/// Returns the name of the removed context. Calls `warn` if the cluster may still know its key.
async fn log_out(context: &CommandContext, args: Args, warn: impl FnOnce(&str)) -> Result<String> {
    let contexts = context.contexts()?;
    let named = args.name.as_deref().or(context.global.context.as_deref());
    let name = named.or(contexts.current());
    let name = name.context("you are not logged in anywhere")?.to_owned();
    if !contexts.names().contains(&name.as_str()) {
        return Err(contexts.unknown(&name));
    }
    if !contexts.is_login(&name) {
        bail!(
            "context {name:?} is not from `bosun login`, so it stays; `kubectl --kubeconfig {} config delete-context {name}` removes it",
            contexts.path().display()
        );
    }
    let others = contexts.with_same_key(&name).join(", ");
    if others.is_empty() {
        end_access(context, &contexts, &name, warn).await;
    } else {
        context.terminal.note(&format!(
            "You keep your access to the cluster, because other contexts have the same key: {others}"
        ));
    }
    // A login may have written its context while this waited for the cluster, and must not lose it: its invitation is used up. Some
    // network file systems have no locks.
    let disk = &*context.host.disk;
    let _lock = DataDirectory::claim(disk, contexts::folder(&context.environment)?)
        .await
        .ok();
    let mut contexts = context.contexts()?;
    contexts.remove(&name);
    contexts.write(disk)?;
    Ok(name)
}

/// Lets the cluster forget the key of a context. If that fails, says who can do it.
async fn end_access(context: &CommandContext, contexts: &Contexts, name: &str, warn: impl FnOnce(&str)) {
    let login = match contexts.login(&context.host, name) {
        Ok(login) => login,
        Err(error) => {
            warn(&format!("the cluster may still know the key: {error}"));
            return;
        }
    };
    let Some(key) = login.key else { return };
    let context = CommandContext {
        login: Some(login),
        ..context.clone()
    };
    if let Err(error) = delete_credential(&context, &key.to_string()).await {
        warn(&format!(
            "the cluster still knows the key, which is gone from this machine now: {error}\nSomebody else can end its access: \
             `bosun delete credential {key}`."
        ));
    }
}

async fn delete_credential(context: &CommandContext, name: &str) -> Result<()> {
    let credential = Key::new(Kind::Credential, "", name);
    let deleted = context
        .client()?
        .delete(&credential, DeleteOptions::default())
        .await;
    match deleted {
        Ok(_) => Ok(()),
        // Somebody has deleted it before, or the first answer was lost.
        Err(error) if error.is_not_found() || error.reason() == Some("Unauthorized") => Ok(()),
        Err(error) => Err(error.into()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::command_context::testing;
    use crate::contexts::NewContext;
    use bosun_identity::{ClientKey, Keyring};
    use std::slice;
    use std::time::Duration;
    use tokio::time::sleep;

    #[tokio::test(start_paused = true)]
    async fn a_login_at_the_same_time_is_kept() {
        let directory = tempfile::tempdir().unwrap();
        let context = testing::context(directory.path());
        // No server listens there any more, so the logout tries for a while.
        let loopback = "127.0.0.1:0".parse().unwrap();
        let listener = context.host.network.listen(loopback).await.unwrap();
        let address = listener.address().to_string();
        drop(listener);
        let (authority, key) = (
            Keyring::generate().unwrap().authority,
            ClientKey::generate().unwrap(),
        );
        let log_in = |name: &str| {
            let mut contexts = context.contexts().unwrap();
            contexts.put(&NewContext {
                name,
                addresses: slice::from_ref(&address),
                authority: &authority.certificate_pem(),
                authority_digest: authority.digest(),
                key: &key,
                invitation: name,
            });
            contexts.write(&*context.host.disk).unwrap();
        };
        log_in("old");
        let other = async {
            sleep(Duration::from_millis(100)).await;
            log_in("new");
        };
        let args = Args {
            name: Some("old".to_owned()),
        };
        let mut warning = String::new();
        let logout = log_out(&context, args, |text| warning.push_str(text));
        let (logged_out, ()) = tokio::join!(logout, other);
        logged_out.unwrap();
        assert!(warning.contains("bosun delete credential"), "{warning}");
        assert_eq!(context.contexts().unwrap().names(), ["new"]);
    }
}
