//! Decides which platforms of an image this machine runs, and which it prefers.

use std::collections::BTreeSet;

use serde::Deserialize;

use crate::digest::Digest;
use crate::failure::Failure;
use crate::manifest::Descriptor;

/// Which images a processor runs.
pub(crate) struct Machine {
    architecture: &'static str,
    /// In the order of preference.
    variants: &'static [&'static str],
}

impl Machine {
    pub(crate) fn this() -> Self {
        let (architecture, variants): (_, &[_]) = match std::env::consts::ARCH {
            // The baseline comes first, so that all nodes run the same image if it has one.
            "x86_64" => ("amd64", &["", "v1", "v2", "v3"][..=amd64_level()]),
            "aarch64" => ("arm64", &["", "v8", "v8.0", "8"]),
            "arm" => ("arm", &["v7", "", "v6", "v5"]),
            other => (other, &[""]),
        };
        Self {
            architecture,
            variants,
        }
    }

    /// The entry of an index that fits best. An entry without a platform is the last choice.
    pub(crate) fn choose(&self, index: &[Descriptor]) -> Result<Digest, Failure> {
        let fitting = index.iter().filter_map(|entry| Some((self.rank(entry)?, entry)));
        if let Some((_, best)) = fitting.min_by_key(|(rank, _)| *rank) {
            return Ok(best.digest.clone());
        }
        let offered: BTreeSet<_> = index
            .iter()
            .filter_map(|entry| entry.platform.as_ref())
            .map(Platform::parts)
            // Attestations have this platform.
            .filter(|[os, ..]| os != "unknown")
            .map(|parts| parts.join("/"))
            .collect();
        let offered: Vec<_> = offered.iter().map(|name| name.trim_end_matches('/')).collect();
        Err(Failure::other(format!(
            "the image is not available for this node, which is linux/{}; its platforms are: {}",
            self.architecture,
            offered.join(", ")
        )))
    }

    /// Names both platforms if an image of this architecture needs an emulator here.
    pub(crate) fn mismatch(&self, architecture: &str) -> Option<String> {
        let runs =
            architecture.is_empty() || self.is_native(architecture) || self.is_compatible(architecture);
        (!runs).then(|| {
            format!(
                "the image is for linux/{architecture:.32}, but the node is linux/{}",
                self.architecture
            )
        })
    }

    /// Lower is better. `None` if this machine cannot run the entry.
    fn rank(&self, entry: &Descriptor) -> Option<usize> {
        let Some(platform) = &entry.platform else {
            return Some(usize::MAX);
        };
        let [os, architecture, variant] = platform.parts();
        if !matches!(os.as_str(), "linux" | "") {
            return None;
        }
        if self.is_native(&architecture) {
            return self.variants.iter().position(|known| *known == variant);
        }
        self.is_compatible(&architecture).then_some(self.variants.len())
    }

    fn is_native(&self, architecture: &str) -> bool {
        oci_architecture(architecture) == self.architecture
    }

    /// Every amd64 CPU runs 32-bit programs. Many arm64 CPUs do not.
    fn is_compatible(&self, architecture: &str) -> bool {
        self.architecture == "amd64" && oci_architecture(architecture) == "386"
    }
}

/// The microarchitecture level of x86-64, up to 3.
fn amd64_level() -> usize {
    #[cfg(target_arch = "x86_64")]
    {
        use std::arch::is_x86_feature_detected as has;
        if has!("sse4.2") && has!("popcnt") && has!("cmpxchg16b") {
            return 2 + usize::from(has!("avx2") && has!("bmi2") && has!("fma") && has!("movbe"));
        }
    }
    1
}

/// The platform of an entry in an index.
#[derive(Deserialize)]
pub(crate) struct Platform {
    os: Option<String>,
    architecture: Option<String>,
    variant: Option<String>,
}

impl Platform {
    /// The operating system, architecture and variant, in lower case.
    fn parts(&self) -> [String; 3] {
        [&self.os, &self.architecture, &self.variant]
            .map(|part| part.as_deref().unwrap_or_default().to_lowercase())
    }
}

/// OCI's name for an architecture. Some tools write the name from `uname -m`, which containerd accepts.
fn oci_architecture(name: &str) -> &str {
    match name {
        "x86_64" | "x86-64" => "amd64",
        "aarch64" => "arm64",
        "i386" => "386",
        other => other,
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn choose<'a>(machine: &Machine, platforms: &[&'a str]) -> Result<&'a str, String> {
        let entry = |name: &&str| {
            let parts: Vec<_> = name.split('/').collect();
            let platform = (!name.is_empty())
                .then(|| json!({"os": parts[0], "architecture": parts[1], "variant": parts.get(2)}));
            serde_json::from_value(
                json!({"digest": Digest::of(name.as_bytes()), "size": 1, "platform": platform}),
            )
            .unwrap()
        };
        let index: Vec<_> = platforms.iter().map(entry).collect();
        let chosen = machine.choose(&index).map_err(|failure| failure.message)?;
        Ok(platforms
            .iter()
            .find(|name| chosen.check(name.as_bytes()).is_ok())
            .unwrap())
    }

    #[test]
    fn the_variant_counts() {
        let machine = Machine {
            architecture: "amd64",
            variants: &["", "v1", "v2"],
        };
        let check = |platforms| choose(&machine, platforms);
        assert_eq!(
            check(&["windows/amd64", "", "linux/amd64/v2", "linux/amd64"]),
            Ok("linux/amd64")
        );
        assert_eq!(check(&["linux/amd64/v3", "linux/amd64/v2"]), Ok("linux/amd64/v2"));
        assert_eq!(check(&["linux/arm64", ""]), Ok(""));
        let refused = check(&["linux/arm64", "unknown/unknown", "linux/amd64/v3"]).unwrap_err();
        assert!(
            refused.ends_with("its platforms are: linux/amd64/v3, linux/arm64"),
            "{refused}"
        );
    }

    #[test]
    fn other_spellings_and_32_bits_are_accepted() {
        let machine = Machine {
            architecture: "amd64",
            variants: &[""],
        };
        for platforms in [
            ["linux/arm64", "linux/x86_64"],
            ["linux/arm64", "Linux/AMD64"],
            ["linux/arm64", "/amd64"],
            ["linux/arm64", "linux/386"],
            ["linux/386", "linux/amd64"],
        ] {
            assert_eq!(choose(&machine, &platforms), Ok(platforms[1]));
        }
        for architecture in ["", "amd64", "x86_64", "386"] {
            assert_eq!(machine.mismatch(architecture), None);
        }
        assert_eq!(
            machine.mismatch("arm64").unwrap(),
            "the image is for linux/arm64, but the node is linux/amd64"
        );
    }
}
