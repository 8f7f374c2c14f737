//! The messages to and from a conversion webhook. Pure.

use bosun_core::kinds;
use bosun_proto::custom_v1::CustomObject;
use bosun_proto::json::ReadJson;
use bosun_proto::meta_v1::ObjectMeta;
use bosun_proto::request_size::check_json;
use serde_json::{Value, json};

/// A ConversionReview in the first known version that the webhook accepts. Both versions have the same fields.
pub(super) fn request(
    accepted: &[String],
    uid: &str,
    api_version: &str,
    objects: &[CustomObject],
) -> Vec<u8> {
    let mut accepted = accepted.iter().map(String::as_str);
    let version = accepted.find(|version| matches!(*version, "v1" | "v1beta1"));
    let review = json!({
        "apiVersion": format!("apiextensions.k8s.io/{}", version.unwrap_or("v1")),
        "kind": "ConversionReview",
        "request": {"uid": uid, "desiredAPIVersion": api_version, "objects": objects},
    });
    review.to_string().into_bytes()
}

/// The objects that were sent, with the content that the answer gives them.
pub(super) fn converted(
    answer: &[u8],
    uid: &str,
    api_version: &str,
    sent: Vec<CustomObject>,
) -> Result<Vec<CustomObject>, String> {
    check_json(answer).map_err(|error| format!("the answer cannot be read: {error}"))?;
    let mut review: Value =
        serde_json::from_slice(answer).map_err(|error| format!("the answer is not JSON: {error}"))?;
    let response = &review["response"];
    if response["result"]["status"] != "Success" {
        let message = response["result"]["message"].as_str();
        return Err(message
            .unwrap_or("response.result.status is not Success")
            .to_owned());
    }
    if response["uid"] != uid && review["apiVersion"] != "apiextensions.k8s.io/v1beta1" {
        return Err("response.uid is not the uid of the request".into());
    }
    let documents = match review.pointer_mut("/response/convertedObjects").map(Value::take) {
        Some(Value::Array(documents)) if documents.len() == sent.len() => documents,
        _ => {
            return Err(format!(
                "response.convertedObjects must have {} objects",
                sent.len()
            ));
        }
    };
    let pairs = sent.into_iter().zip(documents).enumerate();
    let checked = pairs.map(|(index, (sent, document))| {
        checked(sent, document, api_version)
            .map_err(|why| format!("response.convertedObjects[{index}]: {why}"))
    });
    checked.collect()
}

/// Of the metadata, a webhook can only change labels and annotations. Source: Kubernetes.
fn checked(mut object: CustomObject, document: Value, api_version: &str) -> Result<CustomObject, String> {
    let answered = ObjectMeta::read(document["metadata"].clone(), &mut Vec::new());
    let answered = answered.map_err(|error| format!("metadata: {error}"))?;
    let metadata = object.metadata.get_or_insert_default();
    let text = |field: &str| document[field].as_str().unwrap_or_default();
    for (field, found, wanted) in [
        ("apiVersion", text("apiVersion"), api_version),
        ("kind", text("kind"), object.kind.as_str()),
        ("metadata.name", answered.name.as_str(), metadata.name.as_str()),
        (
            "metadata.namespace",
            answered.namespace.as_str(),
            metadata.namespace.as_str(),
        ),
        ("metadata.uid", answered.uid.as_str(), metadata.uid.as_str()),
    ] {
        if found != wanted {
            return Err(format!("{field} must be {wanted:?}"));
        }
    }
    if (&metadata.labels, &metadata.annotations) != (&answered.labels, &answered.annotations) {
        metadata.labels = answered.labels;
        metadata.annotations = answered.annotations;
        if let Some(error) = kinds::metadata::validate(&object.clone().into()).first() {
            return Err(error.to_string());
        }
    }
    with_content(object, document)
}

/// An object with the content and status of a document.
pub(super) fn with_content(object: CustomObject, mut document: Value) -> Result<CustomObject, String> {
    if let Some(fields) = document.as_object_mut() {
        fields.remove("metadata");
    }
    let (read, _) = CustomObject::from_json(document).map_err(|error| error.to_string())?;
    Ok(CustomObject {
        content: read.content,
        status: read.status,
        ..object
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The result of a good answer in which the value at `pointer` is replaced.
    fn answered(pointer: &str, value: Value) -> Result<Value, String> {
        let metadata = json!({"name": "a", "namespace": "n", "uid": "1", "labels": {"a": "b"}, "finalizers": ["example.com/f"]});
        let sent = json!({"apiVersion": "example.com/v1", "kind": "Widget", "metadata": metadata, "old": 1});
        let mut answer = json!({"response": {"uid": "u", "result": {"status": "Success"}, "convertedObjects": [
            {"apiVersion": "example.com/v2", "kind": "Widget", "metadata": metadata, "new": 1},
        ]}});
        let pointer = pointer.replace("OBJECT", "/response/convertedObjects/0");
        *answer.pointer_mut(&pointer).unwrap() = value;
        let sent = vec![CustomObject::from_json(sent).unwrap().0];
        Ok(converted(answer.to_string().as_bytes(), "u", "example.com/v2", sent)?[0].to_json())
    }

    #[test]
    fn a_webhook_changes_content_and_labels_but_no_other_metadata() {
        let metadata = json!({"name": "a", "namespace": "n", "uid": "1", "labels": {"c": "d"}});
        let object = answered("OBJECT/metadata", metadata).unwrap();
        assert_eq!((&object["old"], &object["new"]), (&Value::Null, &json!(1)));
        assert_eq!(object["metadata"]["labels"], json!({"c": "d"}));
        assert_eq!(object["metadata"]["finalizers"], json!(["example.com/f"]));
    }

    #[test]
    fn a_wrong_answer_is_refused_with_its_field() {
        for (pointer, value, expected) in [
            ("", json!([]), "response.result.status"),
            ("/response/result", json!({"message": "no port"}), "no port"),
            ("/response/uid", json!("other"), "response.uid"),
            ("/response/convertedObjects", json!([]), "must have 1 objects"),
            ("OBJECT", json!(7), "convertedObjects[0]"),
            ("OBJECT/apiVersion", json!("example.com/v1"), "apiVersion must be"),
            ("OBJECT/kind", json!("Secret"), "kind must be"),
            ("OBJECT/metadata/name", json!("b"), "metadata.name must be"),
            (
                "OBJECT/metadata/namespace",
                json!("m"),
                "metadata.namespace must be",
            ),
            ("OBJECT/metadata/uid", json!("2"), "metadata.uid must be"),
            ("OBJECT/metadata/labels/a", json!("b c"), "metadata.labels"),
        ] {
            let error = answered(pointer, value).unwrap_err();
            assert!(error.contains(expected), "{pointer}: {error}");
        }
    }
}
