//! Puts the proxy's path before the absolute paths in a page's links, so that they lead to the pod again. Pure.

use bytes::Bytes;

/// The attributes with links.
const ATTRIBUTES: [&[u8]; 3] = [b"action", b"href", b"src"];

/// Rewrites a page as it arrives, and holds nothing back.
pub(super) struct LinkRewriter {
    /// What follows the first slash of a link.
    inserted: String,
    /// The latest bytes, in lower case: enough for the longest attribute, up to that slash.
    latest: [u8; 10],
}

impl LinkRewriter {
    pub(super) fn new(prefix: &str) -> Self {
        Self {
            inserted: format!("{}/", prefix.trim_start_matches('/')),
            latest: [0; 10],
        }
    }

    /// Rewrites the next part of the page.
    pub(super) fn rewrite(&mut self, chunk: &[u8]) -> Bytes {
        let mut rewritten = Vec::with_capacity(chunk.len());
        for (index, &byte) in chunk.iter().enumerate() {
            // Two slashes begin the name of a host, and a program may have been told its prefix.
            if self.is_after_first_slash()
                && byte != b'/'
                && !chunk[index..].starts_with(self.inserted.as_bytes())
            {
                rewritten.extend_from_slice(self.inserted.as_bytes());
            }
            rewritten.push(byte);
            self.latest[0] = byte.to_ascii_lowercase();
            self.latest.rotate_left(1);
        }
        rewritten.into()
    }

    fn is_after_first_slash(&self) -> bool {
        let [before @ .., b'=', b'"' | b'\'', b'/'] = self.latest.as_slice() else {
            return false;
        };
        ATTRIBUTES.iter().any(|name| {
            before
                .strip_suffix(*name)
                .and_then(<[u8]>::last)
                .is_some_and(u8::is_ascii_whitespace)
        })
    }
}
