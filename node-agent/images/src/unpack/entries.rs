//! Reads the entries of a tar stream. The crate `tar` only decodes the headers: its reader splits PAX records at newlines, which
//! file capabilities can contain, reads long names of any size into memory, and needs padding after the last file.

use std::collections::BTreeMap;
use std::io::{self, Read};

use rustix::fs::Timespec;
use tar::{EntryType, Header};

use super::limits::{ENTRIES_MAX, Limited, too_large, too_many_entries};

/// The largest PAX header or long name.
const EXTENSION_BYTES_MAX: u64 = 1 << 20;
/// The longest path or link target: PATH_MAX of Linux.
const PATH_BYTES_MAX: usize = 4096;
const HEADER_BYTES: u64 = 512;

/// What a header and its extensions say.
pub(crate) struct Entry {
    pub(crate) kind: EntryType,
    pub(crate) path: Vec<u8>,
    /// The target, for links.
    pub(crate) link: Vec<u8>,
    /// Where the content begins in the stream.
    pub(crate) offset: u64,
    pub(crate) size: u64,
    pub(super) mode: u32,
    pub(super) uid: u64,
    pub(super) gid: u64,
    pub(super) modified: Timespec,
    pub(super) xattrs: Vec<(Vec<u8>, Vec<u8>)>,
}

/// The records of a PAX header.
type Records = BTreeMap<Vec<u8>, Vec<u8>>;

/// A tar stream. Reading from it gives the content of the current entry.
pub(crate) struct Entries<'a> {
    source: Limited<&'a mut dyn Read>,
    /// What is left of the current content.
    unread_bytes: u64,
    headers: usize,
}

impl<'a> Entries<'a> {
    pub(crate) fn new(source: &'a mut dyn Read, bytes_max: u64) -> Self {
        Self {
            source: Limited::new(source, bytes_max),
            unread_bytes: 0,
            headers: 0,
        }
    }

    /// `None` after the last entry. The source has then been read to its end, where digests are checked.
    pub(crate) fn next_entry(&mut self) -> io::Result<Option<Entry>> {
        let (mut records, mut long_names) = (Records::new(), Records::new());
        while let Some(header) = self.next_header()? {
            match header.entry_type() {
                EntryType::XHeader => {
                    records = parse_records(&self.extension(&header)?)
                        .ok_or_else(|| invalid("a PAX header is malformed"))?;
                }
                EntryType::XGlobalHeader => drop(self.extension(&header)?),
                kind @ (EntryType::GNULongName | EntryType::GNULongLink) => {
                    let key = if kind == EntryType::GNULongName {
                        "path"
                    } else {
                        "linkpath"
                    };
                    let name = self.extension(&header)?.into_iter().take_while(|byte| *byte != 0);
                    long_names.insert(key.into(), name.collect());
                }
                _ => {
                    records.append(&mut long_names);
                    let entry = entry(&header, &records, self.source.position)?;
                    if entry.offset.saturating_add(entry.size) > self.source.bytes_max {
                        return Err(too_large(self.source.bytes_max));
                    }
                    self.unread_bytes = entry.size;
                    return Ok(Some(entry));
                }
            }
        }
        discard(&mut self.source)?;
        Ok(None)
    }

    fn next_header(&mut self) -> io::Result<Option<Header>> {
        if self.unread_bytes > 0 {
            discard(self)?;
        }
        let mut header = Header::new_old();
        let padding = self.source.position.wrapping_neg() % HEADER_BYTES;
        fill(&mut self.source.by_ref().take(padding), &mut [0; 512])?;
        let count = fill(&mut self.source, header.as_mut_bytes())?;
        if header.as_bytes()[..count].iter().all(|byte| *byte == 0) {
            return Ok(None);
        }
        if count < header.as_bytes().len() || header.cksum().ok() != Some(checksum(header.as_bytes())) {
            return Err(invalid("a header is damaged"));
        }
        self.headers += 1;
        if self.headers > ENTRIES_MAX {
            return Err(too_many_entries());
        }
        Ok(Some(header))
    }

    fn extension(&mut self, header: &Header) -> io::Result<Vec<u8>> {
        self.unread_bytes = header.entry_size()?;
        if self.unread_bytes > EXTENSION_BYTES_MAX {
            return Err(invalid("an extended header is larger than 1 MiB"));
        }
        let mut content = Vec::new();
        self.read_to_end(&mut content)?;
        Ok(content)
    }
}

impl Read for Entries<'_> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        if self.unread_bytes == 0 || buffer.is_empty() {
            return Ok(0);
        }
        let count = self.source.by_ref().take(self.unread_bytes).read(buffer)?;
        if count == 0 {
            return Err(invalid("it ends in the middle of a file"));
        }
        self.unread_bytes -= count as u64;
        Ok(count)
    }
}

/// Reads to the end.
pub(super) fn discard(source: &mut dyn Read) -> io::Result<()> {
    io::copy(source, &mut io::sink()).map(drop)
}

/// Reads until the buffer is full or the source ends. Returns the number of bytes.
fn fill(source: &mut dyn Read, buffer: &mut [u8]) -> io::Result<usize> {
    let mut filled = 0;
    while filled < buffer.len() {
        match source.read(&mut buffer[filled..])? {
            0 => break,
            count => filled += count,
        }
    }
    Ok(filled)
}

/// The sum of all bytes, with spaces in place of the checksum itself.
fn checksum(header: &[u8; 512]) -> u32 {
    let sum = |bytes: &[u8]| bytes.iter().fold(0, |sum, byte| sum + u32::from(*byte));
    sum(&header[..148]) + sum(&[b' '; 8]) + sum(&header[156..])
}

fn entry(header: &Header, records: &Records, offset: u64) -> io::Result<Entry> {
    if header.entry_type().is_gnu_sparse() || records.keys().any(|key| key.starts_with(b"GNU.sparse.")) {
        return Err(io::Error::other(
            "it has a sparse file; create the layer without `tar --sparse`",
        ));
    }
    let record = |key: &str| records.get(key.as_bytes()).filter(|value| !value.is_empty());
    // Some programs leave a field blank to say 0.
    let number = |key, field: &[u8], decoded: io::Result<u64>| match record(key) {
        Some(value) => String::from_utf8_lossy(value)
            .parse()
            .map_err(|_| invalid("a number is malformed")),
        None if field.iter().all(|byte| matches!(byte, 0 | b' ')) => Ok(0),
        None => decoded,
    };
    let path = record("path")
        .cloned()
        .unwrap_or_else(|| header.path_bytes().into_owned());
    let link = record("linkpath")
        .cloned()
        .unwrap_or_else(|| header.link_name_bytes().unwrap_or_default().into_owned());
    if path.len().max(link.len()) > PATH_BYTES_MAX {
        return Err(invalid("a path is too long"));
    }
    let kind = match header.entry_type() {
        // The oldest format has no type for directories.
        EntryType::Regular if path.ends_with(b"/") => EntryType::Directory,
        EntryType::Continuous => EntryType::Regular,
        kind => kind,
    };
    let fields = header.as_old();
    let seconds = Timespec {
        tv_sec: header.mtime().unwrap_or(0).cast_signed(),
        tv_nsec: 0,
    };
    let xattr = |(key, value): (&Vec<u8>, &Vec<u8>)| {
        Some((key.strip_prefix(b"SCHILY.xattr.")?.to_vec(), value.clone()))
    };
    Ok(Entry {
        kind,
        path,
        link,
        offset,
        // Links and directories have no content, whatever their header says.
        size: if kind.is_file() {
            number("size", &fields.size, header.entry_size())?
        } else {
            0
        },
        mode: header.mode().unwrap_or(0) & 0o7777,
        uid: number("uid", &fields.uid, header.uid())?,
        gid: number("gid", &fields.gid, header.gid())?,
        modified: record("mtime")
            .and_then(|time| parse_time(time))
            .unwrap_or(seconds),
        xattrs: records.iter().filter_map(xattr).collect(),
    })
}

/// Each record is `LENGTH KEY=VALUE\n`, and its length counts all of that.
fn parse_records(mut rest: &[u8]) -> Option<Records> {
    let mut records = Records::new();
    while !rest.is_empty() {
        let space = rest.iter().position(|byte| *byte == b' ')?;
        let (record, next) = rest.split_at_checked(str::from_utf8(&rest[..space]).ok()?.parse().ok()?)?;
        let pair = record.get(space + 1..)?.strip_suffix(b"\n")?;
        let equals = pair.iter().position(|byte| *byte == b'=')?;
        records.insert(pair[..equals].to_vec(), pair[equals + 1..].to_vec());
        rest = next;
    }
    Some(records)
}

/// Seconds, with an optional fraction.
fn parse_time(text: &[u8]) -> Option<Timespec> {
    let text = str::from_utf8(text).ok()?;
    let (seconds, fraction) = text.split_once('.').unwrap_or((text, ""));
    let nanoseconds: u32 = format!("{fraction:0<9.9}").parse().ok()?;
    Some(Timespec {
        tv_sec: seconds.parse().ok()?,
        tv_nsec: nanoseconds.into(),
    })
}

/// The names in a path, with `.` and `..` resolved as text. `None` if the path leads above its start.
pub(crate) fn components(path: &[u8]) -> Option<Vec<Vec<u8>>> {
    let mut names = Vec::new();
    for name in path.split(|byte| *byte == b'/') {
        match name {
            b"" | b"." => {}
            b".." => drop(names.pop()?),
            name => names.push(name.to_vec()),
        }
    }
    Some(names)
}

fn invalid(problem: &str) -> io::Error {
    io::Error::other(format!("not a valid tar archive: {problem}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn content_that_the_caller_has_not_read_is_skipped() {
        let mut builder = tar::Builder::new(Vec::new());
        for name in ["first", "second"] {
            let mut header = Header::new_gnu();
            header.set_size(1000);
            builder.append_data(&mut header, name, &[1; 1000][..]).unwrap();
        }
        let archive = builder.into_inner().unwrap();
        for read_bytes in [0, 1, 512, 1000] {
            let mut source = archive.as_slice();
            let mut entries = Entries::new(&mut source, 1 << 20);
            entries.next_entry().unwrap();
            entries.read_exact(&mut vec![0; read_bytes]).unwrap();
            assert_eq!(entries.next_entry().unwrap().unwrap().path, b"second");
        }
    }
}
