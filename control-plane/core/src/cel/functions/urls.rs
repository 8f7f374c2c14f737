//! URLs and absolute paths, as Go reads them. The crate url follows browsers, which normalize hosts, ports and paths.

use std::collections::BTreeMap;

use percent_encoding::{percent_decode_str, percent_encode_byte};

use super::malformed;
use crate::cel::budget::{Budget, Error, STEP};
use crate::cel::lexer::{take_any, take_while};
use crate::cel::value::Value::{self, Bool, Text, Url};
use crate::cel::value::{Key, Map};

pub(super) const SIGNATURES: &[&str] = &[
    "url string -> URL",
    "isURL string -> bool",
    ".getScheme|.getHost|.getHostname|.getPort|.getEscapedPath URL -> string",
    ".getQuery URL -> map(list(string))",
];

#[derive(Default)]
struct Parts<'a> {
    scheme: &'a str,
    host: &'a str,
    hostname: &'a str,
    port: &'a str,
    path: &'a str,
    query: &'a str,
}

pub(super) fn call(name: &str, arguments: &[Value], budget: &mut Budget) -> Result<Value, Error> {
    budget.read(arguments)?;
    let [Text(text) | Url(text)] = arguments else {
        return Err(Error::NoOverload);
    };
    Ok(match (name, parse(text)) {
        ("isURL", parts) => Bool(parts.is_some()),
        (_, None) => return Err(malformed(text, "URL")),
        (".getScheme", Some(parts)) => Value::text(&parts.scheme.to_ascii_lowercase()),
        (".getHost", Some(parts)) => Value::text(parts.host),
        (".getHostname", Some(parts)) => Value::text(parts.hostname),
        (".getPort", Some(parts)) => Value::text(parts.port),
        (".getEscapedPath", Some(parts)) => Value::text(&escaped(parts.path)),
        (".getQuery", Some(parts)) => query(parts.query, budget)?,
        (_, Some(_)) => Url(text.clone()),
    })
}

fn parse(text: &str) -> Option<Parts<'_>> {
    let mut parts = Parts::default();
    let mut rest = text.split('#').next()?;
    (rest, parts.query) = rest.split_once('?').unwrap_or((rest, ""));
    let mut escapes = rest.split('%').skip(1);
    if text.contains(|letter: char| letter.is_ascii_control())
        || !escapes.all(|tail| tail.bytes().take(2).filter(u8::is_ascii_hexdigit).count() == 2)
    {
        return None;
    }
    if !rest.starts_with('/') {
        (parts.scheme, rest) = rest.split_once(':')?;
        if !parts.scheme.starts_with(char::is_alphabetic)
            || !parts.scheme.chars().all(|letter| is_among(letter, "+-."))
        {
            return None;
        }
    }
    if take_any(&mut rest, &["//"]).is_some() {
        let authority = take_while(&mut rest, |letter| letter != '/');
        parts.host = authority.rsplit('@').next()?;
        let with_port = parts.host.rsplit_once(':').filter(|_| !parts.host.ends_with(']'));
        (parts.hostname, parts.port) = with_port.unwrap_or((parts.host, ""));
        if let Some(inner) = parts.hostname.strip_prefix('[') {
            parts.hostname = inner.strip_suffix(']')?;
        }
        if authority.contains([' ', '\\', '^', '`', '{', '|', '}'])
            || !parts.port.bytes().all(|byte| byte.is_ascii_digit())
        {
            return None;
        }
    }
    if rest.starts_with('/') {
        parts.path = rest;
    }
    Some(parts)
}

fn is_among(letter: char, punctuation: &str) -> bool {
    letter.is_ascii_alphanumeric() || punctuation.contains(letter)
}

/// A path stays as it is written if nothing in it needs an escape.
fn escaped(path: &str) -> String {
    if path
        .chars()
        .all(|letter| is_among(letter, "-_.~$&+,/:;=@!'()*[]%"))
    {
        return path.to_owned();
    }
    let mut out = String::new();
    for byte in percent_decode_str(path) {
        if is_among(byte.into(), "-_.~$&+,/:;=@") {
            out.push(byte.into());
        } else {
            out += percent_encode_byte(byte);
        }
    }
    out
}

fn query(query: &str, budget: &mut Budget) -> Result<Value, Error> {
    let decoded = |text: &str| {
        percent_decode_str(&text.replace('+', " "))
            .decode_utf8_lossy()
            .into_owned()
    };
    let mut lists: BTreeMap<Key, Vec<Value>> = BTreeMap::new();
    for pair in query
        .split('&')
        .filter(|pair| !pair.is_empty() && !pair.contains(';'))
    {
        budget.charge(8 * STEP)?;
        let (key, value) = pair.split_once('=').unwrap_or((pair, ""));
        lists
            .entry(Key::text(&decoded(key)))
            .or_default()
            .push(Value::text(&decoded(value)));
    }
    let entries = lists.into_iter().map(|(key, values)| (key, Value::list(values)));
    Ok(Value::Map(Map::new(entries.collect())))
}
