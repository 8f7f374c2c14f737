//! The tables of `bosun history`: one row for each run or, with `--due-times`, for each answer to due times.

use crate::output::table::Table;
use bosun_client::{Client, LogOptions};
use bosun_core::job_records::{self, COLUMNS, PARAMETERS_COLUMN};
use bosun_core::kinds::age;
use bosun_proto::Time;
use bosun_proto::records_v1::JobRecord;
use futures::{StreamExt as _, stream};
use std::time::Duration;
use tokio::time::timeout;

/// The last lines of this many runs are shown.
const QUOTED_RUNS_MAX: usize = 100;
/// How many of them are read at once.
const READS_MAX: usize = 8;
/// The table goes without a line that takes longer, for example because its node is silent.
const READ_TIMEOUT: Duration = Duration::from_secs(3);
/// The most of a line that the table shows, in characters.
const LINE_CHARS_MAX: usize = 120;

/// Which columns a table has.
#[derive(Clone, Copy)]
pub(super) struct Layout {
    pub(super) is_wide: bool,
    pub(super) has_namespaces: bool,
}

impl Layout {
    fn row(self, namespace: &str, cells: impl IntoIterator<Item = String>) -> Vec<String> {
        let first = self.has_namespaces.then(|| namespace.to_owned());
        first.into_iter().chain(cells).collect()
    }
}

/// `last_lines` has the output of the first records, if the table shows it.
pub(super) fn runs(records: &[JobRecord], last_lines: &[String], layout: Layout, now: Time) -> Table {
    let has_parameters = records.iter().any(|record| !record.parameters.is_empty());
    let shown = |name: &str, cells: Vec<String>, last: Option<&str>| {
        let cells = COLUMNS.iter().zip(cells).filter(|(column, _)| {
            layout.is_wide || !column.wide || (has_parameters && column.name == PARAMETERS_COLUMN)
        });
        let cells = cells.map(|(_, text)| text).chain(last.map(str::to_owned));
        std::iter::once(name.to_owned()).chain(cells).collect::<Vec<_>>()
    };
    let headings = COLUMNS.iter().map(|column| column.name.to_owned()).collect();
    let headings = shown("Job", headings, last_lines.first().map(|_| "Last Line"));
    let mut table = Table::new(layout.row("Namespace", headings));
    for (place, record) in records.iter().enumerate() {
        let metadata = record.metadata.clone().unwrap_or_default();
        let line = last_lines.get(place).map(String::as_str);
        let cells = shown(&metadata.name, job_records::cells(record, now), line);
        table.push(layout.row(&metadata.namespace, cells));
    }
    table
}

/// The last line of output of the first runs, as far as the caller may read it.
pub(super) async fn last_lines(client: &Client, records: &[JobRecord]) -> Vec<String> {
    let reads = records.iter().take(QUOTED_RUNS_MAX).map(async |record| {
        let line = timeout(READ_TIMEOUT, last_line(client, record)).await;
        line.ok().flatten().unwrap_or_else(|| "<none>".to_owned())
    });
    stream::iter(reads).buffered(READS_MAX).collect().await
}

async fn last_line(client: &Client, record: &JobRecord) -> Option<String> {
    let namespace = &record
        .metadata
        .as_ref()
        .filter(|_| !record.pod.is_empty())?
        .namespace;
    let options = LogOptions {
        // The very last lines may be empty.
        tail_lines: Some(5),
        ..LogOptions::of(namespace, &record.pod, "")
    };
    let mut output = client.logs(options).await.ok()?;
    let mut bytes = Vec::new();
    while let Some(chunk) = output.next().await.ok()? {
        bytes.extend_from_slice(&chunk);
    }
    let text = String::from_utf8_lossy(&bytes);
    let line = text
        .rsplit(['\n', '\r'])
        .map(str::trim)
        .find(|line| !line.is_empty())?;
    Some(line.chars().take(LINE_CHARS_MAX).collect())
}

/// What has become of due times, the latest first. Jobs without a CronJob had none.
pub(super) fn due_times(records: &[JobRecord], layout: Layout) -> Table {
    let headings = ["CronJob", "Due", "Until", "Times", "Result", "Job", "Why"];
    let mut table = Table::new(layout.row("Namespace", headings.map(str::to_owned)));
    let mut dated: Vec<&JobRecord> = records
        .iter()
        .filter(|record| !record.due_time.is_empty())
        .collect();
    dated.sort_by_cached_key(|record| std::cmp::Reverse(record.due_time.parse::<Time>().ok()));
    for record in dated {
        let metadata = record.metadata.clone().unwrap_or_default();
        let stretch = record.due_times.clone().filter(|stretch| stretch.count > 1);
        let times = stretch.as_ref().map_or_else(
            || "1".to_owned(),
            |stretch| format!("{}{}", if stretch.estimated { "~" } else { "" }, stretch.count),
        );
        let why = match record.wait_seconds.filter(|seconds| *seconds > 1) {
            Some(seconds) if record.message.is_empty() => format!("it waited {}", age::duration(seconds)),
            Some(_) | None => record.message.clone(),
        };
        let cells = [
            record.cron_job.clone(),
            record.due_time.clone(),
            stretch.map(|stretch| stretch.last).unwrap_or_default(),
            times,
            record.result.clone(),
            metadata.name,
            why,
        ];
        let cells = cells.map(|cell| {
            if cell.is_empty() {
                "<none>".to_owned()
            } else {
                cell
            }
        });
        table.push(layout.row(&metadata.namespace, cells));
    }
    table
}
