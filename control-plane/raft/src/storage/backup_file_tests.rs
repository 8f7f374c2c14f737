//! Backup files under bad luck, and in the hands of somebody who may change them but has no key.

use std::io::Read as _;
use std::path::Path;

use bosun_host::{Disk as _, Host, WallTime};
use bosun_host_testing::SimulatedDisk;
use bosun_identity::BackupKey;
use bosun_proto::log::BackupHead;
use prost::Message as _;

use crate::{BackupWriter, has_wrong_key, open_backup};

const PATH: &str = "/backups/nightly";

fn host() -> (Host, SimulatedDisk) {
    let (host, disk) = bosun_host_testing::host(1, WallTime::UNIX_EPOCH);
    disk.create_directory(Path::new("/backups")).unwrap();
    (host, disk)
}

fn with_disk(host: &Host, disk: &SimulatedDisk) -> Host {
    Host {
        disk: std::sync::Arc::new(disk.clone()),
        ..host.clone()
    }
}

fn write(host: &Host, key: &BackupKey, parts: &[&[u8]]) -> std::io::Result<()> {
    let head = BackupHead {
        version: "1.2.3".to_owned(),
        ..BackupHead::default()
    };
    let mut writer = BackupWriter::begin(host, Path::new(PATH), key, &head.encode_to_vec())?;
    for part in parts {
        writer.add(part)?;
    }
    writer.finish()
}

fn read(host: &Host, key: &BackupKey) -> std::io::Result<Vec<u8>> {
    let (head, mut stored) = open_backup(host, Path::new(PATH), key)?;
    assert_eq!(head.version, "1.2.3");
    let mut state = Vec::new();
    stored.read_to_end(&mut state)?;
    Ok(state)
}

#[test]
fn a_backup_is_read_as_it_was_written_and_any_flipped_bit_or_cut_is_noticed() {
    let (host, disk) = host();
    let key = BackupKey::generate().unwrap();
    write(&host, &key, &[b"open ", b"sesame"]).unwrap();
    assert_eq!(read(&host, &key).unwrap(), b"open sesame");
    for word in [b"sesame".as_slice(), b"1.2.3"] {
        assert!(disk.files_with(word).is_empty());
    }
    for byte in 0..disk.read(Path::new(PATH)).unwrap().len() {
        let flipped = disk.fork();
        let flip = |content: &mut Vec<u8>| content[byte] ^= 4;
        flipped.tamper(Path::new(PATH), flip).unwrap();
        let cut = disk.fork();
        let truncate = |content: &mut Vec<u8>| content.truncate(byte);
        cut.tamper(Path::new(PATH), truncate).unwrap();
        for damaged in [flipped, cut] {
            let damaged = with_disk(&host, &damaged);
            assert!(read(&damaged, &key).is_err(), "byte {byte}");
        }
    }
}

#[test]
fn another_key_is_recognised_and_parts_of_two_backups_cannot_be_mixed() {
    let (host, disk) = host();
    let key = BackupKey::generate().unwrap();
    write(&host, &key, &[b"monday"]).unwrap();
    let other = read(&host, &BackupKey::generate().unwrap()).unwrap_err();
    assert!(has_wrong_key(&other), "{other}");

    let monday = disk.read(Path::new(PATH)).unwrap();
    write(&host, &key, &[b"sunday"]).unwrap();
    // Both have the same lengths, and the checksums need no key. The head and the frame of the first piece have 24 bytes.
    let length = u32::from_le_bytes(monday[16..20].try_into().unwrap());
    let second = 24 + usize::try_from(length).unwrap();
    let mix = |content: &mut Vec<u8>| content[second..].copy_from_slice(&monday[second..]);
    disk.tamper(Path::new(PATH), mix).unwrap();
    let mixed = read(&host, &key).unwrap_err().to_string();
    assert!(mixed.contains("altered"), "{mixed}");
}

#[test]
fn a_backup_that_fails_leaves_the_earlier_one_and_nothing_else() {
    let (host, disk) = host();
    let key = BackupKey::generate().unwrap();
    write(&host, &key, &[b"monday"]).unwrap();
    disk.set_capacity(Some(disk.used() + 1_000));
    let large = vec![7_u8; 1 << 20];
    let refused = write(&host, &key, &[&large]).unwrap_err().to_string();
    assert!(
        refused.contains(PATH) && refused.contains("free some space"),
        "{refused}"
    );
    assert_eq!(disk.list(Path::new("/backups")).unwrap(), ["nightly"]);
    assert_eq!(read(&host, &key).unwrap(), b"monday");

    disk.set_capacity(None);
    let head = BackupHead::default().encode_to_vec();
    let _first = BackupWriter::begin(&host, Path::new(PATH), &key, &head).unwrap();
    let second = write(&host, &key, &[b"sunday"]).unwrap_err().to_string();
    assert!(second.contains("another backup"), "{second}");
}

#[test]
fn only_a_backup_is_replaced() {
    let (host, disk) = host();
    let key = BackupKey::generate().unwrap();
    for other in [&b""[..], b"bosun-backup-key-1 x"] {
        disk.write_atomically(Path::new(PATH), other).unwrap();
        let refused = write(&host, &key, &[b"monday"]).unwrap_err().to_string();
        assert!(refused.contains("is no backup"), "{refused}");
        assert_eq!(disk.read(Path::new(PATH)).unwrap(), other);
    }
    disk.remove(Path::new(PATH)).unwrap();
    for day in [b"monday", b"sunday"] {
        write(&host, &key, &[day]).unwrap();
        assert_eq!(read(&host, &key).unwrap(), day);
    }
}
