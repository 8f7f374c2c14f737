//! The environment variables of the process. Read once, here and nowhere else; commands get values.

use crate::options::ParsedInvitation;
use std::path::PathBuf;

/// The variable by which `bosun cluster` records that a server belongs to a cluster, and so never forms another one.
pub const MEMBER_OF: &str = "BOSUN_MEMBER_OF";
/// The variables that name a proxy for HTTP clients.
const PROXY_VARIABLES: [&str; 6] = [
    "ALL_PROXY",
    "all_proxy",
    "HTTP_PROXY",
    "http_proxy",
    "HTTPS_PROXY",
    "https_proxy",
];

/// The settings that environment variables carry.
#[derive(Clone, Debug, Default)]
pub struct Environment {
    /// BOSUN_SERVER: where the servers are.
    pub server: Option<String>,
    /// BOSUN_LOG, else RUST_LOG: what to log.
    pub log: Option<String>,
    /// NO_COLOR is not set and TERM is not `dumb`.
    pub colours: bool,
    /// XDG_DATA_HOME/bosun, else HOME/.local/share/bosun: where `bosun up` keeps its data.
    pub data_home: Option<PathBuf>,
    /// XDG_CONFIG_HOME/bosun, else HOME/.config/bosun: where the contexts of `bosun login` are.
    pub config_home: Option<PathBuf>,
    /// XDG_CACHE_HOME/bosun, else HOME/.cache/bosun: where temporary clusters keep images.
    pub cache_home: Option<PathBuf>,
    /// BOSUN_REGISTRY_MIRROR: where images are pulled from.
    pub registry_mirror: Option<String>,
    /// DOCKER_HOST: where the user's Docker listens.
    pub docker_host: Option<String>,
    /// config.json in DOCKER_CONFIG, else in ~/.docker: the logins for registries. systemd sets no HOME for a unit without
    /// `User=`, so the home may come from /etc/passwd.
    pub docker_config: Option<PathBuf>,
    /// BOSUN_INVITATION: lets a person or an agent into a cluster.
    pub invitation: Option<ParsedInvitation>,
    /// Whether [`MEMBER_OF`] is set.
    pub is_member: bool,
    /// KUBE_EDITOR, VISUAL or EDITOR: the command that edits a file.
    pub editor: Option<String>,
    /// HOME.
    pub home: Option<PathBuf>,
    /// TMPDIR, else /tmp.
    pub temporary: PathBuf,
    /// DISPLAY or WAYLAND_DISPLAY, or always on macOS: a browser could be seen.
    pub has_screen: bool,
    /// SUDO_UID, unless it is root: the user who has typed the command.
    pub sudo_user: Option<u32>,
    /// Everything that begins with AWS_: how a bucket is reached.
    pub aws: Vec<(String, String)>,
    /// Everything that begins with OTEL_: where traces go.
    pub otel: Vec<(String, String)>,
    /// The values of [`PROXY_VARIABLES`]. HTTP clients read them by themselves.
    pub proxies: Vec<String>,
}

impl Environment {
    /// Reads the environment of this process.
    #[expect(
        clippy::disallowed_methods,
        reason = "the one place that reads the environment"
    )]
    pub fn read() -> Self {
        // Whatever is not text is not for this program.
        let texts = std::env::vars_os()
            .filter_map(|(name, value)| Some((name.into_string().ok()?, value.into_string().ok()?)));
        let texts: Vec<(String, String)> = texts.collect();
        let with_prefix = |prefix: &str| -> Vec<(String, String)> {
            let found = texts.iter().filter(|(name, _)| name.starts_with(prefix));
            found.cloned().collect()
        };
        Self {
            aws: with_prefix("AWS_"),
            otel: with_prefix("OTEL_"),
            ..Self::from(|name| std::env::var(name).ok(), std::env::home_dir())
        }
    }

    fn from(variable: impl Fn(&str) -> Option<String>, home_of_user: Option<PathBuf>) -> Self {
        let filled = |name: &str| variable(name).filter(|value| !value.is_empty());
        let data_home = filled("XDG_DATA_HOME").map(PathBuf::from);
        let home = filled("HOME").map(PathBuf::from);
        let in_home = |folder: &str| home.as_ref().map(|home| home.join(folder));
        let config_home = filled("XDG_CONFIG_HOME").map(PathBuf::from);
        Self {
            server: filled("BOSUN_SERVER"),
            log: filled("BOSUN_LOG").or_else(|| filled("RUST_LOG")),
            colours: filled("NO_COLOR").is_none() && variable("TERM").is_none_or(|term| term != "dumb"),
            data_home: data_home
                .or_else(|| in_home(".local/share"))
                .map(|path| path.join("bosun")),
            config_home: config_home
                .or_else(|| in_home(".config"))
                .map(|path| path.join("bosun")),
            cache_home: filled("XDG_CACHE_HOME")
                .map(PathBuf::from)
                .or_else(|| in_home(".cache"))
                .map(|path| path.join("bosun")),
            registry_mirror: filled("BOSUN_REGISTRY_MIRROR"),
            docker_host: filled("DOCKER_HOST"),
            docker_config: filled("DOCKER_CONFIG")
                .map(PathBuf::from)
                .or_else(|| in_home(".docker"))
                .or_else(|| Some(home_of_user?.join(".docker")))
                .map(|path| path.join("config.json")),
            is_member: filled(MEMBER_OF).is_some(),
            invitation: filled("BOSUN_INVITATION").map(|text| text.parse()),
            editor: ["KUBE_EDITOR", "VISUAL", "EDITOR"].into_iter().find_map(filled),
            home,
            temporary: filled("TMPDIR").map_or_else(|| PathBuf::from("/tmp"), PathBuf::from),
            has_screen: cfg!(target_os = "macos")
                || filled("DISPLAY").or_else(|| filled("WAYLAND_DISPLAY")).is_some(),
            sudo_user: filled("SUDO_UID")
                .and_then(|number| number.parse().ok())
                .filter(|number| *number != 0),
            aws: Vec::new(),
            otel: Vec::new(),
            proxies: PROXY_VARIABLES.into_iter().filter_map(filled).collect(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::Environment;
    use std::path::Path;

    fn with(variables: &[(&str, &str)]) -> Environment {
        let found = |name: &str| {
            variables
                .iter()
                .find(|(known, _)| *known == name)
                .map(|(_, value)| (*value).to_owned())
        };
        Environment::from(found, Some("/passwd".into()))
    }

    #[test]
    fn defaults_and_precedence() {
        assert_eq!(
            with(&[("HOME", "/h")]).data_home.as_deref(),
            Some(Path::new("/h/.local/share/bosun"))
        );
        let both = with(&[("HOME", "/h"), ("XDG_DATA_HOME", "/x")]);
        assert_eq!(both.data_home.as_deref(), Some(Path::new("/x/bosun")));
        assert_eq!(with(&[]).data_home, None);
        assert_eq!(
            with(&[("HOME", "/h")]).config_home.as_deref(),
            Some(Path::new("/h/.config/bosun"))
        );
        let editor = with(&[("EDITOR", "vi"), ("VISUAL", "code --wait")]).editor;
        assert_eq!(editor.as_deref(), Some("code --wait"));
        assert!(with(&[]).colours);
        assert!(with(&[("NO_COLOR", "")]).colours);
        assert!(!with(&[("NO_COLOR", "1")]).colours);
        assert!(!with(&[("TERM", "dumb")]).colours);
        assert_eq!(
            with(&[("RUST_LOG", "a"), ("BOSUN_LOG", "b")]).log.as_deref(),
            Some("b")
        );
    }

    #[test]
    fn the_logins_of_docker_are_found_without_home() {
        for (variable, expected) in [
            ("OTHER", "/passwd/.docker/config.json"),
            ("HOME", "/set/.docker/config.json"),
            ("DOCKER_CONFIG", "/set/config.json"),
        ] {
            assert_eq!(with(&[(variable, "/set")]).docker_config, Some(expected.into()));
        }
    }
}
