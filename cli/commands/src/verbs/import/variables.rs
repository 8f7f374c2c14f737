//! Keeps the values of variables from the role `view`. No name tells whether a value is a password, so nearly all go into a Secret.

use crate::verbs::command_pod::literal;
use serde_json::{Value, json};
use std::collections::BTreeMap;

/// The variables that stay in the pod.
const PLAIN: [&str; 9] = [
    "PATH",
    "TZ",
    "LANG",
    "LC_ALL",
    "HOME",
    "SHELL",
    "USER",
    "LOGNAME",
    bosun_proto::pod_runtime::BACKGROUND_SECONDS,
];
/// A shorter value is in too many commands by chance.
const HIDDEN_BYTES_MIN: usize = 5;
/// An option with one of these in its name takes a credential.
const CREDENTIAL_PARTS: [&str; 5] = ["pass", "secret", "token", "key", "auth"];

/// The variables of one container.
#[derive(Default)]
pub(super) struct Variables {
    /// The entries of `env`.
    pub(super) plain: Vec<Value>,
    /// The content of the Secret.
    pub(super) secret: BTreeMap<String, String>,
}

impl Variables {
    /// Adds a variable. False if no Secret can have its name.
    pub(super) fn add(&mut self, name: &str, value: &str) -> bool {
        let is_valid = name.chars().all(is_key_character);
        if is_plain(name) || !is_valid {
            self.add_plain(name, value);
        } else {
            self.secret.insert(name.to_owned(), value.to_owned());
        }
        is_valid
    }

    pub(super) fn add_plain(&mut self, name: &str, value: &str) {
        self.plain.push(json!({"name": name, "value": literal(value)}));
    }

    /// The words of a command, as a container has them. A word that may hold a password becomes a reference to the Secret.
    pub(super) fn hide(&mut self, words: &[String], values: &[String]) -> Vec<String> {
        let mut previous = "";
        let hidden = words.iter().map(|word| {
            let is_hidden = reveals(word, values) || takes_credential(previous, word);
            previous = word;
            if is_hidden {
                format!("$({})", self.name_for(word))
            } else {
                literal(word)
            }
        });
        hidden.collect()
    }

    /// The name of a variable of the Secret that has this value.
    pub(super) fn name_for(&mut self, value: &str) -> String {
        let known = self.secret.iter().find(|(_, known)| *known == value);
        let name = known.map_or_else(
            || format!("BOSUN_WORD_{}", super::compose::digest(&json!(value))),
            |(name, _)| name.clone(),
        );
        self.secret.insert(name.clone(), value.to_owned());
        name
    }
}

pub(super) fn is_plain(name: &str) -> bool {
    PLAIN.contains(&name)
}

/// Whether a key of a Secret may have this character.
pub(super) fn is_key_character(character: char) -> bool {
    character.is_ascii_alphanumeric() || "-._".contains(character)
}

/// Whether a word or a script has one of these values, or looks as if it had a password of its own.
pub(super) fn reveals(text: &str, values: &[String]) -> bool {
    let words: Vec<&str> = text.split([' ', '=', '\n']).collect();
    // As in postgres://user:password@db.
    let has_login = |word: &&str| {
        word.split_once("://")
            .and_then(|(_, rest)| rest.split_once('@'))
            .is_some_and(|(login, _)| !login.contains('$'))
    };
    values
        .iter()
        .any(|value| value.len() >= HIDDEN_BYTES_MIN && text.contains(value.as_str()))
        || words.windows(2).any(|pair| takes_credential(pair[0], pair[1]))
        || words.iter().any(has_login)
}

/// As in `--requirepass word` and `PGPASSWORD=word`.
fn takes_credential(name: &str, value: &str) -> bool {
    let is_name = name.starts_with("--")
        || name
            .chars()
            .all(|character| character.is_ascii_uppercase() || character == '_');
    // These begin another option, a file or a variable.
    let is_literal = !value.trim_start_matches(['"', '\'']).starts_with(['-', '/', '$']);
    is_name
        && is_literal
        && CREDENTIAL_PARTS
            .iter()
            .any(|part| name.to_ascii_lowercase().contains(part))
}
