//! Server-side apply.

use crate::client::{Client, object_from};
use crate::error::ApiError;
use bosun_proto::{Key, Object, api};
use serde_json::Value;

/// What a manager wants of an object.
#[derive(Clone, Copy, Debug)]
pub struct ServerSideApply<'a> {
    /// The object in Kubernetes JSON, with only the fields that the manager cares about.
    pub document: &'a Value,
    /// The name of the manager.
    pub manager: &'a str,
    /// Take over fields that other managers have set to other values.
    pub force: bool,
    /// Check everything, but store nothing.
    pub dry_run: bool,
}

/// The effect of a server-side apply.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Effect {
    /// It was new.
    Created,
    /// It was changed.
    Changed,
    /// It already had these values, so nothing was written.
    Unchanged,
}

/// An object that was applied.
#[derive(Clone, Debug)]
pub struct Applied {
    /// The object as stored.
    pub object: Object,
    /// What was accepted but will not have the effect its author may expect.
    pub warnings: Vec<String>,
    /// The effect.
    pub effect: Effect,
}

impl Client {
    /// Sets the fields of an object that a manager wants, and creates the object if it does not exist.
    pub async fn server_side_apply(
        &self,
        key: &Key,
        request: ServerSideApply<'_>,
    ) -> Result<Applied, ApiError> {
        let key = crate::in_version(key, request.document["apiVersion"].as_str().unwrap_or_default());
        let request = api::ServerSideApplyRequest {
            kind: api::Kind::from(key.kind).into(),
            namespace: key.namespace.to_string(),
            name: key.name.to_string(),
            document: request.document.to_string().into_bytes().into(),
            field_manager: request.manager.to_owned(),
            force: request.force,
            dry_run: request.dry_run,
        };
        let call = self.call_once(request, |request| {
            let mut objects = self.objects();
            async move { Box::pin(objects.server_side_apply(request)).await }
        });
        let applied = Box::pin(call).await?;
        let effect = match applied.effect() {
            api::server_side_apply_response::Effect::Created => Effect::Created,
            api::server_side_apply_response::Effect::Unchanged => Effect::Unchanged,
            api::server_side_apply_response::Effect::Changed
            | api::server_side_apply_response::Effect::Unspecified => Effect::Changed,
        };
        Ok(Applied {
            object: object_from(applied.object)?,
            warnings: applied.warnings,
            effect,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::ServerSideApply;
    use crate::scripted_server::{ScriptedAnswer, client, pod};
    use serde_json::json;

    #[tokio::test]
    async fn a_server_that_does_not_know_the_call_is_recognised() {
        let (client, _) = client(vec![ScriptedAnswer::Object(pod("a", "1"))]);
        let request = ServerSideApply {
            document: &json!({}),
            manager: "test",
            force: false,
            dry_run: false,
        };
        let error = client.server_side_apply(&pod("a", "1").key(), request).await;
        let error = error.expect_err("the scripted server is an old one");
        assert!(error.is_unknown_call(), "{error:?}");
        assert!(error.to_string().contains("upgrade the servers"), "{error}");
        assert!(
            !client
                .get(&pod("a", "1").key())
                .await
                .is_err_and(|error| error.is_unknown_call())
        );
    }
}
