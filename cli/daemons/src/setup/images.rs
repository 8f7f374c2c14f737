//! Owns the options that say where the built-in runtime gets images, and where it keeps them.

use anyhow::{Context as _, Result};
use bosun_commands::environment::Environment;
use bosun_commands::failure::UsageError;
use bosun_host::Disk;
use bosun_runtime::images::{Mirror, Registries, Settings};
use clap::Args as ClapArgs;
use std::path::{Path, PathBuf};

/// Where Docker listens unless DOCKER_HOST is set.
const DOCKER_SOCKET: &str = "/var/run/docker.sock";

/// The options about images. Docker and containerd have settings of their own.
#[derive(Clone, Debug, Default, ClapArgs)]
pub(crate) struct RegistryOptions {
    /// Pull images only from this mirror, for one registry or for all; none asks no registry. May be given several times
    /// [env: BOSUN_REGISTRY_MIRROR, separated by commas]
    #[arg(long, value_name = "[REGISTRY=]URL")]
    pub(crate) registry_mirror: Vec<Mirror>,
    /// A registry that is reached by plain HTTP; may be given several times
    #[arg(long, value_name = "HOST[:PORT]")]
    pub(crate) insecure_registry: Vec<String>,
    /// A PEM file with the certificate authority of a registry; may be given several times
    #[arg(long, value_name = "FILE")]
    pub(crate) registry_ca: Vec<PathBuf>,
    /// Where images are kept [default: in the data directory; for a temporary cluster $XDG_CACHE_HOME/bosun/images or
    /// ~/.cache/bosun/images]
    #[arg(long, value_name = "DIRECTORY")]
    pub(crate) image_dir: Option<PathBuf>,
    /// Take an image from this machine's Docker if that has it. Every namespace can then run Docker's images [default: true, except
    /// for `bosun agent`, and with a --listen other than loopback]
    #[arg(long, value_name = "BOOL", num_args = 0..=1, require_equals = true, default_missing_value = "true")]
    pub(crate) local_images: Option<bool>,
}

impl RegistryOptions {
    /// With the defaults of a cluster on the user's own machine.
    pub(crate) fn for_local_cluster(mut self) -> Self {
        self.local_images.get_or_insert(true);
        self
    }

    /// With the defaults of a local cluster that listens here. People on other machines shall not run the private images of this Docker.
    pub(crate) fn for_cluster_at(mut self, listen: std::net::SocketAddr) -> Self {
        self.local_images.get_or_insert(listen.ip().is_loopback());
        self
    }

    /// With the defaults of a cluster whose data directory is removed at its end.
    pub(crate) fn for_temporary_cluster(mut self, environment: &Environment) -> Self {
        self.image_dir = self
            .image_dir
            .or_else(|| Some(environment.cache_home.as_ref()?.join("images")));
        self.for_local_cluster()
    }

    /// The same options, for `bosun agent`.
    pub(crate) fn words(&self) -> Vec<String> {
        let mirrors = self
            .registry_mirror
            .iter()
            .map(|mirror| format!("--registry-mirror={mirror}"));
        mirrors
            .chain(
                self.insecure_registry
                    .iter()
                    .map(|host| format!("--insecure-registry={host}")),
            )
            .chain(
                self.registry_ca
                    .iter()
                    .map(|file| format!("--registry-ca={}", file.display())),
            )
            .chain(
                self.image_dir
                    .iter()
                    .map(|directory| format!("--image-dir={}", directory.display())),
            )
            .chain(self.local_images.map(|is_on| format!("--local-images={is_on}")))
            .collect()
    }

    /// The settings of the image store, for an agent with this data directory.
    pub(crate) fn settings(
        &self,
        environment: &Environment,
        disk: &dyn Disk,
        data_directory: &Path,
    ) -> Result<Settings> {
        for file in &self.registry_ca {
            disk.read(file)
                .with_context(|| format!("--registry-ca: cannot read {}", file.display()))?;
        }
        let directory = self
            .image_dir
            .clone()
            .unwrap_or_else(|| data_directory.join("images"));
        // A Docker on another machine is not asked.
        let docker = environment
            .docker_host
            .as_ref()
            .map_or(Some(DOCKER_SOCKET), |host| host.strip_prefix("unix://"));
        Ok(Settings {
            directory: std::path::absolute(directory).context("--image-dir")?,
            registries: Registries {
                mirrors: self.mirrors(environment)?,
                insecure: self.insecure_registry.clone(),
                ca_files: self.registry_ca.clone(),
                docker_config: environment.docker_config.clone(),
            },
            local_docker: docker
                .filter(|_| self.local_images == Some(true))
                .map(PathBuf::from),
            program: "/proc/self/exe".into(),
        })
    }

    fn mirrors(&self, environment: &Environment) -> Result<Vec<Mirror>, UsageError> {
        let Some(list) = environment
            .registry_mirror
            .as_ref()
            .filter(|_| self.registry_mirror.is_empty())
        else {
            return Ok(self.registry_mirror.clone());
        };
        let mirrors: Result<_, _> = list
            .split(',')
            .map(|mirror| mirror.trim().parse::<Mirror>())
            .collect();
        mirrors.map_err(|problem| UsageError::new(format!("BOSUN_REGISTRY_MIRROR: {problem}")))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use bosun_host_testing::SimulatedDisk;
    use clap::FromArgMatches as _;

    fn parse(line: &str) -> RegistryOptions {
        let command = RegistryOptions::augment_args(clap::Command::new("agent").no_binary_name(true));
        let matches = command.try_get_matches_from(line.split_whitespace()).unwrap();
        RegistryOptions::from_arg_matches(&matches).unwrap()
    }

    #[test]
    fn by_default_only_clusters_on_loopback_take_images_from_docker() {
        let up = |line: &str, listen: &str| parse(line).for_cluster_at(listen.parse().unwrap());
        let temporary = |line: &str| parse(line).for_temporary_cluster(&Environment::default());
        let usual = Some(DOCKER_SOCKET);
        for (options, docker_host, expected) in [
            (parse(""), None, None),
            (temporary(""), None, usual),
            (temporary("--local-images=false"), None, None),
            (temporary(""), Some("unix:///own.sock"), Some("/own.sock")),
            (temporary(""), Some("tcp://192.0.2.1:2375"), None),
            (up("", "127.0.0.1:7600"), None, usual),
            (up("", "[::1]:7600"), None, usual),
            (up("", "0.0.0.0:7600"), None, None),
            (up("", "192.0.2.1:7600"), None, None),
            (up("--local-images", "0.0.0.0:7600"), None, usual),
        ] {
            let environment = Environment {
                docker_host: docker_host.map(str::to_owned),
                ..Environment::default()
            };
            let settings = options.settings(&environment, &SimulatedDisk::new(), Path::new("/data"));
            assert_eq!(
                settings.unwrap().local_docker,
                expected.map(PathBuf::from),
                "{options:?} {docker_host:?}"
            );
        }
    }

    #[test]
    fn every_option_is_passed_on_to_agents() {
        let all = "--registry-mirror=https://mirror.example --registry-mirror=private.example=none \
                   --insecure-registry=plain.example:5000 --registry-ca=/first.pem --registry-ca=/second.pem \
                   --image-dir=/images --local-images=false";
        for line in ["", all] {
            assert_eq!(parse(line).words().join(" "), line);
        }
    }
}
