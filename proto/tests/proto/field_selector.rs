//! Field selectors: their text, and what they match.

use bosun_proto::selector::FieldSelector;

#[test]
fn text_there_and_back() {
    for (text, shown) in [
        ("", ""),
        ("metadata.name=x", "metadata.name=x"),
        (
            " status.phase == Running , spec.nodeName!=",
            "status.phase= Running ,spec.nodeName!=",
        ),
        ("a=b,,c=d,", "a=b,c=d"),
        (",", ""),
        ("a=b\\,c\\=\\\\,d!=e", "a=b\\,c\\=\\\\,d!=e"),
    ] {
        let selector: FieldSelector = text.parse().unwrap();
        assert_eq!(selector.to_string(), shown, "{text}");
        assert_eq!(shown.parse(), Ok(selector), "{text}");
    }
    for wrong in ["a", "=b", "!=b", "a=b=c", "a=\\x", "a\\=b"] {
        assert!(wrong.parse::<FieldSelector>().is_err(), "{wrong}");
    }
}

#[test]
fn terms_hold_or_not() {
    let value_of = |path: &str| (path == "status.phase").then(|| "Running".to_owned());
    for (text, expected) in [
        ("", true),
        ("status.phase=Running", true),
        ("status.phase!=Running", false),
        ("spec.nodeName=", true),
        ("spec.nodeName!=n1,status.phase=Running", true),
        ("spec.nodeName=n1", false),
    ] {
        assert_eq!(
            text.parse::<FieldSelector>().unwrap().matches(value_of),
            expected,
            "{text}"
        );
    }
}
