//! JSON patches, with a bound on the work that one may make: a few operations can double a document again and again, or nest it
//! deeper than any stack.

use json_patch::{AddOperation, PatchOperation, ReplaceOperation};
use serde_json::Value;

/// How many operations one patch may have. Source: Kubernetes.
const OPERATIONS_MAX: usize = 10_000;
/// How deep a document may be nested, which is also what the parser takes.
const DEPTH_MAX: usize = 128;
/// How much all operations together may copy, compare and shift, in bytes of memory: some fifty times the largest object.
const WORK_MAX: usize = 64 << 20;
/// What a value takes in memory.
const VALUE_BYTES: usize = size_of::<Value>();
/// What an object takes in memory besides its values: room for eleven of them, however few it has.
const OBJECT_BYTES: usize = 11 * (VALUE_BYTES + size_of::<String>());

/// Applies the operations one after the other; the document is of no use after an error.
pub(super) fn apply(document: &mut Value, operations: &[PatchOperation]) -> Result<(), String> {
    if operations.len() > OPERATIONS_MAX {
        let found = operations.len();
        return Err(format!(
            "the patch has {found} operations, the limit is {OPERATIONS_MAX}: split it"
        ));
    }
    let mut work = 0;
    for (number, operation) in operations.iter().enumerate() {
        let operation = &as_kubernetes_reads(document, operation);
        let (bytes, depth) = effort(document, operation);
        work += bytes;
        if work > WORK_MAX {
            return Err(format!(
                "operation {number} of the patch is one too many: together they copy, compare or shift more than {WORK_MAX} \
                 bytes; split the patch"
            ));
        }
        if depth > DEPTH_MAX {
            return Err(format!(
                "operation {number} of the patch nests the document deeper than {DEPTH_MAX} levels"
            ));
        }
        // One by one, so that each is weighed against what those before it have made of the document.
        json_patch::patch_unsafe(document, std::slice::from_ref(operation)).map_err(|error| {
            format!(
                "the patch does not apply: operation {number} at \"{}\": {}",
                error.path, error.kind
            )
        })?;
    }
    Ok(())
}

/// The operation as Kubernetes reads it, which is more lenient than RFC 6902. Scripts rely on that: `replace` sets a field that is
/// missing, and an index below 0 counts from the end of the list.
fn as_kubernetes_reads(document: &Value, operation: &PatchOperation) -> PatchOperation {
    let mut operation = operation.clone();
    // A list that grows has one more position, behind its last element.
    let (path, more) = match &mut operation {
        PatchOperation::Add(add) => (&mut add.path, 1),
        PatchOperation::Copy(copy) => (&mut copy.path, 1),
        PatchOperation::Move(moved) => {
            let is_in_same_list = moved.from.parent() == moved.path.parent();
            (&mut moved.path, isize::from(!is_in_same_list))
        }
        PatchOperation::Remove(remove) => (&mut remove.path, 0),
        PatchOperation::Replace(replace) => (&mut replace.path, 0),
        PatchOperation::Test(test) => (&mut test.path, 0),
    };
    let Some((parent, last)) = path.as_str().rsplit_once('/') else {
        return operation;
    };
    match (document.pointer(parent), last.parse::<isize>()) {
        (Some(Value::Array(list)), Ok(index)) => {
            let start = if index < 0 {
                list.len().saturating_add_signed(more)
            } else {
                0
            };
            if let Some(index) = start.checked_add_signed(index) {
                path.pop_back();
                path.push_back(index);
            }
        }
        (Some(Value::Object(_)), _) => {
            if let PatchOperation::Replace(ReplaceOperation { path, value }) = operation {
                return PatchOperation::Add(AddOperation { path, value });
            }
        }
        _ => {}
    }
    operation
}

/// How much memory an operation goes through, and how deep the document is afterwards where it has changed.
fn effort(document: &Value, operation: &PatchOperation) -> (usize, usize) {
    let path = operation.path().as_str();
    let (content, shifted) = match operation {
        PatchOperation::Add(add) => (weigh(&add.value), siblings(document, path)),
        PatchOperation::Replace(replace) => (weigh(&replace.value), 0),
        PatchOperation::Remove(_) => ((0, 0), siblings(document, path)),
        PatchOperation::Test(test) => (weigh(&test.value), 0),
        PatchOperation::Copy(copy) => {
            let source = document.pointer(copy.from.as_str());
            (source.map_or((0, 0), weigh), siblings(document, path))
        }
        PatchOperation::Move(from) => {
            let source = document.pointer(from.from.as_str());
            let shifted = siblings(document, from.from.as_str()) + siblings(document, path);
            (source.map_or((0, 0), weigh), shifted)
        }
    };
    let (bytes, depth) = content;
    (bytes + shifted * VALUE_BYTES, depth + path.matches('/').count())
}

/// How many elements the list has that `path` leads into: they make room, or close up.
fn siblings(document: &Value, path: &str) -> usize {
    let parent = path
        .rsplit_once('/')
        .and_then(|(parent, _)| document.pointer(parent));
    parent.and_then(Value::as_array).map_or(0, Vec::len)
}

/// The memory and the depth of a value.
fn weigh(value: &Value) -> (usize, usize) {
    let of_all = |values: &mut dyn Iterator<Item = &Value>| {
        values.map(weigh).fold((0, 0), |(bytes, depth), (more, below)| {
            (bytes + more, depth.max(below))
        })
    };
    let (bytes, depth) = match value {
        Value::Null | Value::Bool(_) | Value::Number(_) => (0, 0),
        Value::String(text) => (text.len(), 0),
        Value::Array(values) => of_all(&mut values.iter()),
        Value::Object(fields) => {
            let names: usize = fields.keys().map(String::len).sum();
            let (bytes, depth) = of_all(&mut fields.values());
            (bytes + names + OBJECT_BYTES, depth)
        }
    };
    (bytes + VALUE_BYTES, depth + 1)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn patched(mut document: Value, operations: Value) -> Result<Value, String> {
        let patch: json_patch::Patch = serde_json::from_value(operations).unwrap();
        apply(&mut document, &patch.0).map(|()| document)
    }

    #[test]
    fn operations_follow_one_another() {
        let operations = json!([
            {"op": "test", "path": "/a", "value": 1},
            {"op": "copy", "from": "/a", "path": "/b"},
            {"op": "replace", "path": "/b", "value": 2},
            {"op": "move", "from": "/b", "path": "/list/0"},
            {"op": "remove", "path": "/a"},
        ]);
        assert_eq!(
            patched(json!({"a": 1, "list": [3]}), operations),
            Ok(json!({"list": [2, 3]}))
        );
        let missing = json!([{"op": "test", "path": "", "value": {}}, {"op": "remove", "path": "/x/y"}]);
        let refused = patched(json!({}), missing).unwrap_err();
        assert_eq!(
            refused,
            "the patch does not apply: operation 1 at \"/x/y\": path is invalid"
        );
    }

    #[test]
    fn a_document_that_doubles_with_each_operation_stays_small() {
        let double = json!({"op": "copy", "from": "/a", "path": "/a/-"});
        let bomb = Value::Array(vec![double; 60]);
        let refused = patched(json!({"a": ["0123456789"]}), bomb).unwrap_err();
        assert!(refused.contains("more than"), "{refused}");
    }

    #[test]
    fn a_document_is_not_nested_without_end() {
        let deeper = |level: usize| json!({"op": "add", "path": "/a".repeat(level), "value": {}});
        let refused = patched(json!({}), (1..200).map(deeper).collect()).unwrap_err();
        assert!(refused.contains("deeper"), "{refused}");
    }

    #[test]
    fn long_lists_are_not_shifted_without_end() {
        let operations = vec![json!({"op": "add", "path": "/a/0", "value": 0}); 10_000];
        let refused = patched(json!({"a": vec![0; 100_000]}), Value::Array(operations)).unwrap_err();
        assert!(refused.contains("more than"), "{refused}");
    }
}
