//! Records of the raft log: a start with any of them in whatever order, and what their entries do to the state.
#![no_main]

use bosun_control_plane::decoders::recovered;
use bosun_core::state::Machine;
use bosun_proto::log::{Entry, LogRecord};
use libfuzzer_sys::fuzz_target;
use prost::Message;

fuzz_target!(|bytes: &[u8]| {
    let mut records = Vec::new();
    let mut rest = bytes;
    while let Some((length, after)) = rest.split_first()
        && let Some((content, after)) = after.split_at_checked(usize::from(*length))
        && let Ok(record) = LogRecord::decode(content)
    {
        records.push(record);
        rest = after;
    }
    // Refused or not, it comes to an end.
    drop(recovered(records, rest));
    if let Ok(entry) = Entry::decode(bytes) {
        drop(Machine::default().apply(entry));
    }
});
