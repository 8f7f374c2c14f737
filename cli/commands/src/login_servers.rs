//! Keeps the addresses of the servers in a login up to date, so that the login outlives the machines that it began with.

use crate::command_context::CommandContext;
use crate::options::ClusterUse;
use anyhow::Result;
use bosun_client::endpoint::is_loopback;
use bosun_client::logins::Login;
use bosun_client::{Client, RetryTimeout};
use std::pin::pin;
use std::time::Duration;
use tokio::time::timeout;

/// The most addresses that a login keeps.
const ADDRESSES_MAX: usize = 16;
/// How much longer than its command the question may take.
const LATENESS_MAX: Duration = Duration::from_millis(300);
const ANSWER_MAX: RetryTimeout = RetryTimeout(Duration::from_secs(5));

/// Runs a command, and meanwhile asks for the servers if the command uses a login.
pub async fn learning_servers<T>(
    context: &CommandContext,
    cluster_use: ClusterUse,
    command: impl Future<Output = T>,
) -> T {
    let uses_cluster = !matches!(cluster_use, ClusterUse::Unused | ClusterUse::Context);
    let Some(login) = context
        .login
        .as_ref()
        .filter(|login| uses_cluster && login.key.is_some())
    else {
        return command.await;
    };
    let mut command = pin!(command);
    // The command does not depend on it, and the file may be read-only.
    let mut learning = pin!(async { learn(context, login).await.ok() });
    tokio::select! {
        result = &mut command => {
            timeout(LATENESS_MAX, learning).await.ok();
            result
        }
        _ = &mut learning => command.await,
    }
}

async fn learn(context: &CommandContext, login: &Login) -> Result<()> {
    let client = Client::new(&login.host, &login.addresses)?.with_retry_timeout(ANSWER_MAX);
    let addresses = merged(&login.addresses, &client.describe_connection().await?.servers);
    if addresses != login.addresses {
        let mut contexts = context.contexts()?;
        contexts.set_addresses(&login.name, &addresses);
        contexts.write(&*context.host.disk)?;
    }
    Ok(())
}

/// The known addresses stay first, because behind a port mapping the advertised ones lead nowhere.
fn merged(known: &[String], advertised: &[String]) -> Vec<String> {
    let is_local = known
        .iter()
        .any(|address| advertised.contains(address) && is_loopback(address));
    // Such a login goes through a tunnel or Compose's gateway, and its invitations should name only that.
    if !is_local && known.iter().all(|address| is_loopback(address)) {
        return known.to_vec();
    }
    let is_new = |address: &&String| !known.contains(address) && (is_local || !is_loopback(address));
    let mut addresses: Vec<String> = known
        .iter()
        .chain(advertised.iter().filter(is_new))
        .cloned()
        .collect();
    while addresses.len() > ADDRESSES_MAX
        && let Some(oldest) = addresses
            .iter()
            .skip(1)
            .position(|address| !advertised.contains(address))
    {
        addresses.remove(oldest + 1);
    }
    addresses
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_login_adds_the_servers_that_it_can_reach_and_keeps_its_first_address() {
        let list = |text: &str| -> Vec<String> { text.split(' ').map(str::to_owned).collect() };
        let many = "b:1 c:1 d:1 e:1 f:1 g:1 h:1 i:1 j:1 k:1 l:1 m:1 n:1 o:1";
        for (known, advertised, expected) in [
            ("a:1", "a:1 b:1", "a:1 b:1"),
            ("balancer:1 b:1", "b:1 c:1", "balancer:1 b:1 c:1"),
            ("a:1", "127.0.0.1:1", "a:1"),
            ("127.0.0.1:9", "127.0.0.1:1 server-1:1", "127.0.0.1:9"),
            (
                "127.0.0.1:1",
                "127.0.0.1:1 127.0.0.1:2",
                "127.0.0.1:1 127.0.0.1:2",
            ),
            (
                &format!("a:1 old:1 {many}"),
                "b:1 z:1",
                &format!("a:1 {many} z:1"),
            ),
        ] {
            assert_eq!(merged(&list(known), &list(advertised)), list(expected));
        }
    }
}
