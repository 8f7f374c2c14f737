//! What this process uses, by the names that most programs have for it.

use std::path::Path;

use bosun_core::metrics::{MetricType, MetricsText};
use bosun_host::{Disk, OpenMode, read_fully};

/// Both files are shorter.
const FILE_BYTES_MAX: usize = 4 << 10;
/// The fields of /proc/self/stat with the processor time, counted from the one after the name of the program. Source: proc(5).
const PROCESSOR_TIMES: std::ops::Range<usize> = 11..13;
/// Linux gives times to programs in hundredths of a second.
const TICKS_PER_SECOND: u64 = 100;

/// Adds the metrics. Without /proc, there are none.
pub(super) fn write(disk: &dyn Disk, text: &mut MetricsText) {
    if let Some(ticks) = read(disk, "/proc/self/stat").and_then(|stat| processor_ticks(&stat)) {
        let help = "CPU time that the process has used.";
        if let Some(mut samples) = text.metric("process_cpu_seconds_total", MetricType::Counter, help) {
            let (seconds, rest) = (ticks / TICKS_PER_SECOND, ticks % TICKS_PER_SECOND);
            samples.add(&[], format_args!("{seconds}.{rest:02}"));
        }
    }
    if let Some(kibibytes) = read(disk, "/proc/self/status").and_then(|status| resident_kibibytes(&status)) {
        let help = "Resident memory of the process.";
        text.gauge("process_resident_memory_bytes", help, kibibytes * 1_024);
    }
}

/// The content of a file whose length the kernel does not know.
fn read(disk: &dyn Disk, path: &str) -> Option<String> {
    let file = disk.open(Path::new(path), OpenMode::Read).ok()?;
    let mut content = vec![0; FILE_BYTES_MAX];
    let length = read_fully(&*file, 0, &mut content).ok()?;
    content.truncate(length);
    String::from_utf8(content).ok()
}

fn processor_ticks(stat: &str) -> Option<u64> {
    // The name is in brackets and may contain anything.
    let (_, fields) = stat.rsplit_once(") ")?;
    let fields: Vec<&str> = fields.split(' ').collect();
    let times = fields.get(PROCESSOR_TIMES)?.iter();
    times.map(|ticks| ticks.parse::<u64>().ok()).sum()
}

fn resident_kibibytes(status: &str) -> Option<u64> {
    let line = status.lines().find_map(|line| line.strip_prefix("VmRSS:"))?;
    line.trim().strip_suffix(" kB")?.parse().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn files_of_the_kernel_are_read() {
        let stat = "42 (a) b) S 1 42 42 0 -1 4194560 900 0 3 0 250 51 7 7 20 0 9 0 100 200 300";
        assert_eq!(processor_ticks(stat), Some(301));
        assert_eq!(processor_ticks(""), None);
        let status = "Name:\tbosun\nVmHWM:\t   30000 kB\nVmRSS:\t   26048 kB\n";
        assert_eq!(resident_kibibytes(status), Some(26_048));
        assert_eq!(resident_kibibytes("Name:\tx\n"), None);
    }
}
