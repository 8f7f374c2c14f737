//! Keeps an imported CronJob from overwriting another one. Two crontabs with the same file name can give the same names.

use bosun_proto::meta_v1::ObjectMeta;

use crate::field_error::FieldError;
use crate::validation::check::Check;

/// Label of an imported CronJob: what the names of its crontab begin with.
pub const LABEL: &str = "bosun.dev/crontab";
/// Annotation of an imported CronJob: the machine and the file of its crontab.
pub const SOURCE_ANNOTATION: &str = "bosun.dev/crontab-source";

/// The error of an update that comes from another source than the stored CronJob.
pub(super) fn validate_update(old: &ObjectMeta, new: &ObjectMeta) -> Vec<FieldError> {
    let Some(source) = new.annotations.get(SOURCE_ANNOTATION) else {
        return Vec::new();
    };
    let (origin, way_out) = match old.annotations.get(SOURCE_ANNOTATION) {
        Some(stored) if stored != source => (
            format!("comes from {stored}"),
            format!(
                "if the crontab has only moved, run `bosun annotate cronjob {} {SOURCE_ANNOTATION}-`",
                old.name
            ),
        ),
        None if !old.labels.contains_key(LABEL) => (
            "was not imported".to_owned(),
            "to replace the CronJob, delete it".to_owned(),
        ),
        // A stored CronJob may have been imported without a source.
        Some(_) | None => return Vec::new(),
    };
    let message = format!(
        "{source} would overwrite a CronJob that {origin}: to keep both, import with another --name; {way_out}"
    );
    Check::collect(|check| check.forbidden(&format!("metadata.annotations[{SOURCE_ANNOTATION}]"), message))
}
