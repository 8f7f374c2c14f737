//! The schema at run time.

use std::collections::BTreeSet;

use bosun_proto::Kind;
use bosun_proto::schema::{Field, Merging, Message, Shape, Value, of_kind};

/// How a field without options is merged.
const PLAIN: Merging = Merging {
    list_map_keys: &[],
    list_set: false,
    atomic: false,
    patch_merge_key: "",
    patch_strategy: "",
    default: "",
};

/// All messages below the kinds.
fn reachable() -> Vec<&'static Message> {
    let mut open: Vec<_> = Kind::ALL.iter().map(|kind| of_kind(*kind)).collect();
    let mut seen = BTreeSet::new();
    let mut found = Vec::new();
    while let Some(message) = open.pop() {
        if seen.insert(message.name) {
            found.push(message);
            open.extend(message.fields.iter().filter_map(Field::message));
        }
    }
    found
}

fn at(kind: Kind, path: &str) -> &'static Field {
    let mut message = of_kind(kind);
    let mut found = None;
    for name in path.split('.') {
        let field = message.field(name).unwrap_or_else(|| panic!("{path}: no {name}"));
        message = field.message().unwrap_or(message);
        found = Some(field);
    }
    found.unwrap()
}

#[test]
fn fields_are_sorted_and_keys_are_fields_of_the_elements() {
    let messages = reachable();
    assert!(messages.len() > 150, "{}", messages.len());
    for message in messages {
        assert!(
            message.fields.is_sorted_by(|one, two| one.name < two.name),
            "{}",
            message.name
        );
        for field in message.fields {
            let merging = field.merging;
            let keys = merging.list_map_keys.iter().copied();
            for key in keys.chain(Some(merging.patch_merge_key).filter(|key| !key.is_empty())) {
                let element = field.message().expect(field.name);
                assert_eq!(field.shape, Shape::List, "{}.{}", message.name, field.name);
                assert!(
                    element.field(key).is_some(),
                    "{}.{}: {key}",
                    message.name,
                    field.name
                );
            }
            if !merging.patch_merge_key.is_empty() {
                assert!(
                    merging.patch_strategy.starts_with("merge"),
                    "{}.{}",
                    message.name,
                    field.name
                );
            }
            assert!(!merging.list_set || field.shape == Shape::List);
            assert!(!merging.atomic || field.shape == Shape::Map);
        }
    }
}

#[test]
fn the_table_says_what_the_files_say() {
    let ports = at(Kind::Job, "spec.template.spec.containers.ports");
    assert_eq!(ports.merging.list_map_keys, ["containerPort", "protocol"]);
    assert_eq!(ports.merging.patch_merge_key, "containerPort");
    assert_eq!(ports.merging.patch_strategy, "merge");
    let volumes = at(Kind::Pod, "spec.volumes");
    assert_eq!(volumes.merging.patch_strategy, "merge,retainKeys");
    assert!(at(Kind::Pod, "spec.nodeSelector").merging.atomic);
    assert!(at(Kind::Pod, "metadata.finalizers").merging.list_set);
    assert_eq!(at(Kind::Pod, "spec.tolerations").merging, &PLAIN);
    assert!(at(Kind::Job, "spec.selector").message().unwrap().atomic);
    assert!(at(Kind::Job, "spec.template").is_required && !at(Kind::Job, "spec.suspend").is_required);
    // Inline in the message, beside the name in JSON.
    assert!(matches!(
        at(Kind::Pod, "spec.volumes.emptyDir.sizeLimit").value,
        Value::Quantity
    ));
    assert_eq!(at(Kind::Secret, "data").shape, Shape::Map);
    assert_eq!(
        at(Kind::Secret, "type").description,
        "What it is for; Opaque when left out."
    );
    assert_eq!(of_kind(Kind::Job).name, "io.k8s.api.batch.v1.Job");
    assert_eq!(
        at(Kind::Job, "metadata").message().unwrap().name,
        "io.k8s.apimachinery.pkg.apis.meta.v1.ObjectMeta"
    );
}

#[test]
fn what_people_look_up_first_is_explained() {
    for kind in Kind::ALL {
        let message = of_kind(*kind);
        assert!(!message.description.is_empty(), "{kind}");
        for part in ["spec", "status"] {
            let part = message.field(part).and_then(Field::message);
            assert!(part.is_none_or(|part| !part.description.is_empty()), "{kind}");
        }
    }
    for field in at(Kind::Job, "spec").message().unwrap().fields {
        assert!(!field.description.is_empty(), "{}", field.name);
    }
}
