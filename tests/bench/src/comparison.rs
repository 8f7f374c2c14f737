//! Repeated measurements of several systems, as a table in Markdown. `scripts/plot-benchmarks` reads this table.

use std::fmt;

/// The name of the program that is measured. Ratios are relative to its medians.
pub(crate) const BOSUN: &str = "Bosun";
/// The name of the program that `--earlier` gives.
pub(crate) const EARLIER: &str = "Earlier Bosun";

/// The samples of each figure and system. The rows of one figure are adjacent, and each row has its samples in ascending order.
#[derive(Default)]
pub(crate) struct Comparison {
    rows: Vec<Row>,
}

struct Row {
    figure: String,
    system: &'static str,
    samples: Vec<f64>,
}

impl Comparison {
    /// Adds a sample. The name of the figure ends with its unit.
    pub(crate) fn add(&mut self, figure: &str, system: &'static str, sample: f64) {
        let index = self.position(figure, system).unwrap_or_else(|| {
            let last = self.rows.iter().rposition(|row| row.figure == figure);
            let index = last.map_or(self.rows.len(), |last| last + 1);
            let row = Row {
                figure: figure.to_owned(),
                system,
                samples: Vec::new(),
            };
            self.rows.insert(index, row);
            index
        });
        self.rows[index].samples.push(sample);
        self.rows[index].samples.sort_by(f64::total_cmp);
    }

    fn position(&self, figure: &str, system: &str) -> Option<usize> {
        self.rows
            .iter()
            .position(|row| row.figure == figure && row.system == system)
    }
}

impl Row {
    fn median(&self) -> f64 {
        let count = self.samples.len();
        f64::midpoint(self.samples[(count - 1) / 2], self.samples[count / 2])
    }
}

impl fmt::Display for Comparison {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(
            formatter,
            "| What | System | Median | Range | Relative to {BOSUN} |"
        )?;
        writeln!(formatter, "|---|---|---|---|---|")?;
        for row in &self.rows {
            let Row {
                figure,
                system,
                samples,
            } = row;
            let base = self
                .position(figure, BOSUN)
                .map(|index| self.rows[index].median());
            let base = base.filter(|base| *base > 0.0 && *system != BOSUN);
            let ratio = base.map_or_else(String::new, |base| rounded(row.median() / base));
            let [median, least, most] = [row.median(), samples[0], samples[samples.len() - 1]].map(rounded);
            writeln!(
                formatter,
                "| {figure} | {system} | {median} | {least} to {most} | {ratio} |"
            )?;
        }
        Ok(())
    }
}

/// A number with about three digits.
fn rounded(number: f64) -> String {
    let decimals = usize::from(number < 100.0) + usize::from(number < 10.0);
    format!("{number:.decimals$}")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rows_are_grouped_by_figure_with_median_range_and_ratio() {
        let mut comparison = Comparison::default();
        for sample in [30.0, 1.0, 2.0] {
            comparison.add("Time, s", BOSUN, sample);
            comparison.add("Failures", BOSUN, 0.0);
        }
        for sample in [400.0, 200.0] {
            comparison.add("Time, s", "Peer", sample);
            comparison.add("Failures", "Peer", sample);
        }
        let text = comparison.to_string();
        let expected = [
            "| Time, s | Bosun | 2.00 | 1.00 to 30.0 |  |",
            "| Time, s | Peer | 300 | 200 to 400 | 150 |",
            "| Failures | Bosun | 0.00 | 0.00 to 0.00 |  |",
            "| Failures | Peer | 300 | 200 to 400 |  |",
        ];
        assert_eq!(text.lines().skip(2).collect::<Vec<_>>(), expected);
    }
}
