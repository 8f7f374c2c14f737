//! Program and arguments of a command that a client wants to run. They can be any bytes, but the first field for them in the schema has strings.

use bytes::Bytes;

use crate::api::DialogueStart;

/// Stands in `command` if the real one is in `command_bytes`, which older servers and agents ignore. They find no program of this name and show it in
/// their error, instead of running a command with changed arguments.
const NOT_TEXT: &str = "(arguments that are not valid UTF-8 need newer servers and agents)";

impl DialogueStart {
    /// Program and arguments.
    pub fn words(&self) -> Vec<Bytes> {
        if self.command_bytes.is_empty() {
            self.command.iter().cloned().map(Bytes::from).collect()
        } else {
            self.command_bytes.clone()
        }
    }

    /// Sets program and arguments.
    #[must_use]
    pub fn with_words(self, words: Vec<Bytes>) -> Self {
        let text = words.iter().map(|word| String::from_utf8(word.to_vec()));
        match text.collect() {
            Ok(command) => Self {
                command,
                command_bytes: Vec::new(),
                ..self
            },
            Err(_) => Self {
                command: vec![NOT_TEXT.to_owned()],
                command_bytes: words,
                ..self
            },
        }
    }
}
