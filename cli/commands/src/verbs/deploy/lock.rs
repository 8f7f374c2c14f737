//! Keeps two deploys of a project apart, by a Lease. No clocks are compared: a Lease is free once it has not changed for a while.

use crate::command_context::CommandContext;
use crate::failure::ExitWith;
use crate::host_names::hostname;
use crate::signals::Stop;
use anyhow::{Context as _, Result};
use bosun_client::Client;
use bosun_proto::Object;
use bosun_proto::meta_v1::{DeleteOptions, Preconditions};
use futures::future::LocalBoxFuture;
use serde_json::json;
use std::convert::Infallible;
use std::time::Duration;
use tokio::time::{Instant, sleep};

const RENEWAL_INTERVAL: Duration = Duration::from_secs(2);
/// How long a deploy that was killed holds up the next one.
const EXPIRY: Duration = Duration::from_secs(15);
const POLL_INTERVAL: Duration = Duration::from_millis(250);
/// The exit code after Ctrl-C, as in a shell.
const INTERRUPTED: u8 = 130;

/// Does the work while no other deploy of the project does any.
pub(super) async fn hold(
    context: &CommandContext,
    client: &Client,
    project: &str,
    work: LocalBoxFuture<'_, Result<()>>,
) -> Result<()> {
    let metadata = json!({"name": format!("deploy-{project}"), "namespace": context.namespace()});
    let lease = |version: &str| {
        let spec = json!({"holderIdentity": hostname(), "leaseDurationSeconds": EXPIRY.as_secs(), "renewTime": context.now()});
        let (mut lease, _) = Object::from_json(
            json!({"apiVersion": "coordination.k8s.io/v1", "kind": "Lease", "metadata": metadata, "spec": spec}),
        )?;
        version.clone_into(&mut lease.metadata_mut().resource_version);
        anyhow::Ok(lease)
    };
    let mut held = acquire(context, client, &lease).await?;
    let stop = Stop::listen();
    let renewing = async {
        loop {
            sleep(RENEWAL_INTERVAL).await;
            let renewed = client
                .update(&lease(&held.metadata().resource_version)?, false)
                .await;
            held = renewed
                .context("this deploy has lost its lock, perhaps to another one; deploy again")?
                .object;
        }
    };
    let result = tokio::select! {
        biased;
        lost = renewing => return Result::<Infallible>::map(lost, drop),
        () = stop.requested() => Err(ExitWith(INTERRUPTED).into()),
        result = work => result,
    };
    let preconditions = Preconditions {
        uid: Some(held.metadata().uid.clone()),
        ..Preconditions::default()
    };
    let options = DeleteOptions {
        preconditions: Some(preconditions),
        ..DeleteOptions::default()
    };
    if let Err(error) = client.delete(&held.key(), options).await {
        tracing::debug!(%error, "the lock is left to expire");
    }
    result
}

/// Each holder creates its own Lease, so it can delete no other one.
async fn acquire(
    context: &CommandContext,
    client: &Client,
    lease: &impl Fn(&str) -> Result<Object>,
) -> Result<Object> {
    let mut seen: Option<(String, Instant)> = None;
    loop {
        let own = lease("")?;
        match client.create(&own, false).await {
            Err(error) if error.is_already_exists() => {}
            created => return Ok(created.context("cannot lock the project")?.object),
        }
        let other = match client.get(&own.key()).await {
            Err(error) if error.is_not_found() => continue,
            found => found?,
        };
        let version = &other.metadata().resource_version;
        if seen.is_none() {
            context.terminal.note(&format!(
                "waiting for another deploy, from {}",
                other.to_json()["spec"]["holderIdentity"]
            ));
        }
        seen.take_if(|(seen, _)| seen != version);
        if seen
            .get_or_insert_with(|| (version.clone(), Instant::now()))
            .1
            .elapsed()
            > EXPIRY
        {
            let preconditions = Preconditions {
                resource_version: Some(version.clone()),
                ..Preconditions::default()
            };
            match client
                .delete(
                    &own.key(),
                    DeleteOptions {
                        preconditions: Some(preconditions),
                        ..DeleteOptions::default()
                    },
                )
                .await
            {
                Err(error) if !error.is_conflict() && !error.is_not_found() => return Err(error.into()),
                Ok(_) | Err(_) => {}
            }
        }
        sleep(POLL_INTERVAL).await;
    }
}
