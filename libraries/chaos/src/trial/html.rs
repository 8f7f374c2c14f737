//! Draws a report as one HTML file, without scripts and without other files.

use super::report::{Lane, Report, Span};

const STYLE: &str = "
body { font: 15px system-ui, sans-serif; max-width: 70em; margin: 2em auto; padding: 0 1em; color: #1c2128; background: #fff }
table { border-collapse: collapse; width: 100% }
th, td { text-align: left; vertical-align: top; padding: .25em .8em .25em 0 }
th { white-space: nowrap; width: 1% }
.held { color: #1a7f37 } .broken, .fault { color: #c0262d } .untested { color: #9a6700 }
.lane { position: relative; height: 1.5em; background: #f0f2f4 }
.lane div { position: absolute; top: 0; bottom: 0; min-width: 3px; overflow: hidden; white-space: nowrap; font-size: 11px; line-height: 2; color: #fff }
.good { background: #7cc48d } .bad { background: #c0262d }
.axis { display: flex; justify-content: space-between; font-size: 12px }
";

impl Report {
    /// The whole page.
    pub fn html(&self) -> String {
        let (class, verdict) = if self.held {
            ("held", "Everything held")
        } else {
            ("broken", "Not everything held")
        };
        let findings = rows(&self.findings, |finding| {
            let (word, subject, text) = (
                finding.status.word(),
                escaped(&finding.subject),
                escaped(&finding.text),
            );
            format!("<th class={word}>{word}<th>{subject}<td>{text}")
        });
        let lanes = rows(&self.lanes, |lane| self.lane(lane));
        let timeline = rows(&self.timeline, |moment| {
            let (seconds, fault) = (moment.seconds, moment.fault.unwrap_or_default());
            format!(
                "<th>{seconds:.1} s<th class=fault>{fault}<td>{}",
                escaped(&moment.text)
            )
        });
        let (seed, seconds, half) = (self.seed, self.seconds, self.seconds / 2.0);
        format!(
            "<!doctype html>\n<html lang=en>\n<meta charset=utf-8>\n<meta name=viewport content='width=device-width'>\n\
             <title>bosun chaos: {verdict}</title>\n<style>{STYLE}</style>\n<h1 class={class}>{verdict}</h1>\n\
             <p>bosun chaos, seed {seed}\n<table>\n{findings}</table>\n<h2>Timeline</h2>\n\
             <p>Red: a fault, a node that is not ready, a workload below its replicas, or a Job that has failed.\n<table>\n{lanes}\
             <tr><th><td><div class=axis><span>0 s</span><span>{half:.0} s</span><span>{seconds:.0} s</span></div>\n</table>\n\
             <h2>What happened</h2>\n<table>\n{timeline}</table>\n"
        )
    }

    fn lane(&self, lane: &Lane) -> String {
        let bar = |class: &str, span: &Span| {
            let (from, to, label) = (span.from, span.to.unwrap_or(self.seconds), escaped(&span.label));
            let (left, width) = (100.0 * from / self.seconds, 100.0 * (to - from) / self.seconds);
            let text = if lane.name == "faults" { label.as_str() } else { "" };
            format!(
                "<div class={class} style='left:{left:.2}%;width:{width:.2}%' title='{label}: {from:.1} to {to:.1} s'>{text}</div>"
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
