//! Conversion of objects, selectors and patches between the two views of Events.

use serde_json::json;

use super::*;

fn event() -> Value {
    json!({
        "apiVersion": "v1", "kind": "Event", "metadata": {"name": "a", "namespace": "b"},
        "involvedObject": {"kind": "Pod", "name": "p"}, "message": "It runs", "reason": "Started", "count": 2,
        "source": {"component": "agent"}, "firstTimestamp": "2026-01-01T00:00:00Z", "lastTimestamp": "2026-01-02T00:00:00Z",
        "eventTime": "2026-01-01T00:00:00.000005Z", "reportingComponent": "agent", "reportingInstance": "n1",
    })
}

#[test]
fn an_event_is_shown_under_other_names_and_read_back() {
    let (object, _) = Object::from_json(event()).unwrap();
    let shown = View::NewerEvent.shown(&object);
    assert_eq!(
        shown,
        json!({
            "apiVersion": "events.k8s.io/v1", "kind": "Event", "metadata": {"name": "a", "namespace": "b"},
            "regarding": {"kind": "Pod", "name": "p"}, "note": "It runs", "reason": "Started", "deprecatedCount": 2,
            "deprecatedSource": {"component": "agent"}, "deprecatedFirstTimestamp": "2026-01-01T00:00:00Z",
            "deprecatedLastTimestamp": "2026-01-02T00:00:00Z", "eventTime": "2026-01-01T00:00:00.000005Z",
            "reportingController": "agent", "reportingInstance": "n1",
        })
    );
    let (again, unknown) = Object::from_json(View::NewerEvent.stored(shown.clone())).unwrap();
    assert_eq!((&again, unknown.len()), (&object, 0));
    let mut fields = shown;
    let of_message = fields.as_object_mut().unwrap();
    of_message.retain(|name, _| !["apiVersion", "kind"].contains(&name.as_str()));
    let message: events_v1::Event = serde_json::from_value(fields).unwrap();
    let again = View::NewerEvent.decode(&message.encode_to_vec()).unwrap();
    assert_eq!(again, object);
}

/// Every name in the second view corresponds to one in the first.
#[test]
fn both_views_have_the_same_fields() {
    let stored = View::Stored(Kind::Event).schema().fields.iter();
    let mut expected: Vec<_> = stored.map(|field| other_name(field.name)).collect();
    expected.sort_unstable();
    let shown = View::NewerEvent.schema().fields.iter();
    assert_eq!(shown.map(|field| field.name).collect::<Vec<_>>(), expected);
}

#[test]
fn names_of_the_other_view_are_unknown() {
    let (_, unknown) = Object::from_json(
        View::NewerEvent.stored(json!({"apiVersion": "", "kind": "Event", "message": "x"})),
    )
    .unwrap();
    let shown: Vec<_> = unknown
        .iter()
        .map(|path| View::NewerEvent.shown_path(path))
        .collect();
    assert_eq!(shown, ["message"]);
}

#[test]
fn selectors_and_patches_reach_the_stored_fields() {
    let view = View::NewerEvent;
    for (text, stored) in [
        ("regarding.name=a,reason!=b", "involvedObject.name=a,reason!=b"),
        (
            "reportingController=regarding.x",
            "reportingComponent=regarding.x",
        ),
        ("regarding", "regarding"),
    ] {
        assert_eq!(view.selector(text), stored);
    }
    for (patch_type, patch, stored) in [
        (
            PatchType::Strategic,
            json!({"note": "x", "series": {"count": 2}}),
            json!({"message": "x", "series": {"count": 2}}),
        ),
        (
            PatchType::Json,
            json!([{"op": "replace", "path": "/regarding/name", "value": {"note": 1}}, {"op": "test", "path": "", "value": {"note": 1}}, 7]),
            json!([{"op": "replace", "path": "/involvedObject/name", "value": {"note": 1}}, {"op": "test", "path": "", "value": {"message": 1}}, 7]),
        ),
    ] {
        let found = view.patch(patch_type, &patch.to_string().into());
        assert_eq!(serde_json::from_slice::<Value>(&found).unwrap(), stored);
    }
    assert_eq!(view.patch(PatchType::Merge, &"{".into()), "{");
}
