//! The Images service.

use bosun_core::access::rbac::AccessRequest;
use bosun_proto::api::images_server::Images;
use bosun_proto::api::{UploadImageRequest, UploadImageResponse};
use bosun_proto::{Key, Kind};
use futures::StreamExt;
use tonic::{Request, Response, Status, Streaming};

use crate::api::operations::Api;
use crate::caller::Requester;
use crate::refusals::status_of;

/// Takes the archives of images over gRPC.
pub(crate) struct ImagesService(pub(crate) Api);

#[tonic::async_trait]
impl Images for ImagesService {
    async fn upload(
        &self,
        request: Request<Streaming<UploadImageRequest>>,
    ) -> Result<Response<UploadImageResponse>, Status> {
        let (requester, _, mut parts) = Requester::of_call(request)?;
        let mut first = parts.message().await?.unwrap_or_default();
        if first.namespace.is_empty() {
            first.namespace = "default".into();
        }
        // The images' names are not known yet. So the audit log names the archive by its digest.
        let archive = Key::new(Kind::LoadedImage, &first.namespace, &first.sha256);
        let wanted = AccessRequest::on_object("create", &archive).at("archive");
        let operations = self.0.authorize(requester, &wanted).await.map_err(status_of)?;
        let images = operations.upload_image(first, parts.boxed()).await?;
        Ok(Response::new(UploadImageResponse { images }))
    }
}
