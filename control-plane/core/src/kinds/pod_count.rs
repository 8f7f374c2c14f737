//! Numbers of pods that are given as a number or as a share of all: `3`, `25%`.

use bosun_proto::scalars::IntOrString;

use crate::validation::check::Check;

/// The number must be 0 or more, and a share at most `percent_max`.
pub(super) fn check_pod_count(check: &mut Check, field: &str, count: &IntOrString, percent_max: i32) {
    match (count.as_int(), percentage(count)) {
        (Some(number), _) => check.not_negative(field, number),
        (None, Some(percent)) => check.in_range(field, percent, 0, percent_max.into()),
        (None, None) => check.invalid(field, "must be a number of pods or a percentage, as in \"50%\""),
    }
}

/// The number in front of a percent sign.
pub(super) fn percentage(count: &IntOrString) -> Option<i32> {
    let digits = count.as_text()?.strip_suffix('%')?;
    let is_number = !digits.is_empty() && digits.bytes().all(|byte| byte.is_ascii_digit());
    is_number.then(|| digits.parse().unwrap_or(i32::MAX))
}

/// How many of `total` pods are meant. A share is rounded up.
pub(crate) fn rounded_up(count: &IntOrString, total: i32) -> i32 {
    resolved(count, total, 99)
}

/// How many of `total` pods are meant. A share is rounded down.
pub(super) fn rounded_down(count: &IntOrString, total: i32) -> i32 {
    resolved(count, total, 0)
}

/// What is no number of pods stands for all of them.
fn resolved(count: &IntOrString, total: i32, remainder: i64) -> i32 {
    count.as_int().unwrap_or_else(|| {
        let percent = percentage(count).unwrap_or(100);
        let share = (i64::from(percent) * i64::from(total) + remainder) / 100;
        i32::try_from(share).unwrap_or(i32::MAX)
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_share_of_pods_is_rounded() {
        for (share, total, up, down) in [
            ("50%", 5, 3, 2),
            ("0%", 5, 0, 0),
            ("100%", 5, 5, 5),
            ("1%", 7, 1, 0),
            ("25%", 3, 1, 0),
        ] {
            let share = IntOrString::from(share);
            let found = (rounded_up(&share, total), rounded_down(&share, total));
            assert_eq!(found, (up, down), "{share} of {total}");
        }
        assert_eq!(rounded_up(&4.into(), 2), 4);
    }
}
