//! Shows a run: on a terminal as a block of status lines below the pods' output, elsewhere as one line for each change.

use super::progress::Progress;
use super::summary;
use crate::output::line_prefix::Prefixer;
use crate::output::live_lines::LiveLines;
use crate::output::terminal::{Colour, Terminal, print_bytes};
use crate::verbs::pod_problems;
use anyhow::Result;
use bosun_proto::Time;
use bosun_proto::core_v1::Pod;
use std::collections::{BTreeMap, BTreeSet};

/// How many status lines are shown at most.
const BLOCK_LINES_MAX: usize = 12;

/// Shows the progress of a run.
#[derive(Debug)]
pub(super) struct StatusDisplay {
    terminal: Terminal,
    prefixer: Prefixer,
    /// The last line printed about each root object, and about each object with a problem.
    said: BTreeMap<String, String>,
    /// The messages about unused images that were printed.
    unused_images: BTreeSet<String>,
    block: LiveLines,
}

impl StatusDisplay {
    pub(super) fn new(terminal: Terminal) -> Self {
        Self {
            terminal,
            prefixer: Prefixer::default(),
            said: BTreeMap::new(),
            unused_images: BTreeSet::new(),
            block: LiveLines::new(terminal),
        }
    }

    /// Whether status is redrawn in place.
    pub(super) fn is_live(&self) -> bool {
        self.block.are_shown()
    }

    /// Prints a pod's output.
    pub(super) fn output(&mut self, name: &str, chunk: &[u8]) -> Result<()> {
        self.clear();
        let prefix = self.terminal.paint(Colour::Cyan, &format!("{name} | "));
        let lines = self.prefixer.lines(&prefix, chunk);
        Ok(print_bytes(&lines)?)
    }

    /// Prints a line that stays.
    pub(super) fn note(&mut self, line: &str) {
        self.clear();
        self.terminal.note(line);
    }

    /// Says that a pod runs without its image, if it does. Pods with the same image share one line.
    pub(super) fn unused_image(&mut self, pod: &Pod) {
        if let Some(unused) = pod_problems::unused_image(pod)
            && self.unused_images.insert(unused.message.clone())
        {
            self.clear();
            pod_problems::tell_unused_image(self.terminal, pod, &unused);
        }
    }

    /// Brings the status up to date.
    pub(super) fn status(&mut self, progress: &Progress, now: Time) {
        self.news(progress);
        if self.is_live() {
            self.draw(progress, now);
        }
    }

    /// Says what has changed, once: without a live block every root's line, in any case what is in trouble.
    fn news(&mut self, progress: &Progress) {
        let mut news = Vec::new();
        for root in progress.roots() {
            for (name, why) in summary::troubles(progress, root) {
                let line = format!("{name}: {why}");
                news.push((name, line));
            }
            if !self.is_live() {
                news.push((root.metadata().uid.clone(), summary::line(progress, root)));
            }
        }
        for (about, line) in news {
            if self.said.get(&about) != Some(&line) {
                self.note(&line);
                self.said.insert(about, line);
            }
        }
    }

    fn draw(&mut self, progress: &Progress, now: Time) {
        let mut lines: Vec<String> = progress
            .roots()
            .map(|root| summary::timed_line(progress, root, now))
            .collect();
        let more = lines.len().saturating_sub(BLOCK_LINES_MAX);
        lines.truncate(BLOCK_LINES_MAX);
        lines.extend((more > 0).then(|| format!("... and {more} more")));
        self.block.draw(lines);
    }

    /// Takes the block off the screen, before anything else is printed and at the end.
    pub(super) fn clear(&mut self) {
        self.block.clear();
    }
}
