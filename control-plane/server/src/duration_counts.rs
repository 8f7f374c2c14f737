//! Counts durations by their length, for a histogram.

use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use bosun_core::metrics::MetricsText;

/// The longest duration of each bucket, and the same in seconds, as Prometheus reads it. The last bucket takes all longer ones.
const BUCKETS: [(Duration, &str); 12] = [
    (Duration::from_millis(1), "0.001"),
    (Duration::from_millis(2), "0.002"),
    (Duration::from_millis(5), "0.005"),
    (Duration::from_millis(10), "0.01"),
    (Duration::from_millis(20), "0.02"),
    (Duration::from_millis(50), "0.05"),
    (Duration::from_millis(100), "0.1"),
    (Duration::from_millis(200), "0.2"),
    (Duration::from_millis(500), "0.5"),
    (Duration::from_secs(1), "1"),
    (Duration::from_secs(5), "5"),
    (Duration::MAX, "+Inf"),
];

/// The durations so far.
#[derive(Debug, Default)]
pub(crate) struct DurationCounts {
    counts: [AtomicU64; BUCKETS.len()],
    sum_micros: AtomicU64,
}

impl DurationCounts {
    /// Counts a duration.
    pub(crate) fn add(&self, duration: Duration) {
        let bucket = BUCKETS.iter().position(|(longest, _)| duration <= *longest);
        if let Some(count) = bucket.and_then(|bucket| self.counts.get(bucket)) {
            count.fetch_add(1, Ordering::Relaxed);
        }
        let micros = u64::try_from(duration.as_micros()).unwrap_or(u64::MAX);
        self.sum_micros.fetch_add(micros, Ordering::Relaxed);
    }

    /// Adds the histogram to the metrics.
    pub(crate) fn write(&self, text: &mut MetricsText, name: &str, help: &str) {
        let counts = self.counts.iter().map(|count| count.load(Ordering::Relaxed));
        let labels = BUCKETS.iter().map(|(_, label)| *label);
        let buckets: Vec<(&str, u64)> = labels.zip(counts).collect();
        let sum = Duration::from_micros(self.sum_micros.load(Ordering::Relaxed));
        text.histogram(name, help, &buckets, sum);
    }
}

#[cfg(test)]
mod tests {
    use bosun_core::metrics::MetricsPieces;

    use super::*;

    #[test]
    fn a_duration_is_in_the_first_bucket_that_takes_it() {
        let counts = DurationCounts::default();
        for millis in [1, 3, 5, 60_000] {
            counts.add(Duration::from_millis(millis));
        }
        let mut text = MetricsText::default();
        counts.write(&mut text, "x", "x");
        let text: String = MetricsPieces::new(text).collect();
        for line in [
            r#"x_bucket{le="0.001"} 1"#,
            r#"x_bucket{le="0.002"} 1"#,
            r#"x_bucket{le="0.005"} 3"#,
            r#"x_bucket{le="5"} 3"#,
            r#"x_bucket{le="+Inf"} 4"#,
            "x_sum 60.009",
        ] {
            assert!(text.lines().any(|found| found == line), "{line}: {text}");
        }
    }
}
