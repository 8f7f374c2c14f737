//! What a request of the Kubernetes API carries, as each type that it may be said to be: read, checked, shown.
#![no_main]

use bosun_control_plane::decoders::objects;
use bosun_core::admission;
use bosun_core::kinds;
use bosun_core::stamp::Stamp;
use bosun_core::state::Machine;
use bosun_proto::Time;
use libfuzzer_sys::fuzz_target;

fuzz_target!(|content: &[u8]| {
    for content_type in ["application/json", "application/yaml"] {
        for object in objects(content_type, content) {
            let now = Time::from_seconds(1_800_000_000);
            drop(kinds::cells(&object, now));
            let mut entropy = || 7;
            let mut stamp = Stamp {
                now,
                entropy: &mut entropy,
            };
            if let Ok(admitted) = admission::create(&Machine::default().snapshot(), object, &mut stamp) {
                drop(admitted.object.to_json());
            }
        }
    }
});
