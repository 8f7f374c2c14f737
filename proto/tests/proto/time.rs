//! Points in time: text, JSON and arithmetic.

use bosun_proto::{MicroTime, Time};

fn time(text: &str) -> Time {
    text.parse().unwrap()
}

#[test]
fn text_and_back() {
    assert_eq!(time("1970-01-01T00:00:01Z"), Time::from_seconds(1));
    assert_eq!(
        time("2026-03-01T10:00:00.25+02:00"),
        time("2026-03-01T08:00:00.25Z")
    );
    assert_eq!(
        time("2026-03-01T10:00:00.75Z").to_string(),
        "2026-03-01T10:00:00Z"
    );
    assert_eq!(
        Time {
            seconds: i64::MAX,
            nanos: -4
        }
        .to_string(),
        "9999-12-31T23:59:59Z"
    );
    let micro: MicroTime = "2026-03-01T10:00:00.1234567Z".parse().unwrap();
    assert_eq!(micro.to_string(), "2026-03-01T10:00:00.123456Z");
    for wrong in ["", "2026-03-01", "10:00", "2026-02-30T00:00:00Z", "now"] {
        assert!(wrong.parse::<Time>().is_err(), "{wrong:?}");
    }
}

#[test]
fn arithmetic_carries() {
    let start = Time::from_millis(-1);
    assert_eq!(
        start,
        Time {
            seconds: -1,
            nanos: 999_000_000
        }
    );
    assert_eq!(start.as_millis(), -1);
    assert_eq!(start.plus_millis(2), Time::from_millis(1));
    assert_eq!(start.plus_millis(-1_000), Time::from_millis(-1_001));
    assert_eq!(
        Time::from_millis(2_500).millis_since(Time::from_millis(3_000)),
        -500
    );
    assert_eq!(
        Time::from_seconds(i64::MAX)
            .plus_seconds(1)
            .plus_millis(1)
            .as_millis(),
        i64::MAX
    );
    assert!(Time::from_millis(1_999) < Time::from_millis(2_000));
}

#[test]
fn json_has_whole_seconds() {
    let read: Time = serde_json::from_str("\"2026-03-01T10:00:00.75Z\"").unwrap();
    assert_eq!(read, time("2026-03-01T10:00:00Z"));
    assert_eq!(serde_json::to_string(&read).unwrap(), "\"2026-03-01T10:00:00Z\"");
    assert!(serde_json::from_str::<Time>("\"\"").is_err());
    let micro: MicroTime = serde_json::from_str("\"2026-03-01T10:00:00Z\"").unwrap();
    assert_eq!(
        serde_json::to_string(&micro).unwrap(),
        "\"2026-03-01T10:00:00.000000Z\""
    );
}
