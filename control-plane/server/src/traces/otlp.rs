//! Encodes spans for a collector: the message `ExportTraceServiceRequest` of OTLP, in the binary form that every collector reads.
//! Also reads the answer.
//!
//! The messages are declared here with only the fields that Bosun uses, because the crates of OpenTelemetry would be five more to compile,
//! and would collect the spans in their own way. The numbers of the fields are those in the .proto files of OTLP.

use bosun_core::traces::{Attribute, Span, SpanKind};
use bosun_proto::Time;
use prost::Message;

/// The name by which collectors know that Bosun has made the spans.
const SCOPE: &str = "bosun";
/// The code of a status that means an error.
const ERROR: i32 = 2;

/// The body of a request with these spans. `resource` describes the server.
pub(super) fn request(resource: &[(String, String)], spans: &[Span]) -> Vec<u8> {
    let attributes = resource
        .iter()
        .map(|(name, value)| key_value(name, &Attribute::Text(value.clone())));
    let resource_spans = ResourceSpans {
        resource: Resource {
            attributes: attributes.collect(),
        },
        scope_spans: vec![ScopeSpans {
            scope: InstrumentationScope {
                name: SCOPE.to_owned(),
            },
            spans: spans.iter().map(otlp_span).collect(),
        }],
    };
    let resource_spans = vec![resource_spans];
    ExportTraceServiceRequest { resource_spans }.encode_to_vec()
}

/// How many spans the collector has rejected by the body of a successful answer, and why. Zero if the body cannot be read.
pub(super) fn rejected_spans(answer: &[u8]) -> (u64, String) {
    let response = ExportTraceServiceResponse::decode(answer).unwrap_or_default();
    let partial = response.partial_success.unwrap_or_default();
    (
        u64::try_from(partial.rejected_spans).unwrap_or(0),
        partial.error_message,
    )
}

fn otlp_span(span: &Span) -> OtlpSpan {
    let attributes = span.attributes.iter().map(|(name, value)| key_value(name, value));
    OtlpSpan {
        trace_id: span.trace_id.to_be_bytes().into(),
        span_id: span.id.to_be_bytes().into(),
        parent_span_id: span.parent.map(|id| id.to_be_bytes().into()),
        name: span.name.clone(),
        kind: match span.kind {
            SpanKind::Internal => 1,
            SpanKind::Server => 2,
        },
        start_time_unix_nano: nanos(span.start),
        end_time_unix_nano: nanos(span.end),
        attributes: attributes.collect(),
        status: span
            .failure
            .clone()
            .map(|message| Status { message, code: ERROR }),
    }
}

fn key_value(name: &str, attribute: &Attribute) -> KeyValue {
    let mut value = AnyValue::default();
    match attribute {
        Attribute::Text(text) => value.string_value = Some(text.clone()),
        Attribute::Number(number) => value.int_value = Some(*number),
    }
    KeyValue {
        key: name.to_owned(),
        value,
    }
}

/// Nanoseconds since 1970.
fn nanos(time: Time) -> u64 {
    let seconds = u64::try_from(time.seconds).unwrap_or(0);
    let fraction = u64::try_from(time.nanos).unwrap_or(0);
    seconds.saturating_mul(1_000_000_000).saturating_add(fraction)
}

#[derive(Clone, PartialEq, Message)]
struct ExportTraceServiceRequest {
    #[prost(message, repeated, tag = "1")]
    resource_spans: Vec<ResourceSpans>,
}

#[derive(Clone, PartialEq, Message)]
struct ResourceSpans {
    #[prost(message, required, tag = "1")]
    resource: Resource,
    #[prost(message, repeated, tag = "2")]
    scope_spans: Vec<ScopeSpans>,
}

#[derive(Clone, PartialEq, Message)]
struct Resource {
    #[prost(message, repeated, tag = "1")]
    attributes: Vec<KeyValue>,
}

#[derive(Clone, PartialEq, Message)]
struct ScopeSpans {
    #[prost(message, required, tag = "1")]
    scope: InstrumentationScope,
    #[prost(message, repeated, tag = "2")]
    spans: Vec<OtlpSpan>,
}

#[derive(Clone, PartialEq, Message)]
struct InstrumentationScope {
    #[prost(string, tag = "1")]
    name: String,
}

#[derive(Clone, PartialEq, Message)]
struct OtlpSpan {
    #[prost(bytes = "vec", tag = "1")]
    trace_id: Vec<u8>,
    #[prost(bytes = "vec", tag = "2")]
    span_id: Vec<u8>,
    #[prost(bytes = "vec", optional, tag = "4")]
    parent_span_id: Option<Vec<u8>>,
    #[prost(string, tag = "5")]
    name: String,
    #[prost(int32, tag = "6")]
    kind: i32,
    #[prost(fixed64, tag = "7")]
    start_time_unix_nano: u64,
    #[prost(fixed64, tag = "8")]
    end_time_unix_nano: u64,
    #[prost(message, repeated, tag = "9")]
    attributes: Vec<KeyValue>,
    #[prost(message, optional, tag = "15")]
    status: Option<Status>,
}

#[derive(Clone, PartialEq, Message)]
struct Status {
    #[prost(string, tag = "2")]
    message: String,
    #[prost(int32, tag = "3")]
    code: i32,
}

#[derive(Clone, PartialEq, Message)]
struct KeyValue {
    #[prost(string, tag = "1")]
    key: String,
    #[prost(message, required, tag = "2")]
    value: AnyValue,
}

/// A `oneof` in OTLP: exactly one field is set.
#[derive(Clone, PartialEq, Message)]
struct AnyValue {
    #[prost(string, optional, tag = "1")]
    string_value: Option<String>,
    #[prost(int64, optional, tag = "3")]
    int_value: Option<i64>,
}

#[derive(Clone, PartialEq, Message)]
struct ExportTraceServiceResponse {
    #[prost(message, optional, tag = "1")]
    partial_success: Option<ExportTracePartialSuccess>,
}

#[derive(Clone, PartialEq, Message)]
struct ExportTracePartialSuccess {
    #[prost(int64, tag = "1")]
    rejected_spans: i64,
    #[prost(string, tag = "2")]
    error_message: String,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn spans_are_written_as_other_programs_write_them() {
        let whole = Span {
            trace_id: 1 << 64,
            id: 3,
            parent: None,
            name: "job".to_owned(),
            kind: SpanKind::Internal,
            start: Time::default(),
            end: Time::default(),
            attributes: Vec::new(),
            failure: None,
        };
        let span = Span {
            kind: SpanKind::Server,
            attributes: vec![("t", "x".into()), ("n", Attribute::Number(-1))],
            failure: Some("why".to_owned()),
            ..whole.part(2, "pod", Time::from_millis(1_500), Time::from_millis(2_000))
        };
        // Made with the package opentelemetry-proto for Python.
        let expected: [&[u8]; 5] = [
            b"\n\x88\x01\n\x15\n\x13\n\x0cservice.name\x12\x03\n\x01b\x12o\n\x07\n\x05bosun",
            b"\x12d\n\x10\x00\x00\x00\x00\x00\x00\x00\x01\x00\x00\x00\x00\x00\x00\x00\x00",
            b"\x12\x08\x00\x00\x00\x00\x00\x00\x00\x02\"\x08\x00\x00\x00\x00\x00\x00\x00\x03*\x03pod0\x02",
            b"9\x00/hY\x00\x00\x00\x00A\x00\x945w\x00\x00\x00\x00J\x08\n\x01t\x12\x03\n\x01x",
            b"J\x10\n\x01n\x12\x0b\x18\xff\xff\xff\xff\xff\xff\xff\xff\xff\x01z\x07\x12\x03why\x18\x02",
        ];
        let resource = [("service.name".to_owned(), "b".to_owned())];
        assert_eq!(request(&resource, &[span]), expected.concat());
    }
}
