//! Asks which kinds CustomResourceDefinitions have added.

use crate::client::Client;
use crate::error::ApiError;
use crate::retry::RetrySafety;
use bosun_proto::api::ListCustomKindsRequest;
use bosun_proto::apiextensions_v1::CustomResourceDefinition;
use bosun_proto::custom::split_api_version;
use bosun_proto::{Key, Kind};

impl Client {
    /// Names, scope and served versions of the custom kinds. With the name of a definition, only that one, with its schemas. Needs no
    /// right to read definitions.
    pub async fn custom_kinds(&self, name: &str) -> Result<Vec<CustomResourceDefinition>, ApiError> {
        let call = self.call(RetrySafety::Safe, || {
            let (mut kinds, name) = (self.kinds(), name.to_owned());
            async move { kinds.list(ListCustomKindsRequest { name }).await }
        });
        Ok(call.await?.definitions)
    }
}

/// The key by which a request asks for a custom object in this version (`v1` or `example.com/v1`), instead of the preferred one. Keys of
/// built-in kinds stay as they are.
pub fn in_version(key: &Key, version: &str) -> Key {
    if key.kind != Kind::CustomObject {
        return key.clone();
    }
    let name = [split_api_version(version).1, version_and_name(key).1].join("/");
    Key::custom(key.group(), key.kind_name(), &key.namespace, &name)
}

/// The version that a custom key asks for, which may be empty, and the name of the object.
pub(crate) fn version_and_name(key: &Key) -> (&str, &str) {
    let rest = key.object_name();
    rest.split_once('/').unwrap_or(("", rest))
}
