//! The recorded requests, and how they are sent again. A recording has one case on each line, in the order in which they were sent.

use std::io::{BufRead, BufReader, Cursor};
use std::process::Command;

use http::StatusCode;
use serde_json::Value;

use crate::http::Http;

/// A request with the answer of Kubernetes.
pub(super) struct Case {
    pub(super) name: String,
    /// The part of a good answer that counts: see [`super::views`].
    pub(super) view: String,
    pub(super) theirs: Answer,
    /// `method`, `path`, `type` and `accept`. Also `body` as text, or `edit`: a field and its new value, for a dry run that reads the
    /// object, changes that field and writes it back. `settles` marks a read of what a controller writes.
    pub(super) request: Value,
}

pub(super) struct Answer {
    pub(super) code: u64,
    /// JSON, a list for several lines of JSON, or else text.
    pub(super) body: Value,
    /// Only Bosun's are known.
    pub(super) warnings: Vec<String>,
}

pub(super) fn cases(recording: &str) -> impl Iterator<Item = Case> {
    let file = format!(
        "{}/src/kubernetes/{recording}.jsonl.gz",
        env!("CARGO_MANIFEST_DIR")
    );
    let unpacked = Command::new("gzip").args(["-dc", &file]).output().expect("gzip");
    assert!(unpacked.status.success(), "{file} cannot be unpacked");
    BufReader::new(Cursor::new(unpacked.stdout)).lines().map(|line| {
        let mut request: Value = serde_json::from_str(&line.expect("text")).expect("JSON");
        Case {
            name: text(&request["name"]).to_owned(),
            view: text(&request["view"]).to_owned(),
            theirs: Answer {
                code: request["code"].as_u64().expect("a code"),
                body: request["answer"].take(),
                warnings: Vec::new(),
            },
            request,
        }
    })
}

impl Case {
    /// Whether the request asks the server to store nothing.
    pub(super) fn is_dry_run(&self) -> bool {
        self.request["edit"].is_array() || text(&self.request["path"]).contains("dryRun=All")
    }

    pub(super) async fn send(&self, http: Http) -> Answer {
        let [method, path, content_type, accept, body] =
            ["method", "path", "type", "accept", "body"].map(|field| text(&self.request[field]));
        let mut headers = vec![("user-agent", "judge"), ("accept", accept)];
        if self.request.get("body") != Some(&Value::Null) {
            headers.push(("content-type", content_type));
        }
        let send = async |path: &str, body: String| {
            http.send(method.parse().expect("a method"), path, &headers, body)
                .await
        };
        let answer = match self.request["edit"].as_array().map(Vec::as_slice) {
            Some([field, value]) => loop {
                let mut object = http.get(path).await.json();
                let version = object["metadata"]["resourceVersion"].clone();
                change(&mut object, field.as_array().expect("a path"), value);
                let answer = send(&format!("{path}?dryRun=All"), object.to_string()).await;
                // Bosun has controllers, and one of them may have written in between.
                if answer.code != StatusCode::CONFLICT
                    || http.get(path).await.json()["metadata"]["resourceVersion"] == version
                {
                    break answer;
                }
            },
            _ => send(path, body.to_owned()).await,
        };
        let lines = || answer.text.lines().map(serde_json::from_str::<Value>).collect();
        let warnings = answer.headers.get_all("warning").iter();
        Answer {
            code: answer.code.as_u16().into(),
            body: serde_json::from_str(&answer.text)
                .or_else(|_| lines())
                .unwrap_or_else(|_: serde_json::Error| answer.text.as_str().into()),
            warnings: warnings
                .map(|warning| String::from_utf8_lossy(warning.as_bytes()).into_owned())
                .collect(),
        }
    }
}

fn change(mut place: &mut Value, path: &[Value], value: &Value) {
    let index = |step: &Value| usize::try_from(step.as_u64().expect("a name or an index")).expect("small");
    let (last, steps) = path.split_last().expect("a field");
    let (steps, removed) = if value == "<remove>" {
        (steps, Some(last))
    } else {
        (path, None)
    };
    for step in steps {
        place = match step {
            Value::String(name) => &mut place[name],
            _ => &mut place[index(step)],
        };
    }
    match (removed, place) {
        (None, place) => place.clone_from(value),
        (Some(step), Value::Array(elements)) => drop(elements.remove(index(step))),
        (Some(step), Value::Object(fields)) => drop(fields.remove(text(step))),
        (Some(_), _) => {}
    }
}

/// Empty for anything but a string.
pub(super) fn text(value: &Value) -> &str {
    value.as_str().unwrap_or_default()
}
