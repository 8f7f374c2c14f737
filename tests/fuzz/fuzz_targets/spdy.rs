//! The frames of a SPDY connection. How its bytes are split into reads changes nothing.
#![no_main]

use bosun_proto::spdy::{self, Frame, ProtocolError, Reader};
use bytes::BytesMut;
use libfuzzer_sys::fuzz_target;

fuzz_target!(|bytes: &[u8]| {
    assert_eq!(frames(bytes.chunks(7)), frames([bytes].into_iter()));
});

/// The frames up to the first error, and that error.
fn frames<'a>(reads: impl Iterator<Item = &'a [u8]>) -> (Vec<Frame>, Option<ProtocolError>) {
    let (mut received, mut headers, mut frames) = (BytesMut::new(), Reader::new(), Vec::new());
    for read in reads {
        received.extend_from_slice(read);
        loop {
            match spdy::read(&mut received, &mut headers) {
                Ok(Some(frame)) => frames.push(frame),
                Ok(None) => break,
                Err(error) => return (frames, Some(error)),
            }
        }
    }
    (frames, None)
}
