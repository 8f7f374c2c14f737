//! What a run came to, and the text in which its process tells that to people and to the sweep.

use std::fmt;

const BROKEN: &str = "broken: ";
const REACHED: &str = "reached: ";
const TRACE: &str = "trace: ";
/// Begins each line that explains a broken invariant.
const INDENT: &str = "    ";

/// An invariant that does not hold.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Broken {
    pub(crate) invariant: String,
    pub(crate) why: String,
}

impl Broken {
    pub(crate) fn new(invariant: &str, why: impl fmt::Display) -> Self {
        Self {
            invariant: invariant.to_owned(),
            why: why.to_string(),
        }
    }
}

impl fmt::Display for Broken {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(formatter, "{BROKEN}{}", self.invariant)?;
        let mut lines = self.why.lines();
        lines.try_for_each(|line| writeln!(formatter, "{INDENT}{line}"))
    }
}

/// The result of one run.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct Report {
    pub(crate) broken: Vec<Broken>,
    /// The names of the rare paths that the run took.
    pub(crate) reached: Vec<String>,
    /// The sum of the trace. It is printed last, so `None` means that the run did not get to its end.
    pub(crate) trace: Option<String>,
}

impl Report {
    /// The first broken invariant.
    pub(crate) fn failure(&self) -> Option<&Broken> {
        self.broken.first()
    }

    /// Reads a printed report, and ignores the lines around it.
    pub(crate) fn parse(output: &str) -> Self {
        let mut report = Self::default();
        for line in output.lines() {
            if let Some(invariant) = line.strip_prefix(BROKEN) {
                report.broken.push(Broken::new(invariant, ""));
            } else if let Some(paths) = line.strip_prefix(REACHED) {
                report.reached = paths.split_whitespace().map(str::to_owned).collect();
            } else if let Some(sum) = line.strip_prefix(TRACE) {
                report.trace = Some(sum.to_owned());
            } else if let Some((why, broken)) = line.strip_prefix(INDENT).zip(report.broken.last_mut()) {
                broken.why.extend([why, "\n"]);
            }
        }
        report
    }
}

impl fmt::Display for Report {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        for broken in &self.broken {
            write!(formatter, "{broken}")?;
        }
        writeln!(formatter, "{REACHED}{}", self.reached.join(" "))?;
        self.trace
            .iter()
            .try_for_each(|sum| write!(formatter, "{TRACE}{sum}"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_printed_report_is_read_back() {
        let report = Report {
            broken: vec![Broken::new("order: one", "trace: two\nlines\n")],
            reached: vec!["Pause".to_owned(), "Servers(3)".to_owned()],
            trace: Some("1 of 2 events".to_owned()),
        };
        assert_eq!(
            Report::parse(&format!("Shape {{\n    nodes: 1\n}}\n{report}")),
            report
        );
    }
}
