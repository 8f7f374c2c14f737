//! The `expect` lines of scripts.

use bosun_proto::Object;
use serde_json::Value;

use super::super::fixture::Fixture;
use super::super::queries::is_controlled;
use super::super::select;

/// Whether what the words of an `expect` line say is so.
pub(super) fn check(fixture: &Fixture, words: &[&str]) -> Result<(), String> {
    match words {
        ["event", kind, name, reason] => {
            let said = fixture.reasons(select::kind(kind)?, name);
            if said.contains(reason) {
                Ok(())
            } else {
                Err(format!("said was {said:?}"))
            }
        }
        [count, rest @ ..] if count.parse::<usize>().is_ok() => {
            let (found, total) = count_fitting(fixture, rest)?;
            if found.to_string() == *count {
                Ok(())
            } else {
                Err(format!("{found} fit, of {total}"))
            }
        }
        [kind, name, fields @ ..] => {
            let key = select::key(select::kind(kind)?, name);
            let object = fixture.snapshot().get(&key).cloned().ok_or("it is not there")?;
            fields.iter().try_for_each(|field| holds(&object, field))
        }
        _ => Err("expected `KIND NAME field=value ...`, `COUNT KIND ...` or `event KIND NAME REASON`".into()),
    }
}

/// `pods of job x phase=Running`, `jobs`, `job x`: how many fit, of how many.
fn count_fitting(fixture: &Fixture, words: &[&str]) -> Result<(usize, usize), String> {
    let (kind_word, rest) = words.split_first().ok_or("of which kind?")?;
    let kind = select::kind(kind_word)?;
    let snapshot = fixture.snapshot();
    let all = snapshot.list(kind, None).cloned();
    let (objects, fields): (Vec<Object>, &[&str]) = match rest {
        ["of", owner_kind, owner_name, fields @ ..] => {
            let owner_kind = select::kind(owner_kind)?;
            (
                all.filter(|object| is_controlled(&snapshot, object.metadata(), (owner_kind, owner_name)))
                    .collect(),
                fields,
            )
        }
        [name, fields @ ..] if !name.contains('=') => (
            all.filter(|object| object.metadata().name == *name).collect(),
            fields,
        ),
        fields => (all.collect(), fields),
    };
    let fits = |object: &&Object| fields.iter().all(|field| holds(object, field).is_ok());
    Ok((objects.iter().filter(fits).count(), objects.len()))
}

fn holds(object: &Object, expectation: &str) -> Result<(), String> {
    let document = object.to_json();
    let (field, wanted) = expectation
        .split_once('=')
        .ok_or("a field is written like active=0")?;
    let (field, negated) = match field.strip_suffix('!') {
        Some(field) => (field, true),
        None => (field, false),
    };
    let is = if field == "condition" {
        conditions(&document)
    } else {
        vec![value_at(&document, field)]
    };
    // Numbers that are 0 are left out of an object's JSON, unless their absence means something else.
    let fits = |is: &String| is == wanted || (wanted == "0" && is == "-");
    if is.iter().any(fits) == negated {
        Err(format!("{field} is {}", is.join(", ")))
    } else {
        Ok(())
    }
}

/// The conditions that hold: each as `Type` and as `Type/Reason`.
fn conditions(document: &Value) -> Vec<String> {
    let conditions = document["status"]["conditions"]
        .as_array()
        .map_or(&[][..], Vec::as_slice);
    let holding = conditions
        .iter()
        .filter(|condition| condition["status"] == "True");
    holding
        .flat_map(|condition| {
            let (name, reason) = (text(&condition["type"]), text(&condition["reason"]));
            [name.clone(), format!("{name}/{reason}")]
        })
        .collect()
}

/// A field of the status, the spec, the metadata, or from the root; `-` when it is absent.
fn value_at(document: &Value, path: &str) -> String {
    let places = [
        &document["status"],
        &document["spec"],
        &document["metadata"],
        document,
    ];
    let found = places.into_iter().find_map(|place| descend(place, path));
    found.map_or_else(|| "-".to_owned(), text)
}

/// Names of annotations and labels have dots themselves, so the whole rest of the path is tried first.
fn descend<'a>(value: &'a Value, path: &str) -> Option<&'a Value> {
    let step = |name: &str| match value {
        Value::Array(items) => items.get(name.parse::<usize>().ok()?),
        _ => value.get(name),
    };
    step(path).or_else(|| {
        let (first, rest) = path.split_once('.')?;
        descend(step(first)?, rest)
    })
}

fn text(value: &Value) -> String {
    value.as_str().map_or_else(|| value.to_string(), str::to_owned)
}
