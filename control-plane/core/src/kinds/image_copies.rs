//! The status that LoadedImages and ImagePrefetches share. A controller chooses the nodes, and each node reports about its own entry.

use std::sync::Arc;

use bosun_proto::Object;
use bosun_proto::images::copies;
use bosun_proto::images_v1::{ImageCopies, ImageCopy};
use bosun_proto::node::ImageReport;

use super::{first_few, or_none};

/// The most characters of a node's problem that are stored.
pub const PROBLEM_CHARACTERS_MAX: usize = 1_000;

/// The object with these nodes in its status.
pub fn with_copies(mut object: Object, nodes: Vec<ImageCopy>) -> Object {
    let status = Some(ImageCopies {
        observed_generation: object.metadata().generation,
        nodes,
    });
    match &mut object {
        Object::LoadedImage(image) => Arc::make_mut(image).status = status,
        Object::ImagePrefetch(prefetch) => Arc::make_mut(prefetch).status = status,
        _ => {}
    }
    object
}

/// The object after a node's report. `None` if the report changes nothing, is outdated, or comes from a node that was not chosen.
pub fn after_report(stored: &Object, report: &ImageReport) -> Option<Object> {
    let mut reported = report.copy.clone()?;
    reported.problem = reported.problem.chars().take(PROBLEM_CHARACTERS_MAX).collect();
    let mut nodes = copies(stored).to_vec();
    let entry = nodes.iter_mut().find(|copy| copy.node == reported.node)?;
    if stored.metadata().generation != report.generation || *entry == reported {
        return None;
    }
    *entry = reported;
    Some(with_copies(stored.clone(), nodes))
}

/// The cells with the nodes that have the image, and with the first problem.
pub(super) fn cells(status: Option<&ImageCopies>, generation: i64) -> [String; 2] {
    let copies = status.map_or(&[][..], |status| status.of_generation(generation));
    let present = copies.iter().filter(|copy| copy.present);
    let failed = copies.iter().find(|copy| !copy.problem.is_empty());
    let problem = failed.map(|copy| format!("{}: {}", copy.node, copy.problem));
    [
        first_few(present.map(|copy| copy.node.clone()), "<none>"),
        or_none(&problem.unwrap_or_default()),
    ]
}
