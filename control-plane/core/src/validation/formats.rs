//! The formats of strings that a schema can ask for. As in Kubernetes, any other format only documents a field.

use std::net::IpAddr;

use bosun_proto::json::ReadJson;
use bytes::Bytes;
use chrono::{DateTime, NaiveDate};
use ipnet::IpNet;

/// A name, and the test of a string.
pub(crate) type Format = (&'static str, fn(&str) -> bool);

static FORMATS: &[Format] = &[
    ("bsonobjectid", |text| is_hex(text, 24)),
    ("byte", |text| {
        !text.is_empty() && Bytes::read(text.into(), &mut Vec::new()).is_ok()
    }),
    ("cidr", is_cidr),
    ("creditcard", is_credit_card),
    ("date", |text| {
        text.len() == 10 && text.parse::<NaiveDate>().is_ok()
    }),
    ("date-time", |text| {
        !text.contains(' ') && DateTime::parse_from_rfc3339(text).is_ok()
    }),
    ("duration", is_duration),
    ("email", is_email),
    ("hexcolor", |text| {
        [3, 6]
            .iter()
            .any(|length| is_hex(text.strip_prefix('#').unwrap_or(text), *length))
    }),
    ("hostname", is_hostname),
    ("ipv4", |text| text.contains('.') && is_cidr(&format!("{text}/0"))),
    ("ipv6", |text| {
        text.contains(':') && text.parse::<IpAddr>().is_ok()
    }),
    ("isbn", |text| is_isbn10(text) || is_isbn13(text)),
    ("isbn10", is_isbn10),
    ("isbn13", is_isbn13),
    ("mac", is_mac),
    ("rgbcolor", is_rgb_color),
    ("ssn", |text| {
        text.split(['-', ' ']).map(str::len).eq([3, 2, 4]) && digits(text).len() == 9
    }),
    ("uri", is_uri),
    ("uuid", |text| uuid_marks(text).is_some()),
    ("uuid3", |text| matches!(uuid_marks(text), Some((b'3', _)))),
    ("uuid4", |text| {
        matches!(uuid_marks(text), Some((b'4', b'8' | b'9' | b'a' | b'b')))
    }),
    ("uuid5", |text| {
        matches!(uuid_marks(text), Some((b'5', b'8' | b'9' | b'a' | b'b')))
    }),
];

/// Hyphens in the name do not count.
pub(crate) fn named(name: &str) -> Option<&'static Format> {
    let counts = |byte: &u8| *byte != b'-';
    FORMATS
        .iter()
        .find(|format| format.0.bytes().filter(counts).eq(name.bytes().filter(counts)))
}

/// Like Kubernetes, this takes leading zeros in IPv4.
fn is_cidr(text: &str) -> bool {
    let number = |part: &str| part.parse::<u8>().ok().filter(|_| !part.starts_with('+'));
    let is_ipv4 = text.split_once('/').is_some_and(|(address, bits)| {
        address
            .split('.')
            .map(|part| number(part).is_some())
            .eq([true; 4])
            && number(bits).is_some_and(|bits| bits <= 32)
    });
    is_ipv4 || text.parse::<IpNet>().is_ok()
}

fn is_hex(text: &str, length: usize) -> bool {
    text.len() == length && text.bytes().all(|byte| byte.is_ascii_hexdigit())
}

/// The digits of a number that hyphens or spaces may divide; none if it has other characters.
fn digits(text: &str) -> Vec<u32> {
    let kept = text.chars().filter(|char| !matches!(char, '-' | ' '));
    kept.map(|char| char.to_digit(10))
        .collect::<Option<_>>()
        .unwrap_or_default()
}

/// By length and Luhn's checksum.
fn is_credit_card(text: &str) -> bool {
    let digits = digits(text);
    let products = digits
        .iter()
        .rev()
        .zip([1_u32, 2].into_iter().cycle())
        .map(|(digit, weight)| digit * weight);
    (13..=16).contains(&digits.len())
        && products
            .map(|product| product / 10 + product % 10)
            .sum::<u32>()
            .is_multiple_of(10)
}

fn is_isbn10(text: &str) -> bool {
    let mut digits = digits(text.strip_suffix('X').unwrap_or(text));
    digits.extend(text.ends_with('X').then_some(10));
    let products = digits.iter().zip(1_u32..).map(|(digit, weight)| digit * weight);
    digits.len() == 10 && products.sum::<u32>().is_multiple_of(11)
}

fn is_isbn13(text: &str) -> bool {
    let digits = digits(text);
    let products = digits
        .iter()
        .zip([1_u32, 3].into_iter().cycle())
        .map(|(digit, weight)| digit * weight);
    digits.len() == 13 && products.sum::<u32>().is_multiple_of(10)
}

/// `1h30m` or `3 days`. Like Kubernetes, this is content with one number that a unit follows.
fn is_duration(text: &str) -> bool {
    const SYMBOLS: [&str; 11] = ["ns", "us", "µs", "ms", "s", "m", "h", "hr", "d", "w", "wk"];
    const WORDS: [&str; 8] = ["nano", "micro", "milli", "sec", "min", "hour", "day", "week"];
    let begins_with_unit = |rest: &str| {
        let unit: String = rest
            .trim_start()
            .chars()
            .take_while(|char| char.is_alphabetic())
            .collect();
        SYMBOLS.contains(&unit.as_str()) || WORDS.iter().any(|word| unit.starts_with(word))
    };
    text == "0"
        || text
            .to_lowercase()
            .split(|char: char| char.is_ascii_digit())
            .skip(1)
            .any(begins_with_unit)
}

/// `a@example.com` or `A <a@example.com>`.
fn is_email(text: &str) -> bool {
    let named = text.strip_suffix('>').and_then(|rest| rest.rsplit_once('<'));
    let address = named.map_or(text.trim(), |(_, address)| address);
    let is_special = |char: char| char <= ' ' || "()<>[]:;@\\,\"".contains(char);
    let is_plain = |part: &str| !part.contains(is_special) && !part.split('.').any(str::is_empty);
    let is_quoted = |part: &str| part.len() > 2 && part.starts_with('"') && part.ends_with('"');
    address
        .rsplit_once('@')
        .is_some_and(|(local, domain)| (is_plain(local) || is_quoted(local)) && is_plain(domain))
}

fn is_hostname(text: &str) -> bool {
    let is_label = |label: &str| {
        (1..=63).contains(&label.len())
            && label.trim_matches('-') == label
            && label.chars().all(|char| char.is_alphanumeric() || char == '-')
    };
    let is_top_level = |label: &str| label.len() > 1 && label.chars().all(char::is_alphabetic);
    text.len() <= 255
        && text.split('.').all(is_label)
        && text.rsplit_once('.').is_none_or(|(_, last)| is_top_level(last))
}

fn is_mac(text: &str) -> bool {
    [(':', 2), ('-', 2), ('.', 4)]
        .into_iter()
        .any(|(separator, length)| {
            text.split(separator).all(|group| is_hex(group, length))
                && [12, 16, 40].contains(&(text.split(separator).count() * length))
        })
}

fn is_rgb_color(text: &str) -> bool {
    let inner = text.strip_prefix("rgb(").and_then(|rest| rest.strip_suffix(')'));
    inner.is_some_and(|inner| {
        inner
            .split(',')
            .map(|part| part.trim().parse::<u8>().is_ok())
            .eq([true; 3])
    })
}

/// An absolute URI, or an absolute path.
fn is_uri(text: &str) -> bool {
    let is_absolute = text.split_once(':').is_some_and(|(scheme, rest)| {
        let host = rest
            .strip_prefix("//")
            .and_then(|rest| rest.split(['/', '?']).next());
        scheme.starts_with(|char: char| char.is_ascii_alphabetic())
            && scheme
                .chars()
                .all(|char| char.is_ascii_alphanumeric() || "+-.".contains(char))
            && !host.unwrap_or_default().contains(' ')
    });
    (is_absolute || text.starts_with('/')) && !text.contains(char::is_control)
}

/// The digits for version and variant, if the text is a UUID.
fn uuid_marks(text: &str) -> Option<(u8, u8)> {
    let plain = text.replacen('-', "", 4).to_ascii_lowercase();
    is_hex(&plain, 32).then(|| (plain.as_bytes()[12], plain.as_bytes()[16]))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_one_check_digit_completes_a_number() {
        for (format, digits, expected) in [
            ("creditcard", "5555 5555 5555 444", 4),
            ("creditcard", "37828224631000", 5),
            ("isbn10", "0-306-40615-", 2),
            ("isbn13", "978-0-306-40615-", 7),
        ] {
            let (_, is_valid) = named(format).unwrap();
            let valid = (0..10).filter(|last| is_valid(&format!("{digits}{last}")));
            assert_eq!(valid.collect::<Vec<_>>(), [expected], "{digits}");
        }
    }
}
