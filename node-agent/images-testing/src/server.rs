//! As much HTTP/1.1 as a registry for tests needs: one request for each connection. Unlike a library, it can break off a response.

use std::collections::BTreeMap;
use std::io::{self, BufRead as _, BufReader, Read, Write};

/// A request that a test may answer itself.
#[derive(Clone, Debug)]
pub struct HttpRequest {
    /// Such as `GET`.
    pub method: String,
    /// Without the query.
    pub path: String,
    /// Without the `?`, and still encoded.
    pub query: String,
    /// By their names in lower case.
    pub headers: BTreeMap<String, String>,
    /// The body, as text.
    pub body: String,
}

impl HttpRequest {
    pub(crate) fn read(stream: &mut dyn Read) -> io::Result<Self> {
        let mut stream = BufReader::new(stream);
        if !stream.fill_buf()?.first().is_some_and(u8::is_ascii_uppercase) {
            return Err(io::Error::other("not HTTP"));
        }
        let mut lines = stream.by_ref().lines().map_while(Result::ok);
        let first = lines.next().unwrap_or_default();
        let header = |line: String| {
            line.split_once(':')
                .map(|(name, value)| (name.to_lowercase(), value.trim().to_owned()))
        };
        let headers: BTreeMap<_, _> = lines.map_while(header).collect();
        let length = headers
            .get("content-length")
            .map_or(0, |length| length.parse().unwrap());
        let mut words = first
            .split([' ', '?'])
            .take_while(|word| !word.starts_with("HTTP/"));
        let mut word = || words.next().unwrap_or_default().to_owned();
        Ok(Self {
            method: word(),
            path: word(),
            query: word(),
            headers,
            body: io::read_to_string(stream.take(length))?,
        })
    }
}

/// A response.
#[derive(Clone, Debug)]
pub struct Reply {
    status: u16,
    headers: BTreeMap<String, String>,
    pub(crate) body: Vec<u8>,
    pub(crate) is_layer: bool,
}

impl Reply {
    /// With the right Content-Length.
    pub fn new(status: u16, body: impl Into<Vec<u8>>) -> Self {
        let body = body.into();
        let length = body.len().to_string();
        Self {
            status,
            headers: BTreeMap::new(),
            body,
            is_layer: false,
        }
        .header("content-length", &length)
    }

    /// Sets a header. An empty value removes it.
    pub fn header(mut self, name: &str, value: &str) -> Self {
        self.headers.insert(name.to_lowercase(), value.to_owned());
        self
    }

    /// Closes the connection after this many bytes of the body.
    pub fn broken_after(mut self, bytes: usize) -> Self {
        self.body.truncate(bytes);
        self
    }

    pub(crate) fn write_head(&self, stream: &mut dyn Write) -> io::Result<()> {
        let mut head = format!("HTTP/1.1 {} -\r\nconnection: close\r\n", self.status);
        let headers = self.headers.iter().filter(|(_, value)| !value.is_empty());
        head.extend(headers.map(|(name, value)| format!("{name}: {value}\r\n")));
        stream.write_all((head + "\r\n").as_bytes())
    }
}
