//! Takes the gap marks out of output, so that standard output has only what containers wrote, and no search hides a gap.

use bosun_proto::output_gap;
use bytes::Bytes;

/// The lines without marks, and the reason of each mark.
pub(super) fn split_off(lines: &[u8]) -> (Bytes, Vec<String>) {
    let (mut rest, mut reasons) = (Vec::with_capacity(lines.len()), Vec::new());
    for line in lines.split_inclusive(|byte| *byte == b'\n') {
        match output_gap::reason(line).or_else(|| output_gap::reason_without_time(line)) {
            Some(reason) => reasons.push(reason.to_owned()),
            None => rest.extend_from_slice(line),
        }
    }
    (rest.into(), reasons)
}
