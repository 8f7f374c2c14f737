//! Owns lines on standard error that are redrawn in place, below everything that is printed for good.

use super::terminal::{Colour, Terminal, eprint_bytes};
use std::io;

/// The width to assume for a terminal that does not tell its own.
const COLUMNS: usize = 80;

/// Lines that are redrawn. They vanish when this is dropped.
#[derive(Debug)]
pub(crate) struct LiveLines {
    terminal: Terminal,
    /// What is on the screen.
    drawn: Vec<String>,
}

impl LiveLines {
    /// Nothing is drawn yet.
    pub(crate) fn new(terminal: Terminal) -> Self {
        Self {
            terminal,
            drawn: Vec::new(),
        }
    }

    /// Whether a person looks at a terminal that can do this.
    pub(crate) fn are_shown(&self) -> bool {
        self.terminal.err && self.terminal.colours
    }

    /// Replaces the lines.
    pub(crate) fn draw(&mut self, lines: Vec<String>) {
        if !self.are_shown() || lines == self.drawn {
            return;
        }
        // A wrapped line would break the redrawing.
        let width = terminal_size::terminal_size_of(io::stderr());
        let width = width
            .map_or(COLUMNS, |(columns, _)| usize::from(columns.0))
            .saturating_sub(1);
        let mut text = self.erasure();
        for line in &lines {
            let cut: String = line.chars().take(width).collect();
            text.push_str(&self.terminal.paint_err(Colour::Dim, &cut));
            text.push('\n');
        }
        self.drawn = lines;
        write(&text);
    }

    /// Takes the lines off the screen, before anything else is printed.
    pub(crate) fn clear(&mut self) {
        if !self.drawn.is_empty() {
            write(&self.erasure());
            self.drawn.clear();
        }
    }

    /// Moves to the first line and clears the screen from there.
    fn erasure(&self) -> String {
        if self.drawn.is_empty() {
            String::new()
        } else {
            format!("\u{1b}[{}A\r\u{1b}[J", self.drawn.len())
        }
    }
}

impl Drop for LiveLines {
    fn drop(&mut self) {
        self.clear();
    }
}

fn write(text: &str) {
    // Without standard error there is nobody to show it to.
    drop(eprint_bytes(text.as_bytes()));
}
