//! Program and arguments of a command that a client wants to run. They can be any bytes, but the first field for them in the schema has strings.

use bytes::Bytes;

use crate::api::DialogueStart;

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
                command: Vec::new(),
                command_bytes: words,
                ..self
            },
        }
    }
}
