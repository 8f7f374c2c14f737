//! The header `traceparent`, by which a client tells to which trace its request belongs. Source: W3C Trace Context.

use std::fmt;

/// The name of the header.
pub(super) const TRACE_PARENT: &str = "traceparent";

/// The span of a client that waits for the answer to a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct TraceParent {
    pub(super) trace_id: u128,
    pub(super) span_id: u64,
    /// Whether the client sends this trace to a collector.
    pub(super) is_sampled: bool,
}

impl TraceParent {
    /// Reads the header; `None` if it is not valid.
    pub(super) fn parse(text: &str) -> Option<Self> {
        let parts: Vec<&str> = text.split('-').collect();
        let [version, trace_id, span_id, flags, more @ ..] = parts.as_slice() else {
            return None;
        };
        // Later versions may add something.
        let version = hexadecimal(version, 2)?;
        if version == 0xff || (version == 0 && !more.is_empty()) {
            return None;
        }
        let parent = Self {
            trace_id: hexadecimal(trace_id, 32)?,
            span_id: u64::try_from(hexadecimal(span_id, 16)?).ok()?,
            is_sampled: hexadecimal(flags, 2)? & 1 == 1,
        };
        (parent.trace_id != 0 && parent.span_id != 0).then_some(parent)
    }
}

impl fmt::Display for TraceParent {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self {
            trace_id,
            span_id,
            is_sampled,
        } = self;
        write!(
            formatter,
            "00-{trace_id:032x}-{span_id:016x}-{:02x}",
            u8::from(*is_sampled)
        )
    }
}

/// The number that exactly so many digits mean. Capital letters are not allowed.
fn hexadecimal(text: &str, digits: usize) -> Option<u128> {
    let is_digit = |letter: u8| matches!(letter, b'0'..=b'9' | b'a'..=b'f');
    if text.len() != digits || !text.bytes().all(is_digit) {
        return None;
    }
    u128::from_str_radix(text, 16).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_header_is_read_as_it_is_written() {
        let text = "00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01";
        let parent = TraceParent::parse(text).expect("it is valid");
        assert!(parent.is_sampled);
        assert_eq!(
            (parent.to_string().as_str(), parent.span_id),
            (text, 0x00f0_67aa_0ba9_02b7)
        );
        let later = format!("01{}-more", &text[2..]);
        assert_eq!(TraceParent::parse(&later), Some(parent));
        let unsampled = format!("{}00", &text[..53]);
        assert!(TraceParent::parse(&unsampled).is_some_and(|parent| !parent.is_sampled));
        for wrong in [
            "",
            "00",
            &format!("ff{}", &text[2..]),
            &format!("{text}-more"),
            &text.to_uppercase(),
            &text[..54],
            "00-00000000000000000000000000000000-00f067aa0ba902b7-01",
            "00-4bf92f3577b34da6a3ce929d0e0e4736-0000000000000000-01",
            "00-+bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01",
        ] {
            assert_eq!(TraceParent::parse(wrong), None, "{wrong}");
        }
    }
}
