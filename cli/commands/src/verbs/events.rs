//! Owns `bosun events`: what happened, in the order of time; about everything, or about one object and what it owns.

use super::ownership::OWNER_STEPS_MAX;
use crate::command_context::CommandContext;
use crate::failure::UsageError;
use crate::output::format::{self, Format};
use crate::output::names::kind_and_name;
use crate::output::rows::{Columns, last_seen, sort_events};
use crate::output::terminal::print_lines;
use crate::signals::Stop;
use crate::target::{self, Target};
use anyhow::Result;
use bosun_client::{ChangeKind, Client, Query, Step};
use bosun_core::kinds;
use bosun_proto::core_v1::{Event, ObjectReference};
use bosun_proto::{Key, Kind, Object, Resource as _, Time};
use clap::Args as ClapArgs;
use std::collections::BTreeMap;
use std::time::Duration;

/// The arguments of `events`.
#[derive(Debug, ClapArgs)]
#[command(
    after_help = "Examples:\n  bosun events cronjob/nightly      # its own, and those of its Jobs and their pods\n  bosun events --types=Warning --since=1h \
                  -A\n  bosun events -w"
)]
pub struct Args {
    /// KIND/NAME: only about this object and what it owns
    #[arg(value_name = "WHAT")]
    words: Vec<String>,
    /// The same, as kubectl writes it
    #[arg(long = "for", value_name = "WHAT", conflicts_with = "words")]
    about: Option<String>,
    /// Only events of these types: Warning, Normal
    #[arg(long, value_name = "TYPES", value_delimiter = ',')]
    types: Vec<String>,
    /// Only what is younger than this
    #[arg(long, value_name = "SPAN", value_parser = crate::duration::parse)]
    since: Option<Duration>,
    /// In all namespaces
    #[arg(short = 'A', long, conflicts_with_all = ["namespace", "words", "about"])]
    all_namespaces: bool,
    /// Stay and show each new one
    #[arg(short, long)]
    watch: bool,
    /// wide, yaml, json, name or jsonpath=TEMPLATE
    #[arg(short, long, value_name = "FORM", value_parser = format::parse)]
    output: Option<Format>,
    /// Leave out the headings
    #[arg(long)]
    no_headers: bool,
}

/// Shows the events.
pub async fn run(context: &CommandContext, args: Args) -> Result<()> {
    let client = context.client()?;
    let family = match subject(context, &client, &args).await? {
        Some(key) => Some(Family::find(context, &client, key).await?),
        None => None,
    };
    let everywhere = args.all_namespaces || family.as_ref().is_some_and(|family| !family.key.is_namespaced());
    let query = Query::new(Kind::Event, if everywhere { "" } else { context.namespace() });
    let mut printer = Printer::new(&args);
    if args.watch {
        return watch(context, &client, &args, family, query, printer).await;
    }
    let mut events = client.list(&query).await?.items;
    events.retain(|event| args.wants(event, family.as_ref(), context.now()));
    if events.is_empty() && printer.format.is_table() {
        context.terminal.note("No events.");
        return Ok(());
    }
    printer.print(events, context.now())
}

/// The object that the command line names.
async fn subject(context: &CommandContext, client: &Client, args: &Args) -> Result<Option<Key>> {
    let words: Vec<String> = args.words.iter().chain(&args.about).cloned().collect();
    if words.is_empty() {
        return Ok(None);
    }
    match target::resolve(client, &words).await?.as_slice() {
        [Target::Named(kind, name)] => Ok(Some(kind.key(context.namespace(), name))),
        _ => Err(UsageError::new("name one object, for example job/import").into()),
    }
}

impl Args {
    fn wants(&self, event: &Object, family: Option<&Family>, now: Time) -> bool {
        let Some(event) = Event::from_object(event) else {
            return false;
        };
        let is_of_type =
            self.types.is_empty() || self.types.iter().any(|of| of.eq_ignore_ascii_case(&event.r#type));
        let is_young = self.since.is_none_or(|since| {
            let age = last_seen(event).map_or(0, |seen| now.millis_since(seen));
            u128::try_from(age).unwrap_or(0) <= since.as_millis()
        });
        let about = event.involved_object.as_ref();
        is_of_type
            && is_young
            && family.is_none_or(|family| about.is_some_and(|about| family.includes(about)))
    }
}

/// An object and what it owns, directly or not.
#[derive(Debug)]
struct Family {
    key: Key,
    /// Empty if the object is gone.
    uid: String,
    /// By uid: the uid of the controlling owner; empty for objects without one.
    owners: BTreeMap<String, String>,
}

impl Family {
    async fn find(context: &CommandContext, client: &Client, key: Key) -> Result<Self> {
        let mut family = Self {
            key,
            uid: String::new(),
            owners: BTreeMap::new(),
        };
        match client.get(&family.key).await {
            Ok(object) => family.uid.clone_from(&object.metadata().uid),
            // Its events may still be there.
            Err(error) if error.is_not_found() => return Ok(family),
            Err(error) => return Err(error.into()),
        }
        for kind in [Kind::Job, Kind::Pod, Kind::ReplicaSet] {
            let query = Query::new(kind, context.namespace());
            for object in client.list(&query).await?.items {
                family.note(&object);
            }
        }
        Ok(family)
    }

    fn note(&mut self, object: &Object) {
        let metadata = object.metadata();
        let owner = kinds::controller_of(metadata).map_or_else(String::new, |owner| owner.uid.clone());
        self.owners.insert(metadata.uid.clone(), owner);
    }

    /// Looks up the owner of an object that is new.
    async fn learn(&mut self, client: &Client, event: &Object) {
        let event = Event::from_object(event);
        let Some(about) = event.and_then(|event| event.involved_object.as_ref()) else {
            return;
        };
        let Some(kind) = Kind::from_api(&about.api_version, &about.kind) else {
            return;
        };
        if self.owners.contains_key(&about.uid) {
            return;
        }
        // Of an object that is gone already, nobody knows the owner.
        if let Ok(object) = client.get(&Key::new(kind, &about.namespace, &about.name)).await {
            self.note(&object);
        }
    }

    fn includes(&self, about: &ObjectReference) -> bool {
        if about.kind == self.key.kind_name() && about.name == kind_and_name(&self.key).1 {
            return true;
        }
        let mut uid = &about.uid;
        for _ in 0..OWNER_STEPS_MAX {
            match self.owners.get(uid) {
                Some(owner) if !owner.is_empty() && *owner == self.uid => return true,
                Some(owner) => uid = owner,
                None => return false,
            }
        }
        false
    }
}

async fn watch(
    context: &CommandContext,
    client: &Client,
    args: &Args,
    mut family: Option<Family>,
    query: Query,
    mut printer: Printer,
) -> Result<()> {
    let mut follow = client.follow(query);
    let stop = Stop::listen();
    // Until all present events are known, they wait to be put in order.
    let mut present = Some(Vec::new());
    loop {
        let step = tokio::select! {
            step = follow.next() => step?,
            () = stop.requested() => return Ok(()),
        };
        match step {
            Step::CaughtUp => printer.print(present.take().unwrap_or_default(), context.now())?,
            // It has expired.
            Step::Change(change) if change.kind == ChangeKind::Deleted => {}
            Step::Change(change) => {
                if let Some(family) = &mut family {
                    family.learn(client, &change.object).await;
                }
                if !args.wants(&change.object, family.as_ref(), context.now()) {
                    continue;
                }
                match &mut present {
                    Some(present) => present.push(change.object),
                    None => printer.print(vec![change.object], context.now())?,
                }
            }
        }
    }
}

/// Prints events as they come, all in the same columns.
struct Printer {
    format: Format,
    columns: Columns,
    is_watch: bool,
    headings: bool,
    widths: Vec<usize>,
}

impl Printer {
    fn new(args: &Args) -> Self {
        let format = args.output.clone().unwrap_or_default();
        Self {
            columns: Columns {
                wide: matches!(format, Format::Wide),
                namespaces: args.all_namespaces,
                ..Columns::default()
            },
            format,
            is_watch: args.watch,
            headings: !args.no_headers,
            widths: Vec::new(),
        }
    }

    fn print(&mut self, mut events: Vec<Object>, now: Time) -> Result<()> {
        sort_events(&mut events);
        if events.is_empty() && (self.is_watch || self.format.is_table()) {
            return Ok(());
        }
        if !self.format.is_table() {
            return self.format.print(&events, self.is_watch);
        }
        let mut table = self.columns.table(Kind::Event);
        for event in &events {
            table.push(self.columns.row(event, now));
        }
        let headings = std::mem::take(&mut self.headings);
        Ok(print_lines(table.lines_with(&mut self.widths, headings))?)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    fn about(kind: &str, name: &str, uid: &str) -> Object {
        let event = json!({
            "apiVersion": "v1", "kind": "Event", "metadata": {"name": "e"}, "type": "Warning",
            "involvedObject": {"kind": kind, "name": name, "uid": uid}, "lastTimestamp": "1970-01-01T00:01:00Z",
        });
        Object::from_json(event).unwrap().0
    }

    #[test]
    fn what_an_object_owns_belongs_to_it() {
        let owners = [("job", "cron"), ("pod", "job"), ("other", "")];
        let family = Family {
            key: Key::new(Kind::CronJob, "default", "nightly"),
            uid: "cron".to_owned(),
            owners: owners
                .map(|(uid, owner)| (uid.to_owned(), owner.to_owned()))
                .into(),
        };
        let args = Args {
            words: Vec::new(),
            about: None,
            types: vec!["warning".to_owned()],
            since: Some(Duration::from_mins(1)),
            all_namespaces: false,
            watch: false,
            output: None,
            no_headers: false,
        };
        for (event, seconds, expected) in [
            (about("CronJob", "nightly", "earlier"), 100, true),
            (about("Job", "nightly-1", "job"), 100, true),
            (about("Pod", "nightly-1-x", "pod"), 100, true),
            (about("Pod", "nightly-1-x", "pod"), 121, false),
            (about("Pod", "other", "other"), 100, false),
            (about("Pod", "unknown", "unknown"), 100, false),
        ] {
            let now = Time::from_seconds(seconds);
            assert_eq!(args.wants(&event, Some(&family), now), expected, "{event:?}");
        }
    }
}
