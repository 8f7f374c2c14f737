//! The format of a record in a file: length and checksum, four bytes each, and the message. Pure.

use bytes::Bytes;
use prost::Message;

/// The length of the header.
const FRAME_BYTES: usize = 8;
/// Longer records are treated as damaged. Output, names and the reason of an end are limited, so no valid record is
/// that long.
pub(crate) const RECORD_BYTES_MAX: usize = 256 << 10;

/// The position of a record in its file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct RecordPosition {
    pub(super) offset: u64,
    pub(super) length: u32,
}

/// Appends a record to the data for position `start` of a file; `None` if it is too long.
pub(super) fn encode(buffer: &mut Vec<u8>, start: u64, record: &impl Message) -> Option<RecordPosition> {
    let length = record.encoded_len();
    if length > RECORD_BYTES_MAX {
        return None;
    }
    let offset = start + buffer.len() as u64;
    let content = record.encode_to_vec();
    buffer.extend_from_slice(&u32::try_from(length).ok()?.to_le_bytes());
    buffer.extend_from_slice(&crc32fast::hash(&content).to_le_bytes());
    buffer.extend_from_slice(&content);
    let length = u32::try_from(FRAME_BYTES + length).ok()?;
    Some(RecordPosition { offset, length })
}

/// Decodes the record at the beginning of `bytes`, and returns its length, too.
///
/// # Errors
/// The length of the record if that is valid; `None` if not.
pub(super) fn decode<R: Message + Default>(bytes: &Bytes) -> Result<(R, usize), Option<usize>> {
    let number = |from: usize| {
        let four = bytes.get(from..from + 4).and_then(|four| four.try_into().ok());
        four.map(u32::from_le_bytes).ok_or(None)
    };
    let (length, checksum) = (usize::try_from(number(0)?).map_err(|_| None)?, number(4)?);
    let end = FRAME_BYTES + length;
    if length == 0 || length > RECORD_BYTES_MAX || end > bytes.len() {
        return Err(None);
    }
    let content = bytes.slice(FRAME_BYTES..end);
    if crc32fast::hash(&content) != checksum {
        return Err(Some(end));
    }
    match R::decode(content) {
        Ok(record) => Ok((record, end)),
        Err(_) => Err(Some(end)),
    }
}

/// All records of a file with their positions, and whether any is damaged.
pub(super) fn decode_all<R: Message + Default>(bytes: &Bytes) -> (Vec<(RecordPosition, R)>, bool) {
    let mut found = Vec::new();
    let mut damaged = false;
    let mut offset = 0;
    while offset < bytes.len() {
        match decode(&bytes.slice(offset..)) {
            Ok((record, length)) => {
                let position = RecordPosition {
                    offset: offset as u64,
                    length: u32::try_from(length).unwrap_or(u32::MAX),
                };
                found.push((position, record));
                offset += length;
            }
            Err(Some(length)) => {
                damaged = true;
                offset += length;
            }
            Err(None) => return (found, true),
        }
    }
    (found, damaged)
}
