//! Deletes all objects that a query selects.

use crate::client::Client;
use crate::error::{ApiError, ApiRefusal};
use crate::list::Query;
use crate::retry::RetrySafety;
use bosun_proto::{Key, api, meta_v1};

/// A page of deleted objects.
#[derive(Debug)]
pub struct DeletedPart {
    /// Ordered by namespace and name.
    pub items: Vec<DeletedItem>,
    /// Warnings of the server.
    pub warnings: Vec<String>,
    /// The token for the next page; `None` after the last one.
    pub next: Option<String>,
}

/// An object on the page.
#[derive(Debug)]
pub struct DeletedItem {
    /// Which object.
    pub key: Key,
    /// Its uid.
    pub uid: String,
    /// True if it is gone already, false while its deletion goes on; an error if it may not be deleted.
    pub gone: Result<bool, ApiError>,
}

impl Client {
    /// Deletes the next page of objects. The first call has no token, each further one that of the page before.
    pub async fn delete_part(
        &self,
        query: &Query,
        options: &meta_v1::DeleteOptions,
        token: Option<&str>,
    ) -> Result<DeletedPart, ApiError> {
        let request = query.delete_request(options, token.unwrap_or_default());
        // A repeated deletion does no harm.
        let part = self
            .call(RetrySafety::Safe, || {
                let (mut objects, request) = (self.objects(), request.clone());
                async move { objects.delete_collection(request).await }
            })
            .await?;
        let item = |item: api::delete_collection_response::Item| DeletedItem {
            key: query.key(&item.namespace, &item.name),
            uid: item.uid,
            gone: match item.refusal {
                Some(refusal) => Err(ApiError::Refused(Box::new(ApiRefusal::from(refusal)))),
                None => Ok(item.gone),
            },
        };
        Ok(DeletedPart {
            items: part.items.into_iter().map(item).collect(),
            warnings: part.warnings,
            next: Some(part.r#continue).filter(|token| !token.is_empty()),
        })
    }
}
