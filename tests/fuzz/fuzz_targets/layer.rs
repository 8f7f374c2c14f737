//! A layer of an image, applied twice, so that it also meets its own files as a lower layer. Nothing outside the root changes.
#![no_main]

use std::fs;
use std::os::unix::fs::{MetadataExt, PermissionsExt};
use std::path::Path;

use libfuzzer_sys::fuzz_target;

fuzz_target!(|bytes: &[u8]| {
    let directory = tempfile::tempdir().unwrap();
    let (root, outside) = (directory.path().join("root"), directory.path().join("outside"));
    fs::create_dir(&root).unwrap();
    fs::write(&outside, "kept").unwrap();
    let status = || {
        let files = [directory.path(), &outside].map(|path| {
            let file = fs::symlink_metadata(path).unwrap();
            (
                file.mode(),
                file.uid(),
                file.nlink(),
                file.len(),
                file.modified().unwrap(),
            )
        });
        (files, fs::read_dir(directory.path()).unwrap().count())
    };
    let (before, layer) = (status(), with_checksums(bytes));
    for _ in 0..2 {
        drop(bosun_images::unpack_into(&root, &layer, 1 << 20));
    }
    assert_eq!(status(), before);
    make_removable(&root);
});

/// Corrects the checksums of tar headers. Else hardly any changed header would be read.
fn with_checksums(bytes: &[u8]) -> Vec<u8> {
    let mut bytes = bytes.to_vec();
    for header in bytes
        .chunks_exact_mut(512)
        .filter(|block| block[257..].starts_with(b"ustar"))
    {
        header[148..156].fill(b' ');
        let sum: u32 = header.iter().copied().map(u32::from).sum();
        header[148..156].copy_from_slice(format!("{sum:07o}\0").as_bytes());
    }
    bytes
}

fn make_removable(directory: &Path) {
    drop(fs::set_permissions(directory, fs::Permissions::from_mode(0o700)));
    for entry in fs::read_dir(directory).into_iter().flatten().flatten() {
        if entry.file_type().is_ok_and(|kind| kind.is_dir()) {
            make_removable(&entry.path());
        }
    }
}
