//! The host names of this machine, from its own configuration. DNS is not asked, because the owner of a web page can
//! point the page's name at this machine.

use std::path::Path;

use bosun_host::{Disk, OpenMode, read_fully};

/// How much of each file is read, in bytes. They are usually far shorter.
const FILE_BYTES_MAX: usize = 1 << 20;

/// The machine's host name, in lower case; empty if it has none.
pub fn hostname() -> String {
    rustix::system::uname()
        .nodename()
        .to_string_lossy()
        .to_lowercase()
}

/// The names under which clients may reach a server on this machine. Search domains come from the network, so they count only if it
/// `is_trusted`.
pub fn names(disk: &dyn Disk, is_trusted: bool) -> Vec<String> {
    let read = |path: &str| read_text(disk, path).unwrap_or_default();
    let resolver = if is_trusted {
        read("/etc/resolv.conf")
    } else {
        String::new()
    };
    names_in(&hostname(), &read("/etc/hosts"), &resolver)
}

fn read_text(disk: &dyn Disk, path: &str) -> Option<String> {
    let file = disk.open(Path::new(path), OpenMode::Read).ok()?;
    let mut buffer = vec![0; FILE_BYTES_MAX];
    let length = read_fully(&*file, 0, &mut buffer).ok()?;
    Some(String::from_utf8_lossy(&buffer[..length]).into_owned())
}

/// The host name, alone and in each search domain, and all names that share a line of `hosts` with it, as `hostname --fqdn` finds them.
fn names_in(hostname: &str, hosts: &str, resolver: &str) -> Vec<String> {
    if hostname.is_empty() {
        return Vec::new();
    }
    let short = hostname.split('.').next().unwrap_or(hostname);
    let mut names = vec![hostname.to_owned(), short.to_owned()];
    let lines = |text: &str| -> Vec<Vec<String>> {
        let code = |line: &str| line.split(['#', ';']).next().unwrap_or_default().to_lowercase();
        let words = |line: String| line.split_whitespace().map(str::to_owned).collect();
        text.lines().map(code).map(words).collect()
    };
    for line in lines(hosts) {
        let aliases = line.get(1..).unwrap_or_default();
        if aliases.iter().any(|alias| alias == hostname || alias == short) {
            names.extend_from_slice(aliases);
        }
    }
    for line in lines(resolver) {
        if let [keyword, domains @ ..] = line.as_slice()
            && matches!(keyword.as_str(), "search" | "domain")
        {
            let domains = domains.iter().map(|domain| domain.trim_matches('.'));
            names.extend(
                domains
                    .filter(|domain| !domain.is_empty())
                    .map(|domain| format!("{short}.{domain}")),
            );
        }
    }
    names.sort_unstable();
    names.dedup();
    names
}

/// Reads a host name. For clap's `value_parser`.
pub fn parse_host_name(text: &str) -> Result<String, String> {
    let fits = |char: char| char.is_ascii_alphanumeric() || "-_.".contains(char);
    if text.is_empty() || !text.chars().all(fits) {
        return Err("write a name without a port, for example bosun.example.org".to_owned());
    }
    Ok(text.to_lowercase())
}

/// Reads an origin, and writes it as browsers do: without the default port. For clap's `value_parser`.
pub fn parse_origin(text: &str) -> Result<String, String> {
    let text = text.to_lowercase();
    let origin = text.strip_suffix('/').unwrap_or(&text);
    let fits = |char: char| char.is_ascii_alphanumeric() || "-_.:[]".contains(char);
    let default_port = match origin
        .split_once("://")
        .filter(|(_, host)| !host.is_empty() && host.chars().all(fits))
    {
        Some(("http", _)) => ":80",
        Some(("https", _)) => ":443",
        _ => {
            return Err(
                "write scheme and host without a path or wildcard, for example https://example.org:8443"
                    .to_owned(),
            );
        }
    };
    Ok(origin.strip_suffix(default_port).unwrap_or(origin).to_owned())
}

#[cfg(test)]
mod tests {
    use super::{hostname, names_in, parse_host_name, parse_origin};

    #[test]
    fn origins_are_written_as_browsers_send_them() {
        assert_eq!(
            parse_origin("https://A.example:443/").unwrap(),
            "https://a.example"
        );
        assert_eq!(parse_origin("http://[::1]:443").unwrap(), "http://[::1]:443");
        for wrong in [
            "",
            "*",
            "null",
            "a.example",
            "https://",
            "https://*.example",
            "https://a/b",
            "ftp://a",
        ] {
            assert!(parse_origin(wrong).is_err(), "{wrong}");
        }
    }

    #[test]
    fn the_machine_has_a_name() {
        // The file that Linux has for it says of itself that it is empty.
        assert_ne!(hostname(), "");
    }

    #[test]
    fn a_machine_knows_its_names() {
        let hosts = "127.0.0.1 localhost\n127.0.1.1\tweb.example.org Web # the first\n0.0.0.0 evil.example\n#10.0.0.1 web old";
        let resolver = "nameserver 10.0.0.53\nsearch lan. example.net\n";
        assert_eq!(names_in("web", hosts, "").join(" "), "web web.example.org");
        assert_eq!(
            names_in("web.example.org", "", "").join(" "),
            "web web.example.org"
        );
        assert_eq!(
            names_in("web", "", resolver).join(" "),
            "web web.example.net web.lan"
        );
        assert_eq!(names_in("", hosts, resolver), [""; 0]);
    }

    #[test]
    fn host_names_have_no_port() {
        assert_eq!(parse_host_name("Bosun.example.org").unwrap(), "bosun.example.org");
        for wrong in ["", "a:1", "http://a", "*", "a b"] {
            assert!(parse_host_name(wrong).is_err(), "{wrong}");
        }
    }
}
