//! Encodes spans for a collector: the message `ExportTraceServiceRequest` of OTLP, in the binary form that every collector reads.
//! Also reads the answer.
//!
//! The fields are written here by hand, because the crates of OpenTelemetry would be five more to compile, and would collect the spans in
//! their own way. The numbers of the fields are those in the .proto files of OTLP.

use bosun_core::traces::{Attribute, Span, SpanKind};
use bosun_proto::Time;
use prost::Message;
use prost::encoding::{WireType, encode_key, encode_varint};

/// The name by which collectors know that Bosun has made the spans.
const SCOPE: &str = "bosun";
/// The code of a status that means an error.
const ERROR: u64 = 2;

/// The body of a request with these spans. `resource` describes the server.
pub(super) fn request(resource: &[(String, String)], spans: &[Span]) -> Vec<u8> {
    let mut described = EncodedMessage::default();
    for (name, value) in resource {
        described.message(1, &attribute(name, &Attribute::Text(value.clone())));
    }
    let mut of_scope = EncodedMessage::default();
    let mut scope = EncodedMessage::default();
    scope.text(1, SCOPE);
    of_scope.message(1, &scope);
    for span in spans {
        of_scope.message(2, &encoded(span));
    }
    let mut of_resource = EncodedMessage::default();
    of_resource.message(1, &described);
    of_resource.message(2, &of_scope);
    let mut request = EncodedMessage::default();
    request.message(1, &of_resource);
    request.0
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

fn encoded(span: &Span) -> EncodedMessage {
    let mut message = EncodedMessage::default();
    message.bytes(1, &span.trace_id.to_be_bytes());
    message.bytes(2, &span.id.to_be_bytes());
    if let Some(parent) = span.parent {
        message.bytes(4, &parent.to_be_bytes());
    }
    message.text(5, &span.name);
    let kind = match span.kind {
        SpanKind::Internal => 1,
        SpanKind::Server => 2,
    };
    message.number(6, kind);
    message.fixed(7, nanos(span.start));
    message.fixed(8, nanos(span.end));
    for (name, value) in &span.attributes {
        message.message(9, &attribute(name, value));
    }
    if let Some(failure) = &span.failure {
        let mut status = EncodedMessage::default();
        status.text(2, failure);
        status.number(3, ERROR);
        message.message(15, &status);
    }
    message
}

fn attribute(name: &str, value: &Attribute) -> EncodedMessage {
    let mut any = EncodedMessage::default();
    match value {
        Attribute::Text(text) => any.text(1, text),
        Attribute::Number(number) => any.number(3, number.cast_unsigned()),
    }
    let mut attribute = EncodedMessage::default();
    attribute.text(1, name);
    attribute.message(2, &any);
    attribute
}

/// Nanoseconds since 1970.
fn nanos(time: Time) -> u64 {
    let seconds = u64::try_from(time.seconds).unwrap_or(0);
    let fraction = u64::try_from(time.nanos).unwrap_or(0);
    seconds.saturating_mul(1_000_000_000).saturating_add(fraction)
}

/// The fields of a message that are written already.
#[derive(Default)]
struct EncodedMessage(Vec<u8>);

impl EncodedMessage {
    fn bytes(&mut self, field: u32, content: &[u8]) {
        encode_key(field, WireType::LengthDelimited, &mut self.0);
        encode_varint(content.len() as u64, &mut self.0);
        self.0.extend_from_slice(content);
    }

    fn text(&mut self, field: u32, text: &str) {
        self.bytes(field, text.as_bytes());
    }

    fn message(&mut self, field: u32, message: &Self) {
        self.bytes(field, &message.0);
    }

    fn number(&mut self, field: u32, number: u64) {
        encode_key(field, WireType::Varint, &mut self.0);
        encode_varint(number, &mut self.0);
    }

    /// A number that always takes eight bytes.
    fn fixed(&mut self, field: u32, number: u64) {
        encode_key(field, WireType::SixtyFourBit, &mut self.0);
        self.0.extend_from_slice(&number.to_le_bytes());
    }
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
