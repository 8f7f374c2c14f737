//! A hash of the .proto files and the kind table, from which the code of bosun-proto is generated. The generator writes
//! it beside the code. The build computes it again, and so notices code that is out of date.
//!
//! The build script `proto/build.rs` includes this file, so it uses only the standard library.

use std::path::Path;
use std::{fs, io};

/// The folder of the public .proto files, within the folder of bosun-proto.
pub(crate) const PUBLIC: &str = "proto";

/// The folder of the .proto files that only Bosun's own programs use.
pub(crate) const INTERNAL: &str = "internal";

/// The kind table, also within the folder of bosun-proto.
pub(crate) const KIND_TABLE: &str = "src/kinds.rs";

/// The hash of the .proto files and the kind table. `package` is the folder of bosun-proto.
pub(crate) fn of_inputs(package: &Path) -> io::Result<String> {
    let mut names = Vec::new();
    for folder in [PUBLIC, INTERNAL] {
        let files = proto_files(&package.join(folder))?;
        names.extend(files.iter().map(|name| format!("{folder}/{name}")));
    }
    names.push(KIND_TABLE.to_owned());
    let mut inputs = Vec::new();
    for name in names {
        let text = fs::read(package.join(&name))?;
        inputs.push((name, text));
    }
    Ok(hash(&inputs))
}

/// The .proto files below `root`, sorted, as imports name them: `k8s/io/api/core/v1/core.proto`.
pub(crate) fn proto_files(root: &Path) -> io::Result<Vec<String>> {
    let mut names = Vec::new();
    let mut folders = vec![root.to_owned()];
    while let Some(folder) = folders.pop() {
        for entry in fs::read_dir(folder)? {
            let path = entry?.path();
            if path.is_dir() {
                folders.push(path);
            } else if path.extension().is_some_and(|extension| extension == "proto") {
                let name = path.strip_prefix(root).expect("found below the root");
                names.push(name.to_string_lossy().replace('\\', "/"));
            }
        }
    }
    names.sort();
    Ok(names)
}

/// FNV-1a of names and texts. The standard library has hashes too, but another release of it may compute them differently.
fn hash(inputs: &[(String, Vec<u8>)]) -> String {
    let mut hash: u64 = 0xcbf2_9ce4_8422_2325;
    for (name, text) in inputs {
        // Git may end lines with a carriage return, depending on its settings.
        let text = text.iter().copied().filter(|byte| *byte != b'\r');
        for byte in name.bytes().chain([0]).chain(text).chain([0]) {
            hash = (hash ^ u64::from(byte)).wrapping_mul(0x0100_0000_01b3);
        }
    }
    format!("{hash:016x}")
}

#[cfg(test)]
mod tests {
    use super::hash;

    #[test]
    fn only_content_counts() {
        let hash = |name: &str, text: &str| hash(&[(name.to_owned(), text.as_bytes().to_vec())]);
        let expected = hash("a.proto", "message A {\n}\n");
        assert_eq!(hash("a.proto", "message A {\r\n}\r\n"), expected);
        assert_ne!(hash("b.proto", "message A {\n}\n"), expected);
        assert_ne!(hash("a.proto", "message B {\n}\n"), expected);
    }
}
