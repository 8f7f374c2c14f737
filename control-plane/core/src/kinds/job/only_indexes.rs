//! The annotation by which an Indexed Job runs only some of its indexes. `bosun retry` sets it.

use bosun_proto::batch_v1::{Job, JobSpec};
use bosun_proto::meta_v1::ObjectMeta;

use super::{Indexes, is_indexed, spec};
use crate::validation::check::Check;

/// The indexes that run: `3,17-19`. A new Job begins with all others completed. Later changes have no effect.
pub const ONLY_INDEXES_ANNOTATION: &str = "bosun.dev/only-indexes";

/// Notes the other indexes of a new Job as completed, so that nothing else has to know the annotation.
pub(super) fn complete_others(job: &mut Job) {
    let skipped = skipped_indexes(job);
    if skipped.is_empty() {
        return;
    }
    let status = job.status.get_or_insert_default();
    status.succeeded = i32::try_from(skipped.len()).unwrap_or(i32::MAX);
    status.completed_indexes = skipped.to_string();
}

/// The indexes that a Job has never run because of its annotation.
pub fn skipped_indexes(job: &Job) -> Indexes {
    let annotations = job.metadata.as_ref().map(|metadata| &metadata.annotations);
    let wanted = annotations.and_then(|annotations| annotations.get(ONLY_INDEXES_ANNOTATION));
    match wanted.map(|text| Indexes::parse(text)) {
        Some(Ok(wanted)) if is_indexed(spec(job)) && !wanted.is_empty() => {
            wanted.others_below(spec(job).completions.unwrap_or(0))
        }
        // Validation refuses what cannot be read.
        Some(_) | None => Indexes::default(),
    }
}

/// Checks the annotation, at the place of the metadata.
pub(in crate::kinds) fn check(check: &mut Check, metadata: &ObjectMeta, spec: &JobSpec) {
    let Some(text) = metadata.annotations.get(ONLY_INDEXES_ANNOTATION) else {
        return;
    };
    let completions = spec.completions.unwrap_or(0);
    let problem = match Indexes::parse(text) {
        Err(malformed) => malformed.to_string(),
        Ok(_) if !is_indexed(spec) => "needs completionMode Indexed".to_owned(),
        Ok(wanted) => match wanted.last() {
            None => "names no index: leave it out to run all".to_owned(),
            Some(last) if last >= completions => {
                format!("there is no index {last}: the Job has {completions} completions")
            }
            Some(_) => return,
        },
    };
    check.invalid(&format!("annotations[{ONLY_INDEXES_ANNOTATION}]"), problem);
}
