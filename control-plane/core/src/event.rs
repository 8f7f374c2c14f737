//! Turns notes into Events, which `describe` shows, and warnings about servers, which `bosun events` shows.
//!
//! A repeated note only raises the count of the existing Event, so that repetition takes no space.

use bosun_proto::Resource;
use bosun_proto::core_v1::{Event, EventSource, ObjectReference};
use bosun_proto::meta_v1::ObjectMeta;
use bosun_proto::scalars::Time;
use bosun_proto::{Key, Kind, Object, Shared};

use crate::kinds::custom_resource_definition::Version;
use crate::plan::{Note, Plan};
use crate::stamp::{derived_uid, fingerprint};
use crate::state::{Snapshot, Write};

/// The longest part of an object's name that goes into the name of its Events.
const NAME_PART_MAX: usize = 200;

/// True when an equal Event exists. For notes that every decision about the object would repeat.
pub fn is_recorded(snapshot: &Snapshot, note: &Note, component: &str) -> bool {
    let (namespace, name) = place(note, component);
    snapshot.find::<Event>(namespace, &name).is_some()
}

impl Plan {
    /// Takes the last note back if an equal Event exists: for notes that every decision would repeat.
    pub fn drop_last_note_if_recorded(&mut self, snapshot: &Snapshot, component: &str) {
        self.notes.pop_if(|note| is_recorded(snapshot, note, component));
    }
}

/// The write that records a note: a new Event, or a higher count of an equal one.
pub fn record(snapshot: &Snapshot, note: &Note, component: &str, now: Time) -> Write {
    record_from_node(snapshot, note, component, "", now)
}

/// The same for a component on this node. The Event names the node, so that users can tell who says so.
pub fn record_from_node(snapshot: &Snapshot, note: &Note, component: &str, node: &str, now: Time) -> Write {
    let (namespace, name) = place(note, component);
    if let Some(stored) = snapshot.find::<Event>(namespace, &name) {
        let mut again = stored.as_ref().clone();
        again.count += 1;
        again.last_timestamp = Some(now);
        again.related = related(note);
        return Write::replace(&Object::from(stored.clone()), again);
    }
    let uid = derived_uid(&note.uid, &name, snapshot.version());
    let source = EventSource {
        component: component.to_owned(),
        host: node.to_owned(),
    };
    Write::Create(new_event(snapshot, note, source, namespace, name, uid, now))
}

/// A warning about a server. Servers are no objects, so nothing but the name of one is in it.
pub fn about_server(server: &str, reason: &str, message: String, now: Time) -> Event {
    let source = EventSource {
        component: "server".to_owned(),
        host: server.to_owned(),
    };
    Event {
        metadata: Some(ObjectMeta {
            generate_name: "server.".to_owned(),
            namespace: "default".to_owned(),
            ..ObjectMeta::default()
        }),
        involved_object: Some(ObjectReference {
            kind: "Server".to_owned(),
            name: server.to_owned(),
            ..ObjectReference::default()
        }),
        reason: reason.to_owned(),
        message,
        r#type: "Warning".to_owned(),
        ..first_from(source, now)
    }
}

/// The Events from [`about_server`].
pub(crate) fn of_servers(snapshot: &Snapshot) -> impl Iterator<Item = &std::sync::Arc<Event>> {
    let events = snapshot.list_after(&bosun_proto::Key::new(
        bosun_proto::Kind::Event,
        "default",
        "server.",
    ));
    let named = events.take_while(|event| {
        event.metadata().namespace == "default" && event.metadata().name.starts_with("server.")
    });
    named.filter_map(Event::from_object)
}

/// An Event that this source reports for the first time.
fn first_from(source: EventSource, now: Time) -> Event {
    Event {
        first_timestamp: Some(now),
        last_timestamp: Some(now),
        count: 1,
        reporting_component: source.component.clone(),
        reporting_instance: source.host.clone(),
        source: Some(source),
        ..Event::default()
    }
}

/// Namespace and name of the Event for a note: the same for equal notes.
fn place<'a>(note: &'a Note, component: &str) -> (&'a str, String) {
    let content = fingerprint(&note.uid, &[component, &note.reason, &note.message].join("/"));
    let namespace = if note.about.namespace.is_empty() {
        "default"
    } else {
        &note.about.namespace
    };
    let about = note.about.object_name();
    let end = about
        .char_indices()
        .nth(NAME_PART_MAX)
        .map_or(about.len(), |(end, _)| end);
    (namespace, [&about[..end], &content].join("."))
}

fn new_event(
    snapshot: &Snapshot,
    note: &Note,
    source: EventSource,
    namespace: &str,
    name: String,
    uid: String,
    now: Time,
) -> Object {
    Event {
        metadata: Some(ObjectMeta {
            name,
            namespace: namespace.to_owned(),
            uid,
            creation_timestamp: Some(now),
            ..ObjectMeta::default()
        }),
        involved_object: Some(reference(snapshot, &note.about, &note.uid)),
        reason: note.reason.clone(),
        message: note.message.clone(),
        r#type: if note.warning { "Warning" } else { "Normal" }.to_owned(),
        action: note.failed_pod.iter().map(|pod| pod.reason.as_str()).collect(),
        related: related(note),
        ..first_from(source, now)
    }
    .into()
}

fn related(note: &Note) -> Option<Shared<ObjectReference>> {
    let node = ObjectReference {
        kind: Kind::Node.info().kind.to_owned(),
        name: note.failed_pod.as_ref()?.node.clone(),
        ..ObjectReference::default()
    };
    Some(node.into())
}

fn reference(snapshot: &Snapshot, about: &Key, uid: &str) -> ObjectReference {
    let custom = snapshot
        .definition_of(about)
        .and_then(|definition| definition.storage_version());
    ObjectReference {
        kind: about.kind_name().to_owned(),
        namespace: about.namespace.to_string(),
        name: about.object_name().to_owned(),
        uid: uid.to_owned(),
        api_version: custom.map_or_else(|| about.kind.api_version().to_owned(), Version::api_version),
        ..ObjectReference::default()
    }
}

#[cfg(test)]
mod tests {
    use bosun_proto::Resource as _;

    use super::*;
    use crate::state::{Command, Machine, Outcome};

    #[test]
    fn the_same_note_again_counts_up_and_another_one_is_another_event() {
        let mut machine = Machine::default();
        let note = |message: &str| Note {
            about: Key::new(Kind::Node, "", "n1"),
            uid: "9d9c9b2e-0000-4000-8000-000000000001".into(),
            reason: "NodeReady".into(),
            message: message.into(),
            warning: false,
            failed_pod: None,
        };
        let default = bosun_proto::core_v1::Namespace {
            metadata: Some(ObjectMeta {
                name: "default".into(),
                ..ObjectMeta::default()
            }),
            ..Default::default()
        };
        let execute = |machine: &mut Machine, writes| {
            let command = Command {
                request_id: [0; 16],
                time: Time::from_millis(0),
                writes,
            };
            assert!(matches!(machine.execute(command), Outcome::Applied(_)));
        };
        execute(&mut machine, vec![Write::Create(default.into())]);
        for (millis, message) in [(1_000, "a"), (2_000, "a"), (3_000, "b")] {
            let write = record(
                &machine.snapshot(),
                &note(message),
                "test",
                Time::from_millis(millis),
            );
            execute(&mut machine, vec![write]);
        }
        let snapshot = machine.snapshot();
        let mut counts: Vec<_> = snapshot
            .all::<Event>(Some("default"))
            .map(|e| (e.message.clone(), e.count, e.last_timestamp))
            .collect();
        counts.sort();
        let at = |millis| Some(Time::from_millis(millis));
        assert_eq!(counts, [("a".into(), 2, at(2_000)), ("b".into(), 1, at(3_000))]);

        // Clients that delete an Event wait until its uid is gone, so a new one needs another uid.
        let deleted = snapshot.all::<Event>(Some("default")).next().cloned().unwrap();
        execute(&mut machine, vec![Write::delete(&Object::from(deleted.clone()))]);
        let again = Note {
            message: deleted.message.clone(),
            ..note("")
        };
        let write = record(&machine.snapshot(), &again, "test", Time::from_millis(4_000));
        execute(&mut machine, vec![write]);
        let snapshot = machine.snapshot();
        let recorded = snapshot
            .find::<Event>("default", &deleted.metadata().name)
            .unwrap();
        assert_eq!(recorded.count, 1);
        assert_ne!(recorded.metadata().uid, deleted.metadata().uid);
    }
}
