//! The CustomKinds service.

use bosun_core::access::rbac::{AccessRequest, AccessTarget};
use bosun_core::kinds::custom_resource_definition::{Definition, version_order};
use bosun_proto::Resource;
use bosun_proto::api::custom_kinds_server::CustomKinds;
use bosun_proto::api::{ListCustomKindsRequest, ListCustomKindsResponse};
use bosun_proto::apiextensions_v1::CustomResourceDefinition;
use tonic::{Request, Response, Status};

use crate::api::operations::Api;
use crate::caller::Requester;
use crate::refusals::status_of;
use crate::replica::Freshness;

/// Tells what discovery and OpenAPI tell, to those who may read these.
pub(crate) struct CustomKindsService(pub(crate) Api);

#[tonic::async_trait]
impl CustomKinds for CustomKindsService {
    async fn list(
        &self,
        request: Request<ListCustomKindsRequest>,
    ) -> Result<Response<ListCustomKindsResponse>, Status> {
        let (requester, _, ListCustomKindsRequest { name }) = Requester::of_call(request)?;
        let wanted = AccessRequest {
            verb: "get",
            target: AccessTarget::Path(if name.is_empty() { "/apis" } else { "/openapi/v3" }),
        };
        let operations = self.0.authorize(requester, &wanted).await.map_err(status_of)?;
        let snapshot = operations
            .snapshot(Freshness::MostRecent)
            .await
            .map_err(status_of)?;
        let definitions = snapshot
            .definitions()
            .filter_map(|definition| published(definition, &name))
            .collect();
        Ok(Response::new(ListCustomKindsResponse { definitions }))
    }
}

/// The public part of a definition, if it serves a version and a request for this name wants it.
fn published(definition: &Definition, wanted: &str) -> Option<CustomResourceDefinition> {
    let name = &definition.object().metadata().name;
    if definition.preferred_version().is_none() || !["", name.as_str()].contains(&wanted) {
        return None;
    }
    let mut published = CustomResourceDefinition::default();
    published.metadata_mut().name.clone_from(name);
    let spec = published.spec.insert(definition.spec().clone());
    spec.conversion = None;
    spec.versions.retain(|version| version.served);
    spec.versions
        .sort_by(|one, other| version_order(&one.name, &other.name));
    if wanted.is_empty() {
        for version in &mut spec.versions {
            version.schema = None;
        }
    }
    Some(published)
}
