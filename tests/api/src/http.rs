//! Plain requests of HTTP/1.1, as most clients of Kubernetes send them.

use std::net::SocketAddr;

use bosun_host::Host;
use bytes::Bytes;
use http::{HeaderMap, Method, Request, StatusCode};
use http_body_util::{BodyExt, Full};
use hyper::body::Incoming;
use hyper_util::rt::TokioIo;
use serde_json::Value;

use crate::server::soon;

/// An answer, read to its end.
#[derive(Debug)]
pub(crate) struct Answer {
    pub(crate) code: StatusCode,
    pub(crate) headers: HeaderMap,
    pub(crate) text: String,
}

impl Answer {
    pub(crate) fn json(&self) -> Value {
        serde_json::from_str(&self.text).unwrap_or_else(|error| panic!("{error}: {}", self.text))
    }
}

/// A client that knows nothing of what it asks for.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Http(pub(crate) SocketAddr);

impl Http {
    /// A request whose answer is not read yet.
    pub(crate) async fn open(
        self,
        method: Method,
        path: &str,
        headers: &[(&str, &str)],
        content: impl Into<Bytes>,
    ) -> http::Response<Incoming> {
        let network = Host::system().network;
        let stream = soon(network.connect(&self.0.to_string()))
            .await
            .expect("it listens");
        let (mut sender, connection) = hyper::client::conn::http1::handshake(TokioIo::new(stream))
            .await
            .expect("it speaks HTTP/1.1");
        tokio::spawn(connection);
        let mut request = Request::builder().method(method).uri(path);
        if headers.iter().all(|(name, _)| *name != "host") {
            request = request.header("host", self.0.to_string());
        }
        for (name, value) in headers {
            request = request.header(*name, *value);
        }
        let request = request.body(Full::new(content.into())).expect("a request");
        soon(sender.send_request(request)).await.expect("an answer")
    }

    pub(crate) async fn send(
        self,
        method: Method,
        path: &str,
        headers: &[(&str, &str)],
        content: impl Into<Bytes>,
    ) -> Answer {
        let (head, body) = self.open(method, path, headers, content).await.into_parts();
        let content = soon(body.collect()).await.expect("a whole answer").to_bytes();
        Answer {
            code: head.status,
            headers: head.headers,
            text: String::from_utf8(content.to_vec()).expect("text"),
        }
    }

    pub(crate) async fn get(self, path: &str) -> Answer {
        self.send(Method::GET, path, &[], "").await
    }

    /// Sends JSON.
    pub(crate) async fn put_json(self, method: Method, path: &str, content: &Value) -> Answer {
        let headers = [("content-type", "application/json")];
        self.send(method, path, &headers, content.to_string()).await
    }
}

/// The lines of a watch, as they come.
pub(crate) struct Lines {
    body: Incoming,
    rest: String,
}

impl Lines {
    pub(crate) async fn watch(http: Http, path: &str, accept: &str) -> Self {
        let response = http.open(Method::GET, path, &[("accept", accept)], "").await;
        assert_eq!(response.status(), StatusCode::OK, "{path}");
        Self {
            body: response.into_body(),
            rest: String::new(),
        }
    }

    /// The next event; `None` at the end.
    pub(crate) async fn next(&mut self) -> Option<Value> {
        loop {
            if let Some(end) = self.rest.find('\n') {
                let line: String = self.rest.drain(..=end).collect();
                return Some(serde_json::from_str(&line).expect("a line is a document"));
            }
            let frame = soon(self.body.frame()).await?.expect("the watch goes on");
            let data = frame.into_data().expect("data");
            self.rest
                .push_str(std::str::from_utf8(&data).expect("whole characters"));
        }
    }

    /// Type and name of the next event.
    pub(crate) async fn told(&mut self) -> (String, String) {
        let event = self.next().await.expect("the watch goes on");
        let text = |value: &Value| value.as_str().unwrap_or_default().to_owned();
        (text(&event["type"]), text(&event["object"]["metadata"]["name"]))
    }
}
