//! Chooses the version of Docker's API.

use std::fmt;
use std::str::FromStr;

/// The oldest supported version. Docker has it since 20.10.
const OLDEST: ApiVersion = ApiVersion { major: 1, minor: 41 };

/// A version such as 1.41.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct ApiVersion {
    major: u32,
    minor: u32,
}

impl ApiVersion {
    /// The prefix of request paths.
    pub(super) fn prefix(self) -> String {
        format!("/v{self}")
    }
}

impl fmt::Display for ApiVersion {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "{}.{}", self.major, self.minor)
    }
}

impl FromStr for ApiVersion {
    type Err = ();

    fn from_str(text: &str) -> Result<Self, ()> {
        let (major, minor) = text.split_once('.').ok_or(())?;
        Ok(Self {
            major: major.parse().map_err(|_| ())?,
            minor: minor.parse().map_err(|_| ())?,
        })
    }
}

/// The version to use with a Docker that has `oldest` to `newest`: the oldest that both sides support, because requests
/// then mean what they mean in the Docker versions that this code is tested with. The error is for people.
pub(super) fn negotiate(newest: ApiVersion, oldest: Option<ApiVersion>) -> Result<ApiVersion, String> {
    if newest < OLDEST {
        return Err(format!(
            "Docker supports its API up to version {newest}, but {OLDEST} is needed; update Docker to 20.10 or newer"
        ));
    }
    Ok(oldest.map_or(OLDEST, |oldest| oldest.max(OLDEST)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_oldest_version_that_both_sides_support_is_used() {
        let check = |newest: &str, oldest: &str| {
            let agreed = negotiate(newest.parse().unwrap(), oldest.parse().ok());
            agreed.map(ApiVersion::prefix)
        };
        assert_eq!(check("1.41", "1.12").unwrap(), "/v1.41");
        assert_eq!(check("1.100", "").unwrap(), "/v1.41");
        // Docker 29 has none before 1.44.
        assert_eq!(check("1.52", "1.44").unwrap(), "/v1.44");
        assert!(check("1.40", "1.12").unwrap_err().contains("1.40"));
    }
}
