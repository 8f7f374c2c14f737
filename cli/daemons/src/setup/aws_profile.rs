//! Owns the files in which the tools of AWS keep keys and settings: `~/.aws/credentials` and `~/.aws/config`. Of their
//! settings it knows keys, region and endpoint.

use anyhow::{Result, bail};
use bosun_commands::environment::Environment;
use bosun_host::Disk;
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

/// Each setting of a profile with the variables that say the same. The first one gets the profile's value.
const SETTINGS: [(&str, &[&str]); 5] = [
    ("aws_access_key_id", &["AWS_ACCESS_KEY_ID"]),
    ("aws_secret_access_key", &["AWS_SECRET_ACCESS_KEY"]),
    ("aws_session_token", &["AWS_SESSION_TOKEN"]),
    ("region", &["AWS_REGION", "AWS_DEFAULT_REGION"]),
    (
        "endpoint_url",
        &["AWS_ENDPOINT_URL", "AWS_ENDPOINT", "AWS_ENDPOINT_URL_S3"],
    ),
];
/// Those that belong together: with a key from the environment, none is taken from a file.
const KEYS: [&str; 3] = ["aws_access_key_id", "aws_secret_access_key", "aws_session_token"];

/// The variables of this process, completed from the files.
pub(crate) fn of_process(environment: &Environment, disk: &dyn Disk) -> Result<Vec<(String, String)>> {
    let text = |path: &Path| String::from_utf8(disk.read(path).ok()?).ok();
    completed(&environment.aws, environment.home.as_deref(), text)
}

/// The variables, and what they leave out as the files have it. `read` gives the text of a file, if it is there.
fn completed(
    variables: &[(String, String)],
    home: Option<&Path>,
    read: impl Fn(&Path) -> Option<String>,
) -> Result<Vec<(String, String)>> {
    let variable = |wanted: &str| {
        let found = variables
            .iter()
            .find(|(name, value)| name == wanted && !value.is_empty());
        found.map(|(_, value)| value.as_str())
    };
    let path = |name: &str, default: &str| {
        let named = variable(name).map(PathBuf::from);
        named.or_else(|| Some(home?.join(".aws").join(default)))
    };
    let named = variable("AWS_PROFILE");
    let profile = named.unwrap_or("default");
    let config = path("AWS_CONFIG_FILE", "config").unwrap_or_default();
    let credentials = path("AWS_SHARED_CREDENTIALS_FILE", "credentials").unwrap_or_default();
    let in_config = if profile == "default" {
        "default".to_owned()
    } else {
        format!("profile {profile}")
    };
    let found = [(&config, in_config.as_str()), (&credentials, profile)]
        .map(|(path, section)| settings_of(&read(path).unwrap_or_default(), section));
    let is_there = found.iter().any(Option::is_some);
    // What the second file says counts.
    let mut settings: BTreeMap<_, _> = found.into_iter().flatten().flatten().collect();
    let has_keys = KEYS[..2].iter().all(|key| settings.contains_key(*key));
    let own_keys = variable("AWS_ACCESS_KEY_ID").is_some() || variable("AWS_SECRET_ACCESS_KEY").is_some();
    if let Some(profile) = named.filter(|_| !own_keys) {
        if !is_there {
            let (config, credentials) = (config.display(), credentials.display());
            bail!("AWS_PROFILE is {profile:?}, and neither {credentials} nor {config} has such a profile");
        }
        if !has_keys {
            bail!(
                "the profile {profile:?} has no aws_access_key_id and aws_secret_access_key, and other ways to log in are not \
                 known here; `aws configure export-credentials --profile {profile} --format env` prints variables to start with"
            );
        }
    }
    let mut completed = variables.to_vec();
    for (setting, names) in SETTINGS {
        let is_said = names.iter().any(|name| variable(name).is_some());
        let is_foreign = own_keys && KEYS.contains(&setting);
        if let Some(value) = settings.remove(setting).filter(|_| !is_said && !is_foreign) {
            completed.push((names[0].to_owned(), value));
        }
    }
    Ok(completed)
}

/// What a section holds; `None` if the text has no such section.
fn settings_of(text: &str, section: &str) -> Option<BTreeMap<String, String>> {
    let mut found = None;
    let mut is_inside = false;
    for line in text.lines() {
        if let Some(head) = line
            .trim()
            .strip_prefix('[')
            .and_then(|line| line.strip_suffix(']'))
        {
            // Names with blanks are in quotation marks.
            is_inside = head
                .replace(['"', '\''], "")
                .split_whitespace()
                .eq(section.split_whitespace());
            if is_inside {
                found.get_or_insert_with(BTreeMap::new);
            }
        // What is indented belongs to the setting above.
        } else if is_inside
            && !line.starts_with([' ', '\t', '#', ';'])
            && let Some((name, value)) = line.split_once('=')
        {
            let (name, value) = (name.trim().to_ascii_lowercase(), value.trim().to_owned());
            found.get_or_insert_with(BTreeMap::new).insert(name, value);
        }
    }
    found
}

#[cfg(test)]
mod tests {
    use super::completed;
    use std::path::Path;

    const CREDENTIALS: &str = "
# Made by hand
[default]
aws_access_key_id = default-id
aws_secret_access_key=default-secret

[logs]
aws_access_key_id = logs-id
aws_secret_access_key = a=b/c
aws_session_token = logs-token
";
    const CONFIG: &str = "
[default]
region = eu-west-1
s3 =
  region = nowhere
[profile logs]
region = eu-north-1
endpoint_url = https://store.example
[profile sso]
sso_session = mine
";

    /// What the files add to the variables.
    fn added(variables: &[(&str, &str)]) -> Result<String, String> {
        let variables: Vec<_> = variables
            .iter()
            .map(|(name, value)| ((*name).to_owned(), (*value).to_owned()))
            .collect();
        let read = |path: &Path| match path.to_str()? {
            "/h/.aws/credentials" | "/elsewhere" => Some(CREDENTIALS.to_owned()),
            "/h/.aws/config" => Some(CONFIG.to_owned()),
            _ => None,
        };
        let completed =
            completed(&variables, Some(Path::new("/h")), read).map_err(|error| error.to_string())?;
        let added = completed[variables.len()..].iter();
        Ok(added
            .map(|(name, value)| format!("{name}={value}"))
            .collect::<Vec<_>>()
            .join(" "))
    }

    #[test]
    fn files_complete_the_variables() {
        let check = |variables: &[_], expected: &str| assert_eq!(added(variables).as_deref(), Ok(expected));
        let default = "AWS_ACCESS_KEY_ID=default-id AWS_SECRET_ACCESS_KEY=default-secret";
        check(&[], &format!("{default} AWS_REGION=eu-west-1"));
        check(&[("AWS_DEFAULT_REGION", "here")], default);
        check(&[("AWS_ACCESS_KEY_ID", "own")], "AWS_REGION=eu-west-1");
        check(
            &[("AWS_PROFILE", "logs")],
            "AWS_ACCESS_KEY_ID=logs-id AWS_SECRET_ACCESS_KEY=a=b/c AWS_SESSION_TOKEN=logs-token AWS_REGION=eu-north-1 \
             AWS_ENDPOINT_URL=https://store.example",
        );
        let (credentials, config) = ("AWS_SHARED_CREDENTIALS_FILE", "AWS_CONFIG_FILE");
        check(&[(credentials, "/elsewhere"), (config, "/none")], default);
        check(&[(credentials, "/none"), (config, "/none")], "");
    }

    #[test]
    fn a_profile_that_is_asked_for_must_have_keys() {
        let refusal = added(&[("AWS_PROFILE", "lost")]).unwrap_err();
        assert!(refusal.contains("neither /h/.aws/credentials nor /h/.aws/config has such a profile"));
        let refusal = added(&[("AWS_PROFILE", "sso")]).unwrap_err();
        assert!(refusal.contains("the profile \"sso\" has no aws_access_key_id"));
        let own_keys = ("AWS_ACCESS_KEY_ID", "own");
        assert_eq!(added(&[("AWS_PROFILE", "sso"), own_keys]).as_deref(), Ok(""));
    }
}
