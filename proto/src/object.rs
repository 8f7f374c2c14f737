//! [`Object`]: an object of any kind, cheap to clone, with the functions that all kinds have. Generated from the kind
//! table. Converts between the three encodings: the message of bosun.api.v1, Kubernetes JSON, and the bare message of
//! kubectl's binary bodies.

use std::sync::{Arc, LazyLock};

use bytes::BufMut;
use prost::Message as _;
use serde::ser::{Serialize, SerializeMap, Serializer};
use serde_json::Value;

use crate::custom::{is_custom_group, split_api_version};
use crate::custom_v1::CustomObject;
use crate::json::{Message, ReadJson, SchemaError};
use crate::key::Key;
use crate::kind::Kind;
use crate::meta_v1::ObjectMeta;
use crate::secret;
use crate::shared::Shared;
use crate::times::Times;
use crate::{api, k8s};

/// The metadata of an object that has none.
static NO_METADATA: LazyLock<ObjectMeta> = LazyLock::new(ObjectMeta::default);

/// A message that is an object of a kind.
pub trait Resource: Message + prost::Message + Clone + Default + Into<Object> {
    /// The kind.
    const KIND: Kind;

    /// The metadata; empty when the message has none.
    fn metadata(&self) -> &ObjectMeta;

    /// The metadata, made when the message has none.
    fn metadata_mut(&mut self) -> &mut ObjectMeta;

    /// The message, when the object is of this kind.
    fn from_object(object: &Object) -> Option<&Arc<Self>>;

    /// The message to be changed, when the object is of this kind. Copied first when it is shared.
    fn from_object_mut(object: &mut Object) -> Option<&mut Self>;

    /// The object's key.
    fn key(&self) -> Key {
        Key::new(Self::KIND, &self.metadata().namespace, &self.metadata().name)
    }
}

/// Copies and compares spec and status separately. For kinds without a status, everything except the metadata counts
/// as spec.
trait SpecAndStatus: Sized {
    fn copy_spec_from(&mut self, other: &Self);
    fn copy_status_from(&mut self, other: &Self);
    fn spec_equal(&self, other: &Self) -> bool;
    fn status_equal(&self, other: &Self) -> bool;
}

macro_rules! implement_spec_and_status {
    ($message:ty, spec_and_status) => {
        implement_spec_and_status!($message, spec, status);
    };
    ($message:ty, custom) => {
        implement_spec_and_status!($message, content, status);
    };
    ($message:ty, $spec:ident, status) => {
        impl SpecAndStatus for $message {
            fn copy_spec_from(&mut self, other: &Self) {
                self.$spec.clone_from(&other.$spec);
            }

            fn copy_status_from(&mut self, other: &Self) {
                self.status.clone_from(&other.status);
            }

            fn spec_equal(&self, other: &Self) -> bool {
                self.$spec == other.$spec
            }

            fn status_equal(&self, other: &Self) -> bool {
                self.status == other.status
            }
        }
    };
    ($message:ty, plain) => {
        #[allow(
            clippy::needless_update,
            reason = "a User has no other field than its metadata"
        )]
        impl SpecAndStatus for $message {
            fn copy_spec_from(&mut self, other: &Self) {
                let metadata = self.metadata.take();
                *self = Self {
                    metadata,
                    ..other.clone()
                };
            }

            fn copy_status_from(&mut self, _other: &Self) {}

            fn spec_equal(&self, other: &Self) -> bool {
                *self
                    == Self {
                        metadata: self.metadata.clone(),
                        ..other.clone()
                    }
            }

            fn status_equal(&self, _other: &Self) -> bool {
                true
            }
        }
    };
}

/// Evaluates an expression with the message that an object holds, whatever its kind: `with_message!(object, message
/// => message.metadata())`. `message` is the `Arc` with the message, borrowed as the object is.
#[macro_export]
macro_rules! with_message {
    ($object:expr, $message:ident => $body:expr) => {
        $crate::for_each_kind!($crate::match_object, ($object, $message => $body))
    };
}

/// Evaluates an expression with the message type of a kind: `with_message_type!(kind, Message =>
/// Message::default().into())`.
#[macro_export]
macro_rules! with_message_type {
    ($kind:expr, $Message:ident => $body:expr) => {
        $crate::for_each_kind!($crate::match_kind, ($kind, $Message => $body))
    };
}

#[doc(hidden)]
#[macro_export]
macro_rules! match_object {
    (($object:expr, $message:ident => $body:expr) $($number:literal $kind:ident $field:ident $group:ident::$version:ident $parts:ident $info:tt;)*) => {
        match $object {
            $($crate::Object::$kind($message) => $body,)*
        }
    };
}

#[doc(hidden)]
#[macro_export]
macro_rules! match_kind {
    (($of:expr, $Message:ident => $body:expr) $($number:literal $kind:ident $field:ident $group:ident::$version:ident $parts:ident $info:tt;)*) => {
        match $of {
            $($crate::Kind::$kind => {
                type $Message = $crate::k8s::$group::$version::$kind;
                $body
            })*
        }
    };
}

macro_rules! implement_key {
    (custom) => {
        fn key(&self) -> Key {
            let metadata = self.metadata();
            Key::custom(
                self.group(),
                &self.kind,
                &metadata.namespace,
                &metadata.name,
            )
        }
    };
    ($parts:ident) => {};
}

macro_rules! define_objects {
    ($($number:literal $kind:ident $field:ident $group:ident::$version:ident $parts:ident $info:tt;)*) => {
        /// An object of any kind. A clone shares the message.
        #[derive(Clone, Debug)]
        pub enum Object {
            $(
                #[doc = concat!("A ", stringify!($kind), ".")]
                $kind(Arc<k8s::$group::$version::$kind>),
            )*
        }

        $(
            impl Resource for k8s::$group::$version::$kind {
                const KIND: Kind = Kind::$kind;

                implement_key!($parts);

                fn metadata(&self) -> &ObjectMeta {
                    self.metadata.as_ref().unwrap_or(&NO_METADATA)
                }

                fn metadata_mut(&mut self) -> &mut ObjectMeta {
                    self.metadata.get_or_insert_default()
                }

                fn from_object(object: &Object) -> Option<&Arc<Self>> {
                    if let Object::$kind(message) = object { Some(message) } else { None }
                }

                fn from_object_mut(object: &mut Object) -> Option<&mut Self> {
                    if let Object::$kind(message) = object { Some(Arc::make_mut(message)) } else { None }
                }
            }

            impl From<k8s::$group::$version::$kind> for Object {
                fn from(message: k8s::$group::$version::$kind) -> Self {
                    Self::$kind(Arc::new(message))
                }
            }

            impl From<Arc<k8s::$group::$version::$kind>> for Object {
                fn from(message: Arc<k8s::$group::$version::$kind>) -> Self {
                    Self::$kind(message)
                }
            }

            implement_spec_and_status!(k8s::$group::$version::$kind, $parts);
        )*

        impl Object {
            /// The kind.
            pub const fn kind(&self) -> Kind {
                match self {
                    $(Self::$kind(_) => Kind::$kind,)*
                }
            }

            /// The message of bosun.api.v1 that holds this object, without a copy.
            pub fn into_wire(self) -> api::Object {
                let kind = match self {
                    $(Self::$kind(message) => api::object::Kind::$kind(Shared(message)),)*
                };
                api::Object { kind: Some(kind) }
            }

            /// The object in a message of bosun.api.v1; `None` when it holds none, or one of a kind only a newer version knows.
            pub fn from_wire(wire: api::Object) -> Option<Self> {
                Some(match wire.kind? {
                    $(api::object::Kind::$kind(Shared(message)) => Self::$kind(message),)*
                })
            }
        }
    };
}

crate::for_each_kind!(define_objects);

/// Objects that differ mostly do so in their status, so that is compared first.
impl PartialEq for Object {
    fn eq(&self, other: &Self) -> bool {
        with_message!(self, one => Resource::from_object(other).is_some_and(|two| {
            Arc::ptr_eq(one, two) || (one.status_equal(two) && one == two)
        }))
    }
}

impl Object {
    /// Copies the other object's spec. Does nothing when it is of another kind.
    pub fn copy_spec_from(&mut self, other: &Self) {
        with_message!(self, to => if let Some(from) = Resource::from_object(other) {
            Arc::make_mut(to).copy_spec_from(from);
        });
    }

    /// Copies the other object's status. Does nothing when it is of another kind or the kind has no status.
    pub fn copy_status_from(&mut self, other: &Self) {
        with_message!(self, to => if let Some(from) = Resource::from_object(other) {
            Arc::make_mut(to).copy_status_from(from);
        });
    }

    /// Whether the specs are equal; for kinds without a status, whether everything except the metadata is.
    pub fn spec_equal(&self, other: &Self) -> bool {
        with_message!(self, one => Resource::from_object(other).is_some_and(|two| one.spec_equal(two)))
    }

    /// Whether the status is equal.
    pub fn status_equal(&self, other: &Self) -> bool {
        with_message!(self, one => Resource::from_object(other).is_some_and(|two| one.status_equal(two)))
    }

    /// The bare message of a kind, as the Kubernetes API has it in the binary form; times that were never set are
    /// absent afterwards.
    pub fn from_kubernetes_bytes(kind: Kind, bytes: &[u8]) -> Result<Self, prost::DecodeError> {
        let mut object: Self = with_message_type!(kind, Message => {
            let mut message = Message::decode(bytes)?;
            message.drop_zero_times();
            message.into()
        });
        if let Self::CustomResourceDefinition(definition) = &mut object {
            crate::scalars::read_binary_schemas(Arc::make_mut(definition), bytes)?;
        }
        Ok(object)
    }

    /// The metadata; empty when the object has none.
    pub fn metadata(&self) -> &ObjectMeta {
        with_message!(self, message => message.metadata())
    }

    /// The metadata to be changed. The object is copied first when it is shared.
    pub fn metadata_mut(&mut self) -> &mut ObjectMeta {
        with_message!(self, message => Arc::make_mut(message).metadata_mut())
    }

    /// Cuts all times to what JSON shows of them. The object is copied first when it is shared and has finer ones.
    pub fn cut_times(&mut self) {
        with_message!(self, message => if message.has_finer_times() {
            Arc::make_mut(message).cut_times();
        });
    }

    /// The object's key.
    pub fn key(&self) -> Key {
        match self {
            Self::CustomObject(custom) => custom.key(),
            _ => Key::new(self.kind(), &self.metadata().namespace, &self.metadata().name),
        }
    }

    /// The `apiVersion` of its manifest, also for a custom object.
    pub fn api_version(&self) -> &str {
        CustomObject::from_object(self)
            .map_or(self.kind().api_version(), |custom| custom.api_version.as_str())
    }

    /// The `kind` of its manifest, also for a custom object.
    pub fn kind_name(&self) -> &str {
        CustomObject::from_object(self).map_or(self.kind().info().kind, |custom| custom.kind.as_str())
    }

    /// The API group, also for a custom object.
    pub fn group(&self) -> &str {
        split_api_version(self.api_version()).0
    }

    /// The name of its kind in paths and roles. That of a custom object is empty until the object is admitted.
    pub fn plural(&self) -> &str {
        CustomObject::from_object(self).map_or(self.kind().info().plural, |custom| custom.plural.as_str())
    }

    /// The message of bosun.api.v1 that shares this object.
    pub fn to_wire(&self) -> api::Object {
        self.clone().into_wire()
    }

    /// The number of bytes that [`Object::encode`] writes.
    pub fn encoded_len(&self) -> usize {
        with_message!(self, message => prost::encoding::message::encoded_len(self.wire_tag(), message.as_ref()))
    }

    /// Writes the encoding of [`Object::to_wire`] without a copy of the object.
    pub fn encode(&self, buffer: &mut impl BufMut) {
        with_message!(self, message => prost::encoding::message::encode(self.wire_tag(), message.as_ref(), buffer));
    }

    /// The bare message, as the Kubernetes API has it in the binary form.
    pub fn to_kubernetes_bytes(&self) -> Vec<u8> {
        with_message!(self, message => message.encode_to_vec())
    }

    /// The number of the object's field in bosun.api.v1.Object, which is that of its kind.
    fn wire_tag(&self) -> u32 {
        self.kind() as u32
    }

    /// Kubernetes JSON, with apiVersion and kind.
    pub fn to_json(&self) -> Value {
        match self {
            Self::CustomObject(custom) => custom.to_json(),
            _ => serde_json::to_value(self).expect("messages have string keys and no failing parts"),
        }
    }

    /// Like [`Object::from_json`], but reads a custom object if a definition could have the manifest's group.
    pub fn from_any_json(value: Value) -> Result<(Self, Vec<String>), SchemaError> {
        let api_version = value["apiVersion"].as_str().unwrap_or_default();
        if is_custom_group(split_api_version(api_version).0) {
            Self::from_json_of(Kind::CustomObject, value)
        } else {
            Self::from_json(value)
        }
    }

    /// Like [`Object::from_json`], but reads a custom object if that kind is expected.
    pub fn from_json_of(kind: Kind, value: Value) -> Result<(Self, Vec<String>), SchemaError> {
        match kind {
            Kind::CustomObject => {
                CustomObject::from_json(value).map(|(custom, unknown)| (custom.into(), unknown))
            }
            _ => Self::from_json(value),
        }
    }

    /// Reads Kubernetes JSON of a built-in kind. Also gives the paths of the fields that the kind does not have, which were left out.
    pub fn from_json(value: Value) -> Result<(Self, Vec<String>), SchemaError> {
        let Value::Object(mut fields) = value else {
            return Err(SchemaError::mismatch(
                "an object with apiVersion, kind and metadata",
                &value,
            ));
        };
        let api_version = take_text(&mut fields, "apiVersion")?;
        let kind_name = take_text(&mut fields, "kind")?;
        let kind =
            Kind::from_api(&api_version, &kind_name).ok_or_else(|| unsupported(&api_version, &kind_name))?;
        let mut unknown = Vec::new();
        let content = Value::Object(fields);
        let object =
            with_message_type!(kind, Message => Message::read(content, &mut unknown).map(Self::from))
                .map_err(|error| secret::without_content(kind, error))?;
        Ok((object, unknown))
    }
}

fn take_text(fields: &mut serde_json::Map<String, Value>, field: &str) -> Result<String, SchemaError> {
    match fields.remove(field) {
        Some(Value::String(text)) if !text.is_empty() => Ok(text),
        None | Some(Value::Null | Value::String(_)) => {
            // The apiVersion follows from the kind.
            let kind = fields.get("kind").and_then(Value::as_str);
            let known = Kind::ALL.iter().find(|known| kind == Some(known.info().kind));
            Err(SchemaError::at(
                field,
                match known {
                    Some(known) => format!("missing; write {:?}", known.api_version()),
                    None => format!("missing; supported kinds are {}", Kind::supported()),
                },
            ))
        }
        Some(other) => Err(SchemaError::mismatch("a string", &other).below(field)),
    }
}

fn unsupported(api_version: &str, kind: &str) -> SchemaError {
    match Kind::ALL.iter().find(|known| known.info().kind == kind) {
        Some(known) => SchemaError::at(
            "apiVersion",
            format!(
                "{api_version:?} has no kind {kind}; write {:?}{}",
                known.api_version(),
                other_changes(api_version, *known)
            ),
        ),
        None => SchemaError::at(
            "kind",
            format!(
                "{kind:?} of {api_version:?} is not supported; supported are {}",
                Kind::supported()
            ),
        ),
    }
}

/// What else a manifest of a removed API version has to change. Source: the migration guide of Kubernetes.
fn other_changes(api_version: &str, kind: Kind) -> &'static str {
    match (api_version, kind) {
        (
            "extensions/v1beta1" | "apps/v1beta1",
            Kind::Deployment | Kind::ReplicaSet | Kind::DaemonSet | Kind::StatefulSet,
        ) => ", and set spec.selector.matchLabels to the labels of the template if there is no selector",
        ("extensions/v1beta1" | "networking.k8s.io/v1beta1", Kind::Ingress) => {
            ", give each path a pathType, and write backends as service.name and service.port"
        }
        ("policy/v1beta1", Kind::PodDisruptionBudget) => {
            ", and remove spec.selector if it is empty: there it selects all pods instead of none"
        }
        _ => "",
    }
}

impl Serialize for Object {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let mut map = serializer.serialize_map(None)?;
        map.serialize_entry("apiVersion", self.api_version())?;
        map.serialize_entry("kind", self.kind_name())?;
        with_message!(self, message => message.write_fields(&mut map))?;
        map.end()
    }
}
