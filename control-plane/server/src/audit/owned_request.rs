//! What a request wants to do, for as long as somebody has to know it: until its stream ends, or the audit log has it.

use bosun_core::access::rbac::{AccessRequest, AccessTarget, AccessedObject};

/// An [`AccessRequest`] with texts of its own.
pub(crate) struct OwnedRequest {
    verb: String,
    target: OwnedTarget,
}

enum OwnedTarget {
    Path(String),
    /// In the order of the fields of [`AccessedObject`].
    Object([String; 5]),
}

impl From<&AccessRequest<'_>> for OwnedRequest {
    fn from(request: &AccessRequest<'_>) -> Self {
        let target = match request.target {
            AccessTarget::Path(path) => OwnedTarget::Path(path.to_owned()),
            AccessTarget::Object(object) => {
                let (group, resource, subresource) = (object.group, object.resource, object.subresource);
                let texts = [group, resource, subresource, object.namespace, object.name];
                OwnedTarget::Object(texts.map(str::to_owned))
            }
        };
        let verb = request.verb.to_owned();
        Self { verb, target }
    }
}

impl OwnedRequest {
    /// The same request as the functions take it that decide.
    pub(crate) fn borrowed(&self) -> AccessRequest<'_> {
        let target = match &self.target {
            OwnedTarget::Path(path) => AccessTarget::Path(path),
            OwnedTarget::Object([group, resource, subresource, namespace, name]) => {
                AccessTarget::Object(AccessedObject {
                    group,
                    resource,
                    subresource,
                    namespace,
                    name,
                })
            }
        };
        let verb = &self.verb;
        AccessRequest { verb, target }
    }
}
