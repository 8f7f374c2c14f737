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
