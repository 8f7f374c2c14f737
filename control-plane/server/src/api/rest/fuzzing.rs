//! Entry points for `tests/fuzz/` that parse single parts of a request.

use bosun_proto::Object;
use bosun_proto::meta_v1::DeleteOptions;
use bytes::Bytes;
use http::{HeaderMap, HeaderValue, header};

use super::query::Query;
use super::read::selection;
use super::representation::Representation;
use super::request_body::ParsedBody;
use super::view::View;
use crate::api::list::PageStart;

/// Parses a body as everything that it could be, whatever the path.
pub fn objects(content_type: &'static str, content: &[u8]) -> Vec<Object> {
    let content = Bytes::copy_from_slice(content);
    let mut headers = HeaderMap::new();
    headers.insert(header::CONTENT_TYPE, HeaderValue::from_static(content_type));
    drop(ParsedBody::parse(&headers, &content).and_then(ParsedBody::message::<DeleteOptions>));
    let documents = View::all().map(|view| ParsedBody::parse(&headers, &content)?.object(view));
    documents.flatten().map(|(object, _)| object).collect()
}

/// Parses the path and query of a request.
pub fn address(path: &str, query: &str) {
    let query = Query::parse(Some(query));
    drop(query.number::<usize>("limit"));
    if let Some(target) = super::objects_at(path) {
        drop(selection(&target, None, &query));
        drop(PageStart::parse(target.kind(), query.text("continue")));
        drop(Representation::negotiate(&HeaderMap::new(), &query, target.view));
    }
}
