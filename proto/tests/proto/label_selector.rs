//! Label selectors: their text, their form in specs, and what they match.

use std::collections::BTreeMap;

use bosun_proto::meta_v1;
use bosun_proto::selector::LabelSelector;

fn labels(text: &str) -> BTreeMap<String, String> {
    let pairs = text.split(',').filter_map(|pair| pair.split_once('='));
    pairs
        .map(|(key, value)| (key.to_owned(), value.to_owned()))
        .collect()
}

#[test]
fn text_there_and_back() {
    for (text, shown) in [
        ("", ""),
        ("a=b", "a=b"),
        (" a == b , c != d ", "a=b,c!=d"),
        ("e in (y, x),f notin (z),g,!h", "e in (x,y),f!=z,g,!h"),
        ("f notin(z,y),x in (a)", "f notin (y,z),x=a"),
        ("example.com/app=", "example.com/app="),
        ("a in (,b)", "a in (,b)"),
        ("n>1,m<-5", "n>1,m<-5"),
    ] {
        let selector: LabelSelector = text.parse().unwrap();
        assert_eq!(selector.to_string(), shown, "{text}");
        assert_eq!(shown.parse(), Ok(selector), "{text}");
    }
}

#[test]
fn what_is_refused() {
    for wrong in [
        ",",
        "a,",
        "a=b=c",
        "a=b c",
        "a b",
        "!",
        "=b",
        "a in x",
        "a in (x",
        "a off (x)",
        "a!b",
        "a>x",
        "a=-",
        "/a",
        "a/",
        "a/b/c",
        "Ä=1",
        "A/b=1",
        "in (x)",
        "a in (b))",
    ] {
        let error = wrong.parse::<LabelSelector>().unwrap_err().to_string();
        assert!(error.starts_with("label selector term"), "{wrong}: {error}");
    }
}

#[test]
fn requirements_hold_or_not() {
    for (selector, text, expected) in [
        ("", "", true),
        ("a=b", "a=b,c=d", true),
        ("a=b", "a=c", false),
        ("a=b", "", false),
        ("a!=b", "", true),
        ("a!=b", "a=b", false),
        ("a in (b,c)", "a=c", true),
        ("a notin (b,c)", "a=c", false),
        ("a notin (b,c)", "", true),
        ("a", "a=", true),
        ("!a", "a=", false),
        ("a>3", "a=4", true),
        ("a>3", "a=3", false),
        ("a<3", "a=x", false),
        ("a=b,c=d", "a=b", false),
    ] {
        let parsed: LabelSelector = selector.parse().unwrap();
        assert_eq!(parsed.matches(&labels(text)), expected, "{selector} on {text}");
    }
}

#[test]
fn selectors_of_specs() {
    let expression = |operator: &str, values: &[&str]| meta_v1::LabelSelectorRequirement {
        key: "tier".to_owned(),
        operator: operator.to_owned(),
        values: values.iter().map(|&value| value.to_owned()).collect(),
    };
    let selector = |expressions: Vec<meta_v1::LabelSelectorRequirement>| meta_v1::LabelSelector {
        match_labels: labels("app=web"),
        match_expressions: expressions,
    };
    let fine = selector(vec![
        expression("NotIn", &["back", "db"]),
        expression("Exists", &[]),
    ]);
    assert_eq!(
        LabelSelector::try_from(&fine).unwrap().to_string(),
        "app=web,tier notin (back,db),tier"
    );
    for (operator, values, said) in [
        ("In", &[][..], "matchExpressions[0].values: In needs"),
        (
            "Exists",
            &["x"][..],
            "matchExpressions[0].values: Exists takes no",
        ),
        (
            "Gt",
            &["1"][..],
            "matchExpressions[0].operator: \"Gt\" is none of",
        ),
    ] {
        let error = LabelSelector::try_from(&selector(vec![expression(operator, values)])).unwrap_err();
        assert!(error.to_string().starts_with(said), "{error}");
    }
}
