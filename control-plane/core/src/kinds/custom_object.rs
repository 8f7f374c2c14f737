//! The rules of custom objects that need no definition. The others are in `admission::custom`.

use bosun_proto::Time;
use bosun_proto::custom_v1::CustomObject;

use super::Rules;
use super::custom_resource_definition::selectable_value;

impl Rules for CustomObject {
    fn prepare_create(&mut self, _now: Time) {
        self.definition_generation = 0;
    }

    fn keep_stored(&mut self, stored: &Self) {
        self.plural.clone_from(&stored.plural);
        self.definition_generation = stored.definition_generation;
    }
}

/// The value of a field such as `spec.color` for a field selector; empty if the object has none.
pub fn selectable_field(object: &CustomObject, path: &str) -> String {
    let (json, path) = match path.strip_prefix("status.") {
        Some(below) => (&object.status, below),
        None if path == "status" => return selectable_value(&object.to_json(), path),
        None => (&object.content, path),
    };
    selectable_value(&serde_json::from_slice(json).unwrap_or_default(), path)
}
