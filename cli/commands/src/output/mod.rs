//! Formats everything that is shown: tables, YAML, ages, colours. Commands decide what to show, this module how.

pub(crate) mod age;
pub(crate) mod difference;
pub(crate) mod format;
pub(crate) mod job_progress;
pub(crate) mod line_prefix;
pub(crate) mod live_lines;
pub(crate) mod names;
pub(crate) mod rows;
pub(crate) mod table;
pub mod terminal;
pub(crate) mod yaml;
