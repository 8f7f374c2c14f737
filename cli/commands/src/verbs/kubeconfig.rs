//! Owns `bosun kubeconfig`: what kubectl and other clients of Kubernetes need to know to work with a cluster of Bosun.

use crate::command_context::{CommandContext, DEFAULT_SERVER};
use crate::output::terminal::print_line;
use crate::output::yaml;
use anyhow::Result;
use clap::Args as ClapArgs;
use serde_json::{Value, json};

/// The arguments of `kubeconfig`.
#[derive(Debug, ClapArgs)]
#[command(
    after_help = "For example: bosun kubeconfig > bosun.kubeconfig; export KUBECONFIG=$PWD/bosun.kubeconfig\n\n\
                  With --context, it is for a cluster that `bosun login` has joined, and has your private key: let nobody else read it."
)]
pub struct Args {}

/// Prints the file. With --context, it has the person's key, and otherwise never, because people write it to files.
pub async fn run(context: &CommandContext, _args: &Args) -> Result<()> {
    let file = match &context.login {
        Some(login) => context.contexts()?.kubeconfig(&login.name)?,
        None => kubeconfig(&context.addresses()?, context.namespace()),
    };
    print_line(yaml::write(&file).trim_end())?;
    // Contexts that cannot be read do not matter for this file.
    if context.login.is_none()
        && let Ok(Some(login)) = context.latest_login().await
    {
        context.terminal.note(&format!(
            "this file is for {DEFAULT_SERVER}, where no server of yours runs; `bosun kubeconfig --context {}` prints the login that other \
             commands use",
            login.name
        ));
    }
    Ok(())
}

/// Such a file knows one address for a cluster, so that each server has a context of its own; the first is the current one.
pub fn kubeconfig(addresses: &[String], namespace: &str) -> Value {
    let name = |index: usize| match index {
        0 => "bosun".to_owned(),
        _ => format!("bosun-{}", index + 1),
    };
    let clusters = addresses.iter().enumerate().map(
        |(index, address)| json!({"name": name(index), "cluster": {"server": format!("http://{address}")}}),
    );
    let contexts = (0..addresses.len()).map(|index| {
        let context = json!({"cluster": name(index), "user": "anyone", "namespace": namespace});
        json!({"name": name(index), "context": context})
    });
    json!({
        "apiVersion": "v1",
        "kind": "Config",
        "clusters": clusters.collect::<Value>(),
        "contexts": contexts.collect::<Value>(),
        "current-context": name(0),
        "users": [{"name": "anyone", "user": {}}],
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_server_has_a_context_and_the_first_is_current() {
        let file = kubeconfig(&["a:7600".to_owned(), "b:7600".to_owned()], "x");
        assert_eq!(file["current-context"], "bosun");
        assert_eq!(file["clusters"][1]["cluster"]["server"], "http://b:7600");
        assert_eq!(file["contexts"][1]["name"], "bosun-2");
        assert_eq!(file["contexts"][0]["context"]["namespace"], "x");
    }
}
