//! The columns of records, for `bosun history` and kubectl.

use bosun_proto::core_v1::RunUsage;
use bosun_proto::records_v1::JobRecord;
use bosun_proto::scalars::Time;

use crate::kinds::cron_job::parameters;
use crate::kinds::{Column, age, or_none};

/// The column with the parameters.
pub const PARAMETERS_COLUMN: &str = "Parameters";

/// The columns after the name. New ones go last, because scripts count columns.
pub const COLUMNS: &[Column] = &[
    Column::new("Due"),
    Column::new("Started"),
    Column::new("Duration"),
    Column::new("Result"),
    Column::new("Exit Code"),
    Column::new("Node"),
    Column::wide("Reason"),
    Column::wide("Pod"),
    Column::wide("Waited"),
    Column::wide("Ran"),
    Column::wide("CPU"),
    Column::new("Attempts"),
    Column::new("Memory"),
    Column::new("Cause"),
    Column::wide(PARAMETERS_COLUMN),
];

/// The cells for [`COLUMNS`].
pub fn cells(record: &JobRecord, now: Time) -> Vec<String> {
    let (start, end) = (record.start_time, record.end_time);
    let measured = record.usage.filter(|usage| usage.peak_memory_bytes > 0);
    let is_partial = |usage: &RunUsage| usage.sampled || record.unmeasured_pods > 0;
    let cells = [
        Some(record.due_time.clone()),
        start.map(|start| format!("{} ago", age::since(Some(start), now))),
        start.zip(end).map(|(start, end)| age::since(Some(start), end)),
        Some(record.result.clone()),
        record.exit_code.map(|code| code.to_string()),
        Some(record.node.clone()),
        Some(record.reason.clone()),
        Some(record.pod.clone()),
        record.wait_seconds.map(age::duration),
        record.usage.map(|usage| time_in_words(usage.duration_millis)),
        measured.map(|usage| {
            let mark = if is_partial(&usage) { ">=" } else { "" };
            format!("{mark}{}", time_in_words(usage.cpu_millis))
        }),
        (record.attempts > 0).then(|| record.attempts.to_string()),
        measured.map(|usage| {
            let mark = match (is_partial(&usage), usage.memory_is_upper_bound) {
                (true, true) => "~",
                (true, false) => ">=",
                (false, true) => "<=",
                (false, false) => "",
            };
            format!(
                "{mark}{}",
                bytes_in_words(usage.peak_memory_bytes).replace(' ', "")
            )
        }),
        Some(cause(record).to_owned()),
        Some(parameters::in_words(&record.parameters)),
    ];
    cells.map(|cell| or_none(&cell.unwrap_or_default())).into()
}

/// The cause of the Job's failure says nothing about a run that is complete after all.
fn cause(record: &JobRecord) -> &str {
    match &record.lost_work {
        Some(work) if work.twice > 0 => "RanTwice",
        Some(work) if record.result == "Complete" && work.unknown > 0 && work.result.is_empty() => {
            "MayHaveRunTwice"
        }
        Some(work) if record.result == "Complete" && work.unknown > 0 => "Resolved",
        Some(_) if record.result == "Complete" => "",
        Some(_) | None => &record.cause,
    }
}

/// Such as `104ms`, `3.2s` or `5m10s`.
pub fn time_in_words(millis: i64) -> String {
    match millis {
        ..1_000 => format!("{millis}ms"),
        1_000..60_000 => format!("{}.{}s", millis / 1_000, millis % 1_000 / 100),
        60_000.. => age::duration(millis / 1_000),
    }
}

/// Such as `900 MiB` or `1.5 GiB`, rounded up.
pub fn bytes_in_words(bytes: i64) -> String {
    let bytes = bytes.max(0).cast_unsigned();
    let tenths = bytes.saturating_mul(10).div_ceil(1 << 30);
    match (bytes.div_ceil(1 << 20), tenths % 10) {
        (mebibytes @ ..1_024, _) => format!("{mebibytes} MiB"),
        (_, 0) => format!("{} GiB", tenths / 10),
        (_, tenth) => format!("{}.{tenth} GiB", tenths / 10),
    }
}
