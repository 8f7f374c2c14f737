//! Identifies programs by the tokens of ServiceAccounts that they show in the header `Authorization`, and browsers by those of their
//! sessions.

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use bosun_core::access::{API_AUDIENCES, SignedToken, TokenError};
use bosun_host::{Encryption, Peer};
use bosun_identity::TokenSigner;
use http::{HeaderMap, Request, header};

use super::rules::BlockReason;
use crate::api::protocol::Protocol;
use crate::caller::Caller;
use crate::replica::Replica;
use crate::ui::{PageSessions, TOKEN_PREFIX};

/// How the subprotocol of a WebSocket begins that carries a token. Source: Kubernetes.
const TOKEN_PROTOCOL_PREFIX: &str = "base64url.bearer.authorization.k8s.io.";

/// The program whose token a request has. `None` if it has no token that this cluster has signed.
pub(super) fn identify_program(
    signer: &TokenSigner,
    replica: Option<&Replica>,
    peer: &Peer,
    headers: &HeaderMap,
) -> Result<Option<Caller>, BlockReason> {
    let text = bearer_token(headers).unwrap_or_default();
    let Some(token) = signer.verify::<SignedToken>(text) else {
        return Ok(None);
    };
    check_secrecy(peer)?;
    let invalid = |reason| BlockReason::InvalidToken {
        subject: token.subject().to_owned(),
        reason,
    };
    // A server that belongs to no cluster yet knows no ServiceAccounts.
    let replica = replica.ok_or_else(|| invalid(TokenError::AccountGone))?;
    let checked = token.check(text, &replica.snapshot(), &API_AUDIENCES, replica.now());
    Ok(Some(Caller::ServiceAccount(checked.map_err(invalid)?)))
}

/// As whom a browser acts that has signed in by a link. `None` if the request has no token of a session.
pub(super) fn identify_browser<B>(
    sessions: &PageSessions,
    peer: &Peer,
    request: &Request<B>,
) -> Result<Option<Caller>, BlockReason> {
    let headers = request.headers();
    // The header `Authorization` decides alone, even if its credential is wrong.
    let token = if headers.contains_key(header::AUTHORIZATION) {
        bearer_token(headers).map(str::to_owned)
    } else {
        web_socket_token(headers)
    };
    let Some(token) = token.filter(|token| token.starts_with(TOKEN_PREFIX)) else {
        return Ok(None);
    };
    check_secrecy(peer)?;
    // With a call of gRPC, somebody who has got hold of the token could make another link, and stay for ever.
    if Protocol::of(request.uri().path()) == Protocol::Grpc {
        return Err(BlockReason::CallOfBrowser);
    }
    sessions.caller(&token).map(Some).ok_or(BlockReason::SessionEnded)
}

/// Refuses a secret that others could have read on its way.
pub(super) fn check_secrecy(peer: &Peer) -> Result<(), BlockReason> {
    if peer.encryption == Encryption::None && !peer.address.ip().to_canonical().is_loopback() {
        return Err(BlockReason::TokenInPlainText);
    }
    Ok(())
}

/// The token of a request, which may be any text.
pub(super) fn bearer_token(headers: &HeaderMap) -> Option<&str> {
    let credential = headers.get(header::AUTHORIZATION)?.to_str().ok()?;
    let (scheme, token) = credential.trim().split_once(' ')?;
    scheme.eq_ignore_ascii_case("bearer").then(|| token.trim_start())
}

/// The token among the subprotocols of a WebSocket, to which a page cannot add the header `Authorization`. Like that header, a browser
/// never adds a subprotocol by itself.
fn web_socket_token(headers: &HeaderMap) -> Option<String> {
    let lists = headers.get_all(header::SEC_WEBSOCKET_PROTOCOL).iter();
    let mut protocols = lists
        .filter_map(|list| list.to_str().ok())
        .flat_map(|list| list.split(','));
    let encoded = protocols.find_map(|protocol| protocol.trim().strip_prefix(TOKEN_PROTOCOL_PREFIX))?;
    String::from_utf8(URL_SAFE_NO_PAD.decode(encoded).ok()?).ok()
}

#[cfg(test)]
#[path = "bearer_token_tests.rs"]
mod tests;
