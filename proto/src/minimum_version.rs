//! The oldest release that works together with this one. Stored data of every release opens all the same.
//!
//! Each release raises both to those of the release before it. `tests/tidy/src/gates.rs` then names the gates that have to go.

/// The release, for messages.
pub const RELEASE_MIN: &str = "0.6.0";
/// The entry format that this release writes. A leader proposes nothing in an older one.
pub const ENTRY_FORMAT_MIN: u32 = 9;

/// Whether a version such as `v1.37.0+bosun.0.6.0` is of [`RELEASE_MIN`] or a later release.
pub fn is_supported(version: &str) -> bool {
    version
        .split_once("bosun.")
        .is_some_and(|(_, release)| is_supported_release(release))
}

/// Whether a version such as `0.6.0` or `0.6.0+2ffef0c4` is [`RELEASE_MIN`] or a later release.
pub fn is_supported_release(release: &str) -> bool {
    let numbers = |release: &str| {
        release
            .split(|sign: char| !sign.is_ascii_digit())
            .map_while(|part| part.parse().ok())
            .collect::<Vec<u32>>()
    };
    numbers(release) >= numbers(RELEASE_MIN)
}
