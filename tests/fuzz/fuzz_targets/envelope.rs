//! The binary form of content, which Go programs send: as it is, and as what a good envelope holds.
#![no_main]

use bosun_control_plane::decoders::objects;
use bosun_core::admission;
use bosun_core::kinds;
use bosun_core::stamp::Stamp;
use bosun_core::state::Machine;
use bosun_proto::Time;
use bosun_proto::runtime::Unknown;
use libfuzzer_sys::fuzz_target;
use prost::Message;

fuzz_target!(|content: &[u8]| {
    let envelope = Unknown {
        raw: content.to_vec().into(),
        ..Unknown::default()
    };
    let enveloped = [b"k8s\0", envelope.encode_to_vec().as_slice()].concat();
    for content in [content, &enveloped] {
        for object in objects("application/vnd.kubernetes.protobuf", content) {
            let now = Time::from_seconds(1_800_000_000);
            drop(object.to_json());
            drop(kinds::cells(&object, now));
            let mut entropy = || 7;
            let mut stamp = Stamp {
                now,
                entropy: &mut entropy,
            };
            drop(admission::create(
                &Machine::default().snapshot(),
                object,
                &mut stamp,
            ));
        }
    }
});
