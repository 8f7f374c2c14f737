//! Finds the image of a container. Pulls it if the policy says so.

use super::{Engine, FoundImage, Shared};
use crate::prepare::{Preparation, PrepareError, Prepared, PullPolicy};

/// The image for a container.
pub(super) struct PreparedImage {
    /// The answer to the agent.
    pub(super) prepared: Prepared,
    /// The image was pulled for this container and has no other name, so nobody else needs it to stay.
    pub(super) is_new: bool,
}

impl<E: Engine> Shared<E> {
    /// The image of a container, which is pulled if the policy says so.
    pub(super) async fn prepare_image(
        &self,
        preparation: &Preparation,
    ) -> Result<PreparedImage, PrepareError> {
        let before = self.find_image(&preparation.image).await?;
        match (preparation.pull, before) {
            (PullPolicy::Never | PullPolicy::IfMissing, Some(found)) => Ok(PreparedImage {
                prepared: prepared(found),
                is_new: false,
            }),
            (PullPolicy::Never, None) => Err(PrepareError::NoImage),
            (PullPolicy::IfMissing | PullPolicy::Always, before) => {
                self.pull_image(preparation, before).await
            }
        }
    }

    /// Pulls an image. `before` is the image that had this name before.
    async fn pull_image(
        &self,
        preparation: &Preparation,
        before: Option<FoundImage>,
    ) -> Result<PreparedImage, PrepareError> {
        let name = &preparation.image;
        let begun = self.host.clock.instant();
        let mut pulled = Ok(());
        for credential in preparation.attempts() {
            pulled = self.engine.pull_image(name, credential).await;
            if pulled.is_ok() {
                break;
            }
        }
        pulled.map_err(|failure| PrepareError::failed_pull(failure.into_message(), before.is_some()))?;
        let found = self.find_image(name).await?;
        let found =
            found.ok_or_else(|| PrepareError::Pull("the image was pulled but cannot be found".to_owned()))?;
        let is_another = before.is_none_or(|before| before.id != found.id);
        Ok(PreparedImage {
            is_new: is_another && found.names <= 1,
            prepared: Prepared {
                pulled_in: Some(self.host.clock.instant().saturating_duration_since(begun)),
                ..prepared(found)
            },
        })
    }

    async fn find_image(&self, name: &str) -> Result<Option<FoundImage>, PrepareError> {
        let found = self.engine.find_image(name).await;
        found.map_err(|failure| PrepareError::Other(failure.into_message()))
    }
}

/// What the agent needs to know about an image.
fn prepared(found: FoundImage) -> Prepared {
    Prepared {
        image_id: found.id,
        image_user: found.user,
        ..Prepared::default()
    }
}
