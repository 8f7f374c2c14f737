//! Reads the header WWW-Authenticate, and builds the request for a token.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use reqwest::header::{AUTHORIZATION, CONTENT_TYPE, HeaderValue};
use reqwest::{Method, Request};
use serde::Deserialize;
use url::{Url, form_urlencoded};

use crate::interface::Credential;

/// The user name with which credential helpers say that the password is a refresh token of OAuth 2.
pub(super) const IDENTITY_TOKEN_USER: &str = "<token>";

/// How a registry wants clients to log in.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Challenge {
    Basic,
    Bearer(TokenService),
}

/// Where to get a token.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct TokenService {
    pub(super) realm: String,
    service: String,
    scope: String,
}

impl Challenge {
    /// Prefers Bearer if the header offers several schemes.
    pub(super) fn parse(header: &str) -> Option<Self> {
        let (mut scheme, mut offers_basic, mut bearer) = (String::new(), false, TokenService::default());
        for item in unquoted_items(header) {
            // `SCHEME`, `SCHEME KEY=VALUE` or `KEY=VALUE`.
            let (before, value) = item
                .split_once('=')
                .map_or((item.as_str(), None), |(before, value)| (before, Some(value)));
            let mut words = before.split_whitespace().map(str::to_ascii_lowercase);
            let key = value.and_then(|_| words.next_back()).unwrap_or_default();
            scheme = words.next().unwrap_or(scheme);
            offers_basic |= scheme == "basic";
            let value = value.unwrap_or_default().trim().to_owned();
            match (scheme.as_str(), key.as_str()) {
                ("bearer", "realm") => bearer.realm = value,
                ("bearer", "service") => bearer.service = value,
                ("bearer", "scope") => bearer.scope = value,
                _ => {}
            }
        }
        if bearer.realm.is_empty() {
            offers_basic.then_some(Self::Basic)
        } else {
            Some(Self::Bearer(bearer))
        }
    }
}

/// Splits at commas outside quotes, and removes the quotes.
fn unquoted_items(header: &str) -> Vec<String> {
    let (mut items, mut item, mut is_quoted) = (Vec::new(), String::new(), false);
    let mut characters = header.chars();
    while let Some(character) = characters.next() {
        match character {
            '"' => is_quoted = !is_quoted,
            '\\' if is_quoted => item.extend(characters.next()),
            ',' if !is_quoted => items.push(std::mem::take(&mut item)),
            other => item.push(other),
        }
    }
    items.push(item);
    items
}

impl TokenService {
    /// The request for a token to pull from this repository.
    pub(super) fn request(&self, mut realm: Url, repository: &str, login: Option<&Credential>) -> Request {
        let own_scope = format!("repository:{repository}:pull");
        let scope = if self.scope.is_empty() {
            &own_scope
        } else {
            &self.scope
        };
        let service = (!self.service.is_empty()).then_some(("service", &self.service));
        if let Some(login) = login.filter(|login| login.username == IDENTITY_TOKEN_USER) {
            let form = form_urlencoded::Serializer::new(String::new())
                .extend_pairs(service)
                .extend_pairs([("grant_type", "refresh_token"), ("client_id", "bosun")])
                .extend_pairs([("scope", scope), ("refresh_token", &login.password)])
                .finish();
            let mut request = Request::new(Method::POST, realm);
            request.headers_mut().insert(
                CONTENT_TYPE,
                HeaderValue::from_static("application/x-www-form-urlencoded"),
            );
            *request.body_mut() = Some(form.into());
            return request;
        }
        realm
            .query_pairs_mut()
            .extend_pairs(service)
            .extend_pairs(scope.split(' ').map(|scope| ("scope", scope)));
        let mut request = Request::new(Method::GET, realm);
        request
            .headers_mut()
            .extend(login.map(|login| (AUTHORIZATION, basic(login))));
        request
    }
}

/// The header Authorization for a login.
pub(super) fn basic(login: &Credential) -> HeaderValue {
    let encoded = STANDARD.encode(format!("{}:{}", login.username, login.password));
    sensitive(&format!("Basic {encoded}")).expect("base64 is valid in headers")
}

/// The header Authorization for the answer of a token service.
pub(super) fn bearer(answer: &[u8]) -> Option<HeaderValue> {
    #[derive(Deserialize)]
    struct Answer {
        token: Option<String>,
        access_token: Option<String>,
    }
    let answer: Answer = serde_json::from_slice(answer).ok()?;
    let token = answer
        .token
        .filter(|token| !token.is_empty())
        .or(answer.access_token)?;
    sensitive(&format!("Bearer {token}"))
}

fn sensitive(text: &str) -> Option<HeaderValue> {
    let mut value = HeaderValue::from_str(text).ok()?;
    value.set_sensitive(true);
    Some(value)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_challenge_leads_to_the_request_for_a_token() {
        for (header, expected) in [
            (
                r#"Bearer realm="https://t/a?b=c",service="s",scope="x,y z""#,
                "https://t/a?b=c&service=s&scope=x%2Cy&scope=z",
            ),
            (
                "bearer Realm = https://t",
                "https://t/?scope=repository%3Aapp%3Apull",
            ),
            (
                r#"Bearer scope=x, realm="https://t", Basic realm="a \", b""#,
                "https://t/?scope=x",
            ),
            ("Negotiate, BASIC", "basic"),
            ("Bearer", ""),
        ] {
            let found = match Challenge::parse(header) {
                Some(Challenge::Bearer(service)) => service
                    .request(service.realm.parse().unwrap(), "app", None)
                    .url()
                    .to_string(),
                Some(Challenge::Basic) => "basic".to_owned(),
                None => String::new(),
            };
            assert_eq!(found, expected);
        }
    }
}
