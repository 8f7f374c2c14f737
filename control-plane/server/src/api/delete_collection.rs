//! Deletes all objects of a selection, page by page.

use std::collections::BTreeSet;

use bosun_core::admission::DeleteRequest;
use bosun_core::refusal::Refusal;
use bosun_core::state::NO_REQUEST;
use bosun_proto::Object;
use bosun_proto::meta_v1::{DeleteOptions, Preconditions};
use futures::future::join_all;

use super::list::{self, PageStart, Selection};
use super::object_operations::Written;
use super::operations::Operations;
use crate::replica::Freshness;

/// How many objects are deleted at the same time. Their commands share few entries of the log.
const DELETED_AT_ONCE_MAX: usize = 500;

/// What one page of deletions did.
#[derive(Debug)]
pub(crate) struct DeletedPage {
    /// Each object as it was, with true if it is gone already, or the reason why it may not be deleted.
    pub(crate) objects: Vec<(Object, Result<bool, Refusal>)>,
    /// What was accepted but will not have the effect its author may expect.
    pub(crate) warnings: BTreeSet<String>,
    /// Continues with the next page; empty after the last one.
    pub(crate) continue_token: String,
}

impl Operations {
    /// Deletes the next objects of a selection, each with a command of its own. So an object that changes constantly or
    /// may not be deleted does not hold up the others.
    pub(crate) async fn delete_collection(
        &self,
        selection: &Selection,
        options: &DeleteOptions,
        start: Option<&PageStart>,
    ) -> Result<DeletedPage, Refusal> {
        let freshness = start.map_or(Freshness::MostRecent, |start| {
            Freshness::NotOlderThan(start.version)
        });
        let snapshot = freshness.snapshot(self.replica()).await?;
        // A dead conversion webhook must not block a deletion that can do without it.
        let page = if selection.reads_content() {
            self.page(&snapshot, selection, DELETED_AT_ONCE_MAX, start)
                .await?
        } else {
            list::page(&snapshot, selection, DELETED_AT_ONCE_MAX, start)
        };
        let deletions = page.items.into_iter().map(|object| async {
            let request = request_for(&object, options);
            // A repeated request finds the remaining objects, so it needs no id.
            let end = self.delete_unconverted(NO_REQUEST, &request).await;
            (object, end)
        });
        let mut part = DeletedPage {
            objects: Vec::new(),
            warnings: BTreeSet::new(),
            continue_token: page.continue_token,
        };
        for (object, end) in join_all(deletions).await {
            match end {
                Ok(Written { gone, warnings, .. }) => {
                    part.warnings.extend(warnings);
                    part.objects.push((object, Ok(gone)));
                }
                // Deleted meanwhile, most likely together with its owner.
                Err(Refusal::NotFound(_)) => {}
                Err(
                    refusal @ (Refusal::NotLed(_)
                    | Refusal::Overloaded(_)
                    | Refusal::Unavailable(_)
                    | Refusal::Undecided(_)),
                ) => {
                    return Err(refusal);
                }
                Err(refusal) => part.objects.push((object, Err(refusal))),
            }
        }
        Ok(part)
    }
}

/// Deletes exactly this object, not a later one with the same name.
fn request_for(object: &Object, options: &DeleteOptions) -> DeleteRequest {
    let mut options = options.clone();
    let uid = &object.metadata().uid;
    let preconditions: &mut Preconditions = options.preconditions.get_or_insert_default();
    preconditions.uid.get_or_insert_with(|| uid.clone());
    DeleteRequest {
        key: object.key(),
        options,
    }
}
