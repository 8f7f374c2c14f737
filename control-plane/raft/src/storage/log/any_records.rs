//! A log that holds any records at all, read back as at a start. For `tests/fuzz/`.

use std::io;
use std::path::Path;

use bosun_host::{Disk, OpenMode};
use bosun_host_testing::SimulatedDisk;
use bosun_proto::log::log_record::Record;
use bosun_proto::log::{Checkpoint, LogRecord};

use super::contents::Contents;
use super::format::{HEAD_BYTES, Head, encode_record};
use super::{recovery, segment};

/// Reads a segment with these records, and bytes behind them that are none.
pub fn recovered(records: impl IntoIterator<Item = LogRecord>, rest: &[u8]) -> io::Result<()> {
    let checkpoint = LogRecord {
        record: Some(Record::Checkpoint(Checkpoint::default())),
        ..LogRecord::default()
    };
    let mut bytes = vec![0; HEAD_BYTES];
    for record in [checkpoint].into_iter().chain(records) {
        let position = bytes.len() as u64;
        encode_record(&mut bytes, position, &record);
    }
    bytes.extend_from_slice(rest);
    let length = bytes.len() as u64;
    bytes[..HEAD_BYTES].copy_from_slice(&Head { base: 0, length }.encode());
    let (disk, directory) = (SimulatedDisk::new(), Path::new("/log"));
    disk.create_directory(directory)?;
    let file = disk.open(&segment::path(directory, 0), OpenMode::CreateNew)?;
    file.write_at(0, &bytes)?;
    recovery::recover(&disk, directory, Contents::new(0)).map(drop)
}
