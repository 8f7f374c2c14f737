//! Owns `bosun invite program`: a ServiceAccount with a role, and one file with all that a program needs to connect as it.

use crate::command_context::CommandContext;
use crate::failure::UsageError;
use crate::output::terminal::print_line;
use crate::person_roles;
use anyhow::Result;
use bosun_client::endpoint::parse_addresses;
use bosun_identity::COMMON_SERVER_NAME;
use bosun_proto::core_v1::ServiceAccount;
use bosun_proto::{Object, Resource as _};
use serde_json::json;
use std::time::Duration;

/// The shortest time for which servers make a token.
const VALID_FOR_MIN: Duration = Duration::from_mins(10);

/// What the command line says.
pub(super) struct Program<'a> {
    pub(super) name: &'a str,
    pub(super) role: &'a str,
    pub(super) address: Option<&'a str>,
    pub(super) valid_for: Duration,
}

/// Prints the credentials. Returns what the program may do, and until when, for people.
pub(super) async fn invite(context: &CommandContext, program: Program<'_>) -> Result<String> {
    let Program {
        name,
        role,
        address,
        valid_for,
    } = program;
    if valid_for < VALID_FOR_MIN {
        return Err(UsageError::new("--valid-for: a token is valid for 10m at least").into());
    }
    let (client, namespace) = (context.client()?, context.namespace());
    let connection = client.describe_connection().await?;
    let servers = match address {
        Some(text) => parse_addresses(text)?,
        None => context.addresses_for_clients(connection.servers)?,
    };
    let role = person_roles::checked(context, &client, name, role, namespace).await?;
    let mut account = ServiceAccount::default();
    let metadata = account.metadata_mut();
    (metadata.name, metadata.namespace) = (name.to_owned(), namespace.to_owned());
    match client.create(&Object::from(account), false).await {
        Err(error) if !error.is_already_exists() => return Err(error.into()),
        Ok(_) | Err(_) => {}
    }
    let account = client.get_as::<ServiceAccount>(namespace, name).await?;
    let allowed = person_roles::give_to_program(&client, &account, &role).await?;
    let expires = context
        .now()
        .whole_seconds()
        .plus_seconds(i64::try_from(valid_for.as_secs())?)
        .to_string();
    print_line(&serde_json::to_string_pretty(&json!({
        "servers": servers,
        "serverName": COMMON_SERVER_NAME,
        "ca": connection.authority_certificate,
        "token": client.create_token(namespace, name, valid_for).await?,
        "namespace": namespace,
        "expires": expires,
    }))?)?;
    Ok(format!(
        "Keep this secret. Until {expires}, {name} may {allowed}. `bosun delete serviceaccount {name} -n {namespace}` ends that sooner."
    ))
}
