//! Chooses the descriptors that are compiled into the program. Servers describe themselves with them by reflection.

use prost_types::FileDescriptorSet;
use protox::prost_reflect::prost::Message as _;

/// The internal packages whose services a server has, and what they import.
const SERVED: [&str; 4] = [
    "bosun.node.v1",
    "bosun.raft.v1",
    "bosun.log.v1",
    "google.protobuf",
];

/// The `public` files with their comments, and the served internal ones without. Positions without a comment would be most of the bytes.
pub(crate) fn encode(all: &FileDescriptorSet, public: &[String]) -> Vec<u8> {
    let mut file = all.file.clone();
    let is_public = |name: &str| public.iter().any(|known| known == name);
    file.retain(|file| is_public(file.name()) || SERVED.contains(&file.package()));
    for file in &mut file {
        if !is_public(file.name()) {
            file.source_code_info = None;
        }
        if let Some(source) = &mut file.source_code_info {
            source
                .location
                .retain(|location| location.leading_comments.is_some());
        }
    }
    FileDescriptorSet { file }.encode_to_vec()
}
