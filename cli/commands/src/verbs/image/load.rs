//! Owns `bosun image load`: uploads an archive, writes its LoadedImages, and waits for the copies on other nodes.

use super::archive::Archive;
use crate::command_context::CommandContext;
use crate::output::live_lines::LiveLines;
use crate::output::terminal::print_line;
use anyhow::{Result, bail, ensure};
use bosun_client::{ApiError, Client, PatchKind};
use bosun_core::kinds::loaded_image::{self, REPLACED_AT};
use bosun_proto::Time;
use bosun_proto::images::{UPLOAD_WARNING, image_of};
use bosun_proto::images_v1::{ImageCopy, LoadedImage};
use bosun_proto::{Object, Resource as _};
use serde_json::json;
use std::collections::BTreeMap;
use std::time::Duration;
use tokio::time::{sleep, timeout};

/// How often the progress is read.
const PROGRESS_INTERVAL: Duration = Duration::from_millis(200);

/// Loads the images of an archive. `name` is empty, or replaces the names in the archive.
pub(in crate::verbs) async fn load(
    context: &CommandContext,
    archive: &Archive,
    name: &str,
    labels: &BTreeMap<String, String>,
) -> Result<()> {
    let (client, namespace) = (context.client()?, context.namespace());
    let mut lines = LiveLines::new(context.terminal);
    let parts = || archive.parts(namespace, name);
    let mut upload = Box::pin(client.upload_image(&parts));
    let mut images = loop {
        match timeout(PROGRESS_INTERVAL, &mut upload).await {
            Ok(images) => break images?,
            Err(_) => lines.draw(vec![archive.progress()]),
        }
    };
    lines.clear();
    for image in &mut images {
        if let Some(warning) = image.metadata_mut().annotations.remove(UPLOAD_WARNING) {
            context.terminal.warning(&warning);
        }
        image.metadata_mut().labels.extend(labels.clone());
        write(&client, image, context.now()).await?;
    }
    for image in &images {
        let name = image_of(&image.metadata().name);
        lines.draw(vec![format!("copying {name} to other nodes")]);
        let copies = settled_copies(&client, image).await?;
        lines.clear();
        for copy in copies.iter().filter(|copy| !copy.present) {
            context.terminal.warning(&format!(
                "node {} has no copy of {name}: {}",
                copy.node, copy.problem
            ));
        }
        print_line(&outcome(&name, &copies)?)?;
    }
    Ok(())
}

async fn write(client: &Client, loaded: &LoadedImage, now: Time) -> Result<(), ApiError> {
    let image = Object::from(loaded.clone());
    match client.create(&image, false).await {
        Err(error) if error.is_already_exists() => {
            let mut patch = json!({"spec": image.to_json()["spec"]});
            let metadata = loaded.metadata();
            let stored = client
                .get_as::<LoadedImage>(&metadata.namespace, &metadata.name)
                .await?;
            if loaded_image::spec(&stored).sha256 != loaded_image::spec(loaded).sha256 {
                patch["metadata"] = json!({"annotations": {REPLACED_AT: now}});
            }
            client
                .patch(&image.key(), PatchKind::Merge, &patch, false)
                .await
                .map(drop)
        }
        created => created.map(drop),
    }
}

/// Waits until each chosen node has the archive or has failed. The servers replace a node that dies meanwhile.
async fn settled_copies(client: &Client, written: &LoadedImage) -> Result<Vec<ImageCopy>> {
    let key = written.key();
    let sha256 = |image: &LoadedImage| image.spec.as_ref().map(|spec| spec.sha256.clone());
    loop {
        let stored = client.get_as::<LoadedImage>(&key.namespace, &key.name).await?;
        ensure!(
            sha256(&stored) == sha256(written),
            "another load has replaced image {} meanwhile",
            image_of(&key.name)
        );
        if let Some(status) = &stored.status
            && status.observed_generation == stored.metadata().generation
            && status
                .nodes
                .iter()
                .all(|copy| copy.present || !copy.problem.is_empty())
        {
            return Ok(status.nodes.clone());
        }
        sleep(PROGRESS_INTERVAL).await;
    }
}

/// One copy is enough only if no other node was chosen. Otherwise the others may have failed because its node has died.
fn outcome(name: &str, copies: &[ImageCopy]) -> Result<String> {
    let present = copies.iter().filter(|copy| copy.present);
    let nodes: Vec<&str> = present.map(|copy| copy.node.as_str()).collect();
    match nodes[..] {
        [] => bail!("no node has kept image {name}, so its pods cannot start: load it again"),
        [only] if copies.len() > 1 => bail!(
            "only node {only} has got image {name}, so pods on other nodes cannot start; the nodes keep trying, see `bosun image list`"
        ),
        _ => Ok(format!("image {name} loaded, kept on {}", nodes.join(", "))),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_load_fails_unless_other_nodes_can_get_the_image() {
        for (nodes, succeeds) in [
            ("", false),
            ("-", false),
            ("+", true),
            ("+--", false),
            ("++-", true),
        ] {
            let copy = |mark| ImageCopy {
                present: mark == '+',
                ..ImageCopy::default()
            };
            let copies: Vec<ImageCopy> = nodes.chars().map(copy).collect();
            assert_eq!(outcome("app", &copies).is_ok(), succeeds, "{nodes}");
        }
    }
}
