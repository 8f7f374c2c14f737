//! Layers applied to a plain directory. Owners, attributes and overlays are left to the system tests.

use std::fs;
use std::os::unix::fs::MetadataExt as _;
use std::path::Path;

use bosun_images_testing::{Layer, gzip};
use tar::EntryType;

use super::unpack_into;
use crate::layout::list;

/// The tree after these layers, or the error. `../outside/file` exists, and has to stay as it is.
fn check(layers: &[Layer]) -> String {
    let directory = tempfile::tempdir().unwrap();
    let (root, outside) = (directory.path().join("root"), directory.path().join("outside"));
    fs::create_dir(&root).unwrap();
    fs::create_dir(&outside).unwrap();
    fs::write(outside.join("file"), "kept").unwrap();
    let status = || {
        [directory.path(), &outside, &outside.join("file")].map(|path| {
            let metadata = fs::metadata(path).unwrap();
            (metadata.mode(), metadata.nlink(), metadata.modified().unwrap())
        })
    };
    let before = status();
    let applied = layers
        .iter()
        .try_for_each(|layer| unpack_into(&root, &layer.tar(), 4 << 20));
    assert_eq!(describe(&outside), "file=kept");
    assert_eq!(status(), before);
    applied.map_or_else(|error| error.to_string(), |()| describe(&root))
}

fn describe(directory: &Path) -> String {
    let mut names = list(directory).unwrap();
    names.sort();
    let describe = |name: &String| match directory.join(name) {
        path if path.is_symlink() => format!("{name}@"),
        path if path.is_dir() => format!("{name}({})", describe(&path)),
        path if path.is_file() => format!("{name}={}", fs::read_to_string(path).unwrap()),
        _ => format!("{name}|"),
    };
    names.iter().map(describe).collect::<Vec<_>>().join(" ")
}

fn file(path: &str) -> Layer {
    Layer::new().file(path, 0o644, "1")
}

#[test]
fn links_are_resolved_inside_the_root() {
    let link = |target| Layer::new().symlink("d/l", target);
    for target in ["../../outside", "/../outside", "/outside"] {
        assert_eq!(check(&[link(target), file("d/l/file")]), "d(l@) outside(file=1)");
        assert_eq!(check(&[link(target).whiteout("d/l/file").opaque("d/l")]), "d(l@)");
        assert_eq!(check(&[link(target).directory("d/l", 0o777)]), "d(l())");
        assert_eq!(check(&[link(target), Layer::new().whiteout("d")]), "");
        assert!(check(&[link(target).hard_link("h", "d/l/file")]).contains("No such file"));
    }
    assert_eq!(
        check(&[link("../../outside/file").hard_link("d/h", "d/l"), file("d/l")]),
        "d(h@ l=1)"
    );
}

#[test]
fn a_bad_layer_is_refused_with_its_reason() {
    let endless_padding = gzip(&vec![0; 5 << 20]);
    for (layer, expected) in [
        (
            file("a/../../outside/file"),
            "a/../../outside/file: the entry points outside the image",
        ),
        (Layer::new().hard_link("h", "../outside/file"), "points outside"),
        (file(".wh..."), "names no file"),
        (file("a/.wh."), "names no file"),
        (
            Layer::new().symlink("l", "l").file("l/a", 0, ""),
            "levels of symbolic links",
        ),
        (file("a").file("a/b", 0, ""), "Not a directory"),
        (file(&("a/".repeat(257) + "a")), "nested"),
        (file(&"a".repeat(5000)), "too long"),
        (
            Layer::new().pax("size", "1099511627776").file("a", 0, ""),
            "more than 4 MiB",
        ),
        (Layer::from_tar(endless_padding), "more than 4 MiB"),
        (
            Layer::new().pax("comment", vec![0; 1 << 20]).file("a", 0, ""),
            "larger than 1 MiB",
        ),
        (
            Layer::new().entry(EntryType::XHeader, "x", 0, "", b"0 a=b\n"),
            "malformed",
        ),
        (
            Layer::new().pax("GNU.sparse.major", "1").file("a", 0, ""),
            "sparse",
        ),
        (
            Layer::from_tar(&file("a").tar()[..512]),
            "in the middle of a file",
        ),
        (Layer::from_tar("<html>".repeat(100)), "not a valid tar archive"),
    ] {
        let found = check(&[layer]);
        assert!(found.contains(expected), "{expected}: {found}");
    }
}

#[test]
fn a_whiteout_hides_only_lower_layers() {
    let lower = || file("d/old").file("d/e/old", 0o644, "1");
    for upper in [
        file("d/e/new").opaque("d"),
        file("d/e/new").whiteout("d").whiteout("d/e/new"),
        Layer::new()
            .opaque(".")
            .whiteout("never/there")
            .file("d/e/new", 0o644, "1"),
    ] {
        assert_eq!(check(&[lower(), upper]), "d(e(new=1))");
    }
    assert_eq!(check(&[lower(), file("d").whiteout("d/old")]), "d=1");
}

#[test]
fn the_habits_of_other_tar_writers_are_accepted() {
    let special = |kind, path| Layer::new().entry(kind, path, 0o644, "", b"");
    for (layer, expected) in [
        (Layer::from_tar(""), ""),
        (Layer::from_tar(&file("unpadded").tar()[..513]), "unpadded=1"),
        (
            file("/a")
                .directory("./", 0)
                .hard_link("a", "./a")
                .hard_link("b", "/a"),
            "a=1 b=1",
        ),
        (Layer::new().file("old/", 0o755, ""), "old()"),
        (
            Layer::new()
                .pax("size", "9")
                .directory("d", 0o755)
                .file("d/a", 0o644, "1"),
            "d(a=1)",
        ),
        (special(EntryType::Fifo, "pipe"), "pipe|"),
        (special(EntryType::Char, "null").hard_link("again", "null"), ""),
        (special(EntryType::XGlobalHeader, "global"), ""),
        (
            Layer::new()
                .entry(EntryType::GNULongName, "x", 0, "", b"long\0")
                .file("a", 0o644, "1"),
            "long=1",
        ),
        (
            Layer::new()
                .pax("comment", "\n13 path=evil\n")
                .pax("path", "")
                .file("a", 0o644, "1"),
            "a=1",
        ),
    ] {
        assert_eq!(check(&[layer]), expected);
    }
}
