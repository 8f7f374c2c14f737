//! Draws a report as one HTML file, without scripts and without other files.

use super::choices::CHOICES;
use super::report::{Lane, Report, Span};

/// How many marks the time axis has at most.
const MARKS_MAX: u32 = 12;

const STYLE: &str = "
body { font: 15px system-ui, sans-serif; max-width: 70em; margin: 2em auto; padding: 0 1em; color: #1c2128; background: #fff }
table { border-collapse: collapse; width: 100% }
th, td { text-align: left; vertical-align: top; padding: .25em .8em .25em 0 }
th { white-space: nowrap; width: 1% }
.held { color: #1a7f37 } .broken, .fault { color: #c0262d } .untested { color: #9a6700 }
.lane { position: relative; height: 1.5em; background: #f0f2f4 }
.lane div { position: absolute; top: 0; bottom: 0; min-width: 3px }
.good { background: #7cc48d } .bad { background: #c0262d }
.axis { position: relative; height: 1.5em; overflow: hidden; font-size: 12px }
.axis span { position: absolute; padding-left: 2px; border-left: 1px solid }
td, code { overflow-wrap: anywhere }
@media (max-width: 40em) { th { display: inline-block; width: auto; padding-bottom: 0 } td, tr { display: block } }
";

impl Report {
    /// The whole page.
    pub fn html(&self) -> String {
        let (class, verdict) = (self.status.word(), self.status.headline());
        let findings = rows(&self.findings, |finding| {
            let (word, subject, text) = (
                finding.status.word(),
                escaped(&finding.subject),
                escaped(&finding.text),
            );
            format!("<th class={word}>{word}<th>{subject}<td>{text}")
        });
        let lanes = rows(&self.drawn_lanes(), |lane| self.lane(lane));
        let timeline = rows(&self.timeline, |moment| {
            let (seconds, fault) = (moment.seconds, moment.fault.unwrap_or_default());
            format!(
                "<th>{seconds:.1} s<th class=fault>{fault}<td>{}",
                escaped(&moment.text)
            )
        });
        let (command, axis) = (escaped(&self.command), self.axis());
        format!(
            "<!doctype html>\n<html lang=en>\n<meta charset=utf-8>\n<meta name=viewport content='width=device-width'>\n\
             <title>bosun chaos: {verdict}</title>\n<style>{STYLE}</style>\n<h1 class={class}>{verdict}</h1>\n\
             <p><code>{command}</code>\n<table>\n{findings}</table>\n<h2>Timeline</h2>\n\
             <p>Red: a fault, a machine or Service that is down, missing replicas, a lost pod, or a failed Job.\n<table>\n{lanes}\
             <tr><th>seconds<td><div class=axis>{axis}</div>\n</table>\n\
             <h2>What happened</h2>\n<table>\n{timeline}</table>\n"
        )
    }

    /// Each kind of fault gets its own lane, because a short bar has no room for a label. The machines come next.
    fn drawn_lanes(&self) -> Vec<Lane> {
        let (faults, others) = self.lanes.split_first().expect("the faults have a lane");
        let kinds = CHOICES.into_iter().map(|choice| Lane {
            name: choice.name.into(),
            good: Vec::new(),
            bad: faults
                .bad
                .iter()
                .filter(|span| span.label == choice.name)
                .cloned()
                .collect(),
        });
        let mut others = others.to_vec();
        others.sort_by_key(|lane| !lane.name.starts_with("server/"));
        kinds.filter(|lane| !lane.bad.is_empty()).chain(others).collect()
    }

    /// Marks at round numbers of seconds. The last one leaves room for its label.
    fn axis(&self) -> String {
        let mut steps = (0..9).flat_map(|power| [1.0, 2.0, 5.0].map(|digit: f64| digit * 10_f64.powi(power)));
        let step = steps
            .find(|step| step * f64::from(MARKS_MAX) >= self.seconds)
            .unwrap_or(self.seconds);
        let times = (0..MARKS_MAX)
            .map(|mark| f64::from(mark) * step)
            .filter(|time| *time < 0.95 * self.seconds);
        let marks: Vec<String> = times
            .map(|time| {
                format!(
                    "<span style='left:{:.2}%'>{time:.0}</span>",
                    100.0 * time / self.seconds
                )
            })
            .collect();
        marks.concat()
    }

    fn lane(&self, lane: &Lane) -> String {
        let bar = |class: &str, span: &Span| {
            let (from, to, label) = (span.from, span.to.unwrap_or(self.seconds), escaped(&span.label));
            let (left, width) = (100.0 * from / self.seconds, 100.0 * (to - from) / self.seconds);
            format!(
                "<div class={class} style='left:{left:.2}%;width:{width:.2}%' title='{label}: {from:.1} to {to:.1} s'></div>"
            )
        };
        let good = lane.good.iter().map(|span| bar("good", span));
        let bars: String = good.chain(lane.bad.iter().map(|span| bar("bad", span))).collect();
        format!("<th>{}<td><div class=lane>{bars}</div>", escaped(&lane.name))
    }
}

fn rows<T>(items: &[T], cells: impl Fn(&T) -> String) -> String {
    items
        .iter()
        .flat_map(|item| ["<tr>".to_owned(), cells(item), "\n".to_owned()])
        .collect()
}

fn escaped(text: &str) -> String {
    text.replace('&', "&amp;")
        .replace('<', "&lt;")
        .replace('\'', "&#39;")
}
