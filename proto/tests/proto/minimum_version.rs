//! Which releases count as supported.

use bosun_proto::minimum_version::is_supported;

#[test]
fn releases_are_compared_by_their_numbers() {
    for (version, expected) in [
        ("v1.37.0+bosun.0.6.0", true),
        ("v1.37.0+bosun.0.10.0", true),
        ("v1.37.0-bosun.1.0.0", true),
        ("v1.37.0+bosun.0.5.9", false),
        ("v1.34.0", false),
    ] {
        assert_eq!(is_supported(version), expected, "{version}");
    }
}

#[test]
fn the_commit_behind_a_release_does_not_count() {
    use bosun_proto::minimum_version::{RELEASE_MIN, is_supported_release};

    assert!(is_supported_release(&format!("{RELEASE_MIN}+2ffef0c4")));
    assert!(!is_supported_release("0.0.1+99"));
    assert!(!is_supported_release(""));
}
