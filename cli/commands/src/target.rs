//! Parses how people name objects: `pods`, `pod/x`, `jobs,pods`, `all`, `job x y`.

use crate::any_kind::AnyKind;
use crate::failure::UsageError;
use bosun_client::{ApiError, Client};
use bosun_core::kinds::custom_resource_definition::Definition;
use bosun_proto::Kind;
use bosun_proto::absent_kinds::AbsentKind;
use std::sync::Arc;

/// The objects that a command acts on.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Target<K = Kind> {
    /// All objects of a kind that the other options select.
    All(K),
    /// One object.
    Named(K, String),
}

/// Finds the kinds that a word stands for.
type Lookup<'a, K> = &'a dyn Fn(&str) -> Result<Vec<K>, UsageError>;

impl<K> Target<K> {
    /// The kind asked for.
    pub(crate) fn kind(&self) -> &K {
        match self {
            Self::All(kind) | Self::Named(kind, _) => kind,
        }
    }
}

/// The kinds of a word such as `pods,jobs`. `lookup` finds those of each part.
fn kinds<K>(word: &str, lookup: Lookup<'_, K>) -> Result<Vec<K>, UsageError> {
    let mut kinds = Vec::new();
    for part in word.split(',').filter(|part| !part.is_empty()) {
        kinds.extend(lookup(part)?);
    }
    if kinds.is_empty() {
        Err(UsageError::new("the kind is missing; name one, for example pods"))
    } else {
        Ok(kinds)
    }
}

/// The one kind a word stands for.
pub(crate) fn kind(word: &str) -> Result<Kind, UsageError> {
    Kind::parse_word(word).ok_or_else(|| {
        let known: Vec<&str> = Kind::ALL.iter().map(|kind| kind.info().plural).collect();
        let words = Kind::ALL.iter().flat_map(|kind| {
            let info = kind.info();
            info.short_names.iter().copied().chain([info.plural])
        });
        let hint = match AbsentKind::parse_word(word) {
            Some(absent) => format!(": {}.", absent.instead),
            None => crate::spelling::nearest(&word.to_lowercase(), words)
                .map_or_else(|| ".".to_owned(), |hint| format!(". Did you mean {hint:?}?")),
        };
        UsageError::new(format!(
            "there is no kind {word:?}{hint} The kinds are: {}",
            known.join(", ")
        ))
    })
}

/// Reads the words of a verb: `KIND/NAME ...`, `KIND NAME ...` or `KIND[,KIND]`.
pub(crate) fn parse(words: &[String]) -> Result<Vec<Target>, UsageError> {
    parse_with(words, &built_in)
}

/// Like [`parse`], with the custom kinds of the cluster. Asks for them only if a word is a category, or no kind of Kubernetes.
pub(crate) async fn resolve(client: &Client, words: &[String]) -> anyhow::Result<Vec<Target<AnyKind>>> {
    let is_known = |word: &str| Kind::parse_word(word).is_some() || AbsentKind::parse_word(word).is_some();
    let known = parse_with(words, &|word: &str| Ok(vec![is_known(word)]))?;
    let mut definitions = Vec::new();
    if !known.iter().all(|target| *target.kind()) {
        let found = match (
            client.custom_kinds("").await,
            parse_with(words, &|word: &str| any(word, &[])),
        ) {
            (Err(error @ ApiError::Unreachable { .. }), Err(unknown)) => {
                return Err(UsageError::new(format!(
                    "{unknown}\nThe cluster may have more kinds, but did not answer: {error}"
                ))
                .into());
            }
            (found, _) => found?,
        };
        definitions.extend(
            found
                .into_iter()
                .map(|found| Arc::new(Definition::new(Arc::new(found)))),
        );
    }
    Ok(parse_with(words, &|word: &str| any(word, &definitions))?)
}

/// Whether a command about `all` goes on after this error. Roles that were written for an earlier release do not name the kinds
/// that have joined the category since.
pub(crate) fn is_left_out(words: &[String], kind: Kind, error: &ApiError) -> bool {
    matches!(
        kind,
        Kind::HorizontalPodAutoscaler | Kind::ReplicationController | Kind::CustomObject
    ) && words
        .first()
        .is_some_and(|word| word.split(',').any(|part| part == "all"))
        && error.reason() == Some("Forbidden")
}

fn parse_with<K: Clone>(words: &[String], lookup: Lookup<'_, K>) -> Result<Vec<Target<K>>, UsageError> {
    let Some(first) = words.first() else {
        return Err(UsageError::new(
            "name what to act on: KIND, KIND NAME or KIND/NAME, for example job/x",
        ));
    };
    if words.iter().any(|word| word.contains('/')) {
        return words.iter().map(|word| slashed(word, lookup)).collect();
    }
    let kinds = kinds(first, lookup)?;
    let names = &words[1..];
    if names.is_empty() {
        return Ok(kinds.into_iter().map(Target::All).collect());
    }
    if let Some(word) = words
        .iter()
        .find(|word| word.ends_with(',') || word.starts_with(','))
    {
        let message = format!("a list of kinds has no spaces: write pods,jobs and not {word:?} alone");
        return Err(UsageError::new(message));
    }
    let named = |kind: K| {
        names
            .iter()
            .map(move |name| Target::Named(kind.clone(), name.clone()))
    };
    Ok(kinds.into_iter().flat_map(named).collect())
}

/// Like [`resolve`], for what need not be there. Objects of kinds that Bosun does not have are left out.
pub(crate) async fn resolve_if_found(
    client: &Client,
    words: &[String],
) -> anyhow::Result<Vec<Target<AnyKind>>> {
    let left = without_absent_kinds(words);
    if left.is_empty() && !words.is_empty() {
        Ok(Vec::new())
    } else {
        resolve(client, &left).await
    }
}

fn without_absent_kinds(words: &[String]) -> Vec<String> {
    let is_absent = |kind: &str| AbsentKind::parse_word(kind).is_some();
    if words.iter().any(|word| word.contains('/')) {
        let names_absent = |word: &&String| word.split_once('/').is_some_and(|(kind, _)| is_absent(kind));
        return words.iter().filter(|word| !names_absent(word)).cloned().collect();
    }
    let Some((kinds, names)) = words.split_first() else {
        return Vec::new();
    };
    let left: Vec<&str> = kinds.split(',').filter(|kind| !is_absent(kind)).collect();
    if left.is_empty() {
        return Vec::new();
    }
    let mut words = vec![left.join(",")];
    words.extend_from_slice(names);
    words
}

fn slashed<K: Clone>(word: &str, lookup: Lookup<'_, K>) -> Result<Target<K>, UsageError> {
    if let Some((kind, name)) = word.split_once('/')
        && !name.is_empty()
        && !name.contains('/')
        && let [kind] = &lookup(kind)?[..]
    {
        return Ok(Target::Named(kind.clone(), name.to_owned()));
    }
    Err(UsageError::new(format!(
        "{word:?} is not KIND/NAME; once one argument is written KIND/NAME, all must be"
    )))
}

/// The built-in kind of a word, or those of a category such as `all`.
fn built_in(word: &str) -> Result<Vec<Kind>, UsageError> {
    let category = Kind::in_category(word);
    if category.is_empty() {
        let explained = |error| UsageError::new(format!("{error}. This command takes no custom kinds"));
        Ok(vec![kind(word).map_err(explained)?])
    } else {
        Ok(category)
    }
}

/// The kinds of a word. A built-in kind comes before a custom one of the same name.
fn any(word: &str, definitions: &[Arc<Definition>]) -> Result<Vec<AnyKind>, UsageError> {
    if let Some(kind) = Kind::parse_word(word) {
        return Ok(vec![AnyKind::BuiltIn(kind)]);
    }
    let mut kinds: Vec<AnyKind> = Kind::in_category(word)
        .into_iter()
        .map(AnyKind::BuiltIn)
        .collect();
    let named: Vec<AnyKind> = definitions
        .iter()
        .filter_map(|definition| AnyKind::named(definition, word))
        .collect();
    if kinds.is_empty() && !named.is_empty() {
        if named.len() == 1 {
            return Ok(named);
        }
        let names: Vec<String> = named
            .iter()
            .map(|kind| [kind.plural(), kind.group()].join("."))
            .collect();
        return Err(UsageError::new(format!(
            "{word:?} names several kinds; write one of: {}",
            names.join(", ")
        )));
    }
    let in_category = definitions.iter().filter(|definition| {
        definition
            .names()
            .categories
            .iter()
            .any(|category| category == word)
    });
    kinds.extend(in_category.filter_map(AnyKind::preferred));
    if kinds.is_empty() {
        kinds.push(AnyKind::BuiltIn(kind(word)?));
    }
    Ok(kinds)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::output::names::{qualified, reference};

    fn parsed(line: &str) -> Result<String, String> {
        let words: Vec<String> = line
            .split(' ')
            .filter(|word| !word.is_empty())
            .map(str::to_owned)
            .collect();
        let shown = |target: &Target| match target {
            Target::All(kind) => qualified(*kind),
            Target::Named(kind, name) => reference(*kind, name),
        };
        let targets = parse(&words).map_err(|error| error.to_string())?;
        Ok(targets.iter().map(shown).collect::<Vec<_>>().join(" "))
    }

    #[test]
    fn words() {
        let cases = [
            ("pods", "pod"),
            ("po", "pod"),
            ("Job", "job.batch"),
            ("cronjobs.batch", "cronjob.batch"),
            ("pod,rs", "pod replicaset.apps"),
            ("job x y", "job.batch/x job.batch/y"),
            ("pod,job x", "pod/x job.batch/x"),
            ("pod/x job/y", "pod/x job.batch/y"),
        ];
        for (line, expected) in cases {
            assert_eq!(parsed(line).unwrap(), expected, "{line}");
        }
        assert!(parsed("all").unwrap().contains("job.batch"));
    }

    #[test]
    fn words_mean_custom_kinds() {
        let definitions = [("a.dev", "Widget"), ("b.dev", "Widget"), ("a.dev", "Job")].map(|(group, kind)| {
            let definition = serde_json::json!({"spec": {
                "group": group,
                "names": {"kind": kind, "plural": format!("{}s", kind.to_lowercase()), "categories": [&group[..1]]},
                "versions": [{"name": "v1", "served": true}, {"name": "v2", "served": true}],
            }});
            Arc::new(Definition::new(Arc::new(serde_json::from_value(definition).unwrap())))
        });
        for (word, expected) in [
            ("jobs", "x"),
            ("jobs.a.dev", "Job.a.dev/v2/x"),
            ("Widget.v1.b.dev", "Widget.b.dev/v1/x"),
            ("a", "Widget.a.dev/v2/x Job.a.dev/v2/x"),
            (
                "widgets",
                "\"widgets\" names several kinds; write one of: widgets.a.dev, widgets.b.dev",
            ),
            ("widgets.v3.a.dev", "there is no kind"),
        ] {
            let found = match any(word, &definitions) {
                Ok(kinds) => kinds
                    .iter()
                    .map(|kind| kind.key("", "x").name.to_string())
                    .collect::<Vec<_>>()
                    .join(" "),
                Err(error) => error.to_string(),
            };
            assert!(found.starts_with(expected), "{word}: {found}");
        }
    }

    #[test]
    fn absent_kinds_are_left_out() {
        for (line, expected) in [
            ("csr x", ""),
            ("csr,pod x", "pod x"),
            ("pod/x csr/x job/y", "pod/x job/y"),
            ("pod csr", "pod csr"),
        ] {
            let words: Vec<String> = line.split(' ').map(str::to_owned).collect();
            assert_eq!(without_absent_kinds(&words).join(" "), expected, "{line}");
        }
    }

    #[test]
    fn wrong_words_say_what_would_be_right() {
        let cases = [
            ("", "name what to act on"),
            ("jbos", "Did you mean \"jobs\"?"),
            ("vac", "put the parameters into a StorageClass"),
            ("widgets", "The kinds are:"),
            ("pod/x y", "all must be"),
            ("pod/", "KIND/NAME"),
            ("a/b/c", "KIND/NAME"),
            ("pods, jobs", "no spaces"),
            (",,", "kind is missing"),
        ];
        for (line, expected) in cases {
            let message = parsed(line).unwrap_err();
            assert!(message.contains(expected), "{line}: {message}");
        }
    }
}
