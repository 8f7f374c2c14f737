//! Addresses in Secrets, to which servers post messages and pings.

use bosun_core::state::Snapshot;
use bosun_proto::core_v1::Secret;

/// The key of the address.
const URL_KEY: &str = "url";
/// The key of the header Authorization.
const AUTHORIZATION_KEY: &str = "authorization";

/// Where to post something, with the credential that the receiver wants.
#[derive(Clone)]
pub(super) struct Address {
    pub(super) url: String,
    pub(super) authorization: Option<String>,
}

/// The address in a Secret.
///
/// # Errors
/// Why there is none. The message repeats nothing of the Secret.
pub(super) fn of_secret(snapshot: &Snapshot, namespace: &str, name: &str) -> Result<Address, String> {
    let Some(secret) = snapshot.find::<Secret>(namespace, name) else {
        return Err(format!("there is no Secret {name} in the namespace {namespace}"));
    };
    let text = |key: &str| {
        let bytes = secret.data.get(key)?;
        // Files, from which Secrets are often made, end with a new line.
        Some(std::str::from_utf8(bytes).unwrap_or_default().trim().to_owned())
    };
    let Some(url) = text(URL_KEY) else {
        return Err(format!("the Secret {name} has no key {URL_KEY} with the address"));
    };
    if !is_web_address(&url) {
        return Err(format!(
            "the value of {URL_KEY} in the Secret {name} does not begin with https:// or http://"
        ));
    }
    Ok(Address {
        url,
        authorization: text(AUTHORIZATION_KEY),
    })
}

/// Whether a text looks like an address to which a server can post something.
fn is_web_address(text: &str) -> bool {
    let rest = text
        .strip_prefix("https://")
        .or_else(|| text.strip_prefix("http://"));
    rest.is_some_and(|rest| !rest.is_empty())
}
