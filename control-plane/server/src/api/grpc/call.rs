//! Finds out which objects a call of the Objects service means, and authorizes it.

use bosun_core::access::rbac::{AccessRequest, AccessTarget, AccessedObject};
use bosun_core::admission::custom::{undefined, unknown_fields};
use bosun_core::admission::{request_key, without_stray_namespace};
use bosun_core::refusal::Refusal;
use bosun_core::unknown_fields::UnknownFields;
use bosun_proto::custom_v1::CustomObject;
use bosun_proto::selector::FieldSelector;
use bosun_proto::{Key, Kind, Object, Resource, api};
use futures::future::BoxFuture;

use crate::api::list::{Selection, selected_name};
use crate::api::operations::{Api, Operations};
use crate::caller::Requester;

/// A call that is not authorized yet.
pub(super) struct Call<'a> {
    pub(super) api: &'a Api,
    pub(super) requester: Requester,
    pub(super) verb: &'static str,
    /// The subresource, or empty.
    pub(super) part: &'static str,
}

/// How a call names a custom kind. An empty version means the preferred one.
#[derive(Clone, Copy)]
struct CustomKind<'a> {
    group: &'a str,
    version: &'a str,
    kind: &'a str,
}

impl<'a> Call<'a> {
    /// For a call that names one object.
    pub(super) async fn named(
        self,
        kind: i32,
        namespace: &str,
        name: &str,
    ) -> Result<(Operations, Key), Refusal> {
        let key = Key::new(kind_of(kind)?, or_default(namespace), name);
        if name.is_empty() {
            return Err(Refusal::BadField("name", "required".into()));
        }
        if key.kind != Kind::CustomObject {
            let wanted = AccessRequest::on_object(self.verb, &key).at(self.part);
            let operations = self.api.authorize(self.requester, &wanted).await?;
            return Ok((operations, key));
        }
        let (custom, name) = custom_name(name).ok_or_else(|| {
            let message = "write KIND.GROUP/NAME or KIND.GROUP/VERSION/NAME for a custom object";
            Refusal::BadField("name", message.into())
        })?;
        self.custom(custom, or_default(namespace), name).await
    }

    /// For a call that carries an object.
    pub(super) async fn sent(self, wire: Option<api::Object>) -> Result<(Operations, Object), Refusal> {
        let object = wire
            .and_then(Object::from_wire)
            .map(without_stray_namespace)
            .ok_or_else(|| {
                Refusal::BadField("object", "required, with exactly one of its kinds set".into())
            })?;
        let key = request_key(&object);
        // A role cannot limit creation to names. Source: Kubernetes.
        let name = if self.verb == "create" {
            ""
        } else {
            object.metadata().name.as_str()
        };
        let Some(sent) = CustomObject::from_object(&object) else {
            let wanted = AccessRequest::on_kind(self.verb, key.kind, &key.namespace, name).at(self.part);
            let operations = self.api.authorize(self.requester, &wanted).await?;
            return Ok((operations, object));
        };
        let custom = CustomKind {
            group: sent.group(),
            version: sent.version(),
            kind: &sent.kind,
        };
        let (operations, placed) = self.custom(custom, or_default(&key.namespace), name).await?;
        sent.check()
            .map_err(|error| Refusal::BadField("object", error.to_string()))?;
        // As in a patch. Pruning would hide a misspelt field.
        let unknown = unknown_fields(&operations.replica().snapshot(), &object);
        UnknownFields::Refuse
            .warnings_or_error(&unknown)
            .map_err(Refusal::BadRequest)?;
        let mut object = object;
        object.metadata_mut().namespace = placed.namespace.to_string();
        Ok((operations, object))
    }

    /// For a call about all objects that it selects.
    pub(super) async fn selected(
        self,
        kind: i32,
        namespace: &str,
        labels: &str,
        fields: &str,
    ) -> Result<(Operations, Selection), Refusal> {
        let kind = kind_of(kind)?;
        if kind != Kind::CustomObject {
            let selection = Selection::parse(kind, namespace, labels, fields)?;
            let wanted = selection.access(self.verb);
            let operations = self.api.authorize(self.requester, &wanted).await?;
            return Ok((operations, selection));
        }
        let mut fields: FieldSelector = fields
            .parse()
            .map_err(|error| Refusal::BadRequest(format!("field selector \"{fields}\": {error}")))?;
        let (api_version, kind_name) = (
            take_term(&mut fields, "apiVersion")?,
            take_term(&mut fields, "kind")?,
        );
        let (group, version) = api_version.split_once('/').unwrap_or((&api_version, ""));
        let custom = CustomKind {
            group,
            version,
            kind: &kind_name,
        };
        let name = if matches!(self.verb, "list" | "watch") {
            selected_name(&fields)
        } else {
            ""
        };
        let (operations, placed) = self.custom(custom, namespace, name).await?;
        let selection = Selection::parse_for(
            kind,
            operations.custom(),
            &placed.namespace,
            labels,
            &fields.to_string(),
        )?;
        Ok((operations, selection))
    }

    /// Authorizes by the group and plural of the definition. If its objects are in no namespace, a role in one does not count.
    fn custom<'b>(
        self,
        custom: CustomKind<'b>,
        namespace: &'b str,
        name: &'b str,
    ) -> BoxFuture<'b, Result<(Operations, Key), Refusal>>
    where
        'a: 'b,
    {
        let CustomKind { group, version, kind } = custom;
        Box::pin(async move {
            let found = self.api.custom_version_of_kind(group, kind, version).await?;
            let found = found.ok_or_else(|| undefined([group, version].join("/").trim_matches('/'), kind))?;
            let key = found.key(namespace, name);
            let wanted = AccessRequest {
                verb: self.verb,
                target: AccessTarget::Object(AccessedObject {
                    group,
                    resource: &found.definition().names().plural,
                    subresource: self.part,
                    namespace: &key.namespace,
                    name,
                }),
            };
            let operations = self.api.authorize(self.requester, &wanted).await?;
            Ok((operations.in_version(found), key))
        })
    }
}

fn or_default(namespace: &str) -> &str {
    if namespace.is_empty() {
        "default"
    } else {
        namespace
    }
}

/// Parses `KIND.GROUP/NAME` or `KIND.GROUP/VERSION/NAME`.
fn custom_name(text: &str) -> Option<(CustomKind<'_>, &str)> {
    let (qualified, rest) = text.split_once('/')?;
    let (kind, group) = qualified.split_once('.')?;
    let (version, name) = rest.split_once('/').unwrap_or(("", rest));
    (!name.is_empty()).then_some((CustomKind { group, version, kind }, name))
}

/// Removes a term that names the custom kind, and returns its value.
fn take_term(fields: &mut FieldSelector, path: &str) -> Result<String, Refusal> {
    let position = fields
        .terms
        .iter()
        .position(|term| term.equal && term.path == path);
    position
        .map(|position| fields.terms.remove(position).value)
        .ok_or_else(|| {
            let message = "must name the custom kind, as in apiVersion=example.com/v1,kind=Widget";
            Refusal::BadField("field_selector", message.into())
        })
}

/// The kind a request names.
fn kind_of(wire: i32) -> Result<Kind, Refusal> {
    api::Kind::try_from(wire)
        .ok()
        .and_then(|kind| Kind::try_from(kind).ok())
        .ok_or_else(|| {
            let known: Vec<_> = Kind::ALL
                .iter()
                .map(|kind| api::Kind::from(*kind).as_str_name())
                .collect();
            Refusal::UnknownKind(format!(
                "kind: {wire} is none of the known kinds; use one of: {}",
                known.join(", ")
            ))
        })
}
