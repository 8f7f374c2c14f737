//! The compressed headers of SPDY.

use std::collections::BTreeMap;

use bosun_proto::spdy::{self, Frame, ProtocolError, Reader};
use bytes::{BufMut, Bytes, BytesMut};

fn bytes(text: &str) -> Bytes {
    let pairs = text.as_bytes().chunks(2);
    let pairs = pairs.map(|pair| u8::from_str_radix(std::str::from_utf8(pair).unwrap(), 16).unwrap());
    pairs.collect()
}

/// Reads a block, given in hexadecimal, as the headers of a frame that opens a stream.
fn read(reader: &mut Reader, block: &str) -> Result<BTreeMap<String, String>, ProtocolError> {
    // Stream 1, no associated stream, and the highest priority.
    let content = bytes(&format!("00000001000000000000{block}"));
    let mut frame = BytesMut::new();
    frame.put_u32(0x8003_0001);
    frame.put_u32(u32::try_from(content.len()).unwrap());
    frame.put(content);
    let Some(Frame::Open { headers, .. }) = spdy::read(&mut frame, reader)? else {
        panic!("the frame opens no stream");
    };
    Ok(headers)
}

#[test]
fn the_dictionary_has_the_checksum_of_the_protocol() {
    // The value of the header "all" consists of back references that copy the reader's whole dictionary.
    let block = "78f9e3c6a7c202a62346705198034c78acfda3a5f368e93c5a3a8f96cea3a5f3a0289d01000000ffff";
    let headers = read(&mut Reader::new(), block).unwrap();
    let dictionary = headers["all"].as_bytes();
    let (low, high) = dictionary.iter().fold((1_u32, 0_u32), |(low, high), byte| {
        let low = (low + u32::from(*byte)) % 65_521;
        (low, (high + low) % 65_521)
    });
    assert_eq!((dictionary.len(), high << 16 | low), (1423, 0xe3c6_a7c2));
}

/// Compressed by zlib, as programs in Go do it.
#[test]
fn headers_are_read_one_block_after_the_other() {
    let mut reader = Reader::new();
    for (block, kind) in [
        (
            "78f9e3c6a7c202253a703a2b294a4dcc851625aca9a0808614cb45a024cc64610024398b209198094adc8c0600000000ffff",
            "error",
        ),
        ("c2aa15540a2512d209000000ffff", "data"),
    ] {
        let headers = read(&mut reader, block).unwrap();
        let told: Vec<_> = headers
            .iter()
            .map(|(name, value)| (name.as_str(), value.as_str()))
            .collect();
        assert_eq!(told, [("port", "80"), ("requestid", "0"), ("streamtype", kind)]);
    }
    assert_eq!(read(&mut reader, "ff00ff00ff"), Err(ProtocolError));
}

#[test]
fn malformed_blocks_are_not_read() {
    for block in ["", "78f9e3c6a7c2", "78f9e3c6a7c2ffff"] {
        assert_eq!(read(&mut Reader::new(), block), Err(ProtocolError), "{block}");
    }
}
