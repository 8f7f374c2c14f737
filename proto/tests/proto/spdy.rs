//! The frames of SPDY.

use bosun_proto::spdy::{Frame, ProtocolError, Reader, data, open, ping, read, refused, taken};
use bytes::{BufMut, Bytes, BytesMut};

#[test]
fn frames_are_read_as_soon_as_they_are_whole() {
    let said = [
        taken(5, true),
        data(5, b"ab", false),
        data(5, b"", true),
        ping(7),
        refused(9),
    ]
    .concat();
    let mut bytes = BytesMut::new();
    let mut frames = Vec::new();
    let mut headers = Reader::new();
    for byte in said {
        bytes.put_u8(byte);
        frames.extend(read(&mut bytes, &mut headers).unwrap());
    }
    let data = |data: &'static [u8], is_last| Frame::Data {
        stream: 5,
        data: Bytes::from_static(data),
        is_last,
    };
    assert_eq!(
        frames,
        [
            Frame::Accepted(5),
            data(b"ab", false),
            data(b"", true),
            Frame::Ping(7),
            Frame::Reset(9)
        ]
    );
}

#[test]
fn streams_are_opened_one_after_the_other() {
    let mut bytes = BytesMut::new();
    bytes.put(open(1, &[("streamtype", "error")], true));
    bytes.put(open(3, &[("streamtype", "stdin"), ("port", "80")], false));
    let mut reader = Reader::new();
    for (number, kind) in [(1, "error"), (3, "stdin")] {
        let Ok(Some(Frame::Open { stream, headers })) = read(&mut bytes, &mut reader) else {
            panic!("no stream {number}");
        };
        assert_eq!((stream, headers["streamtype"].as_str()), (number, kind));
    }
}

#[test]
fn malformed_frames_are_errors() {
    for said in [
        &[0, 0, 0, 1, 0, 0xff, 0xff, 0xff][..],
        &[0x80, 3, 0, 1, 0, 0, 0, 2, 0, 0],
        &[0x80, 3, 0, 1, 0, 0, 0, 5, 0, 0, 0, 1, 0],
        &[0x80, 3, 0, 6, 0, 0, 0, 0],
    ] {
        let read = read(&mut BytesMut::from(said), &mut Reader::new());
        assert_eq!(read, Err(ProtocolError), "{said:?}");
    }
}
