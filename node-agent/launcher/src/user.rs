//! Finds the user and the groups of a container in /etc/passwd and /etc/group of its image.

use std::collections::BTreeSet;
use std::fs::File;
use std::io::{self, Read};

use rustix::fs::{Mode, OFlags, fstat, open};
use rustix::io::Errno;

use crate::mount_points::{Root, kind_of, path_of};
use crate::plan::Identity;
use crate::step::Step;

/// The longest of these files, in bytes.
const FILE_BYTES_MAX: i64 = 10 << 20;

/// `user` is `USER[:GROUP]`. `groups` are added to those of the image.
pub(crate) fn look_up(root: &Root, user: &str, groups: &[u32]) -> Result<Identity, String> {
    let read = |path| read(root, path).or_cannot(format_args!("read {path} of the image"));
    resolve(user, groups, &read("/etc/passwd")?, &read("/etc/group")?)
}

fn read(root: &Root, path: &str) -> io::Result<String> {
    let file = match root.find(path) {
        Err(Errno::NOENT) => return Ok(String::new()),
        found => found?,
    };
    // Opening a FIFO would wait for ever.
    if !kind_of(&file)?.is_file() || fstat(&file)?.st_size > FILE_BYTES_MAX {
        return Err(io::Error::other("it is no regular file of at most 10 MiB"));
    }
    let mut bytes = Vec::new();
    File::from(open(
        path_of(&file),
        OFlags::RDONLY | OFlags::CLOEXEC,
        Mode::empty(),
    )?)
    .read_to_end(&mut bytes)?;
    Ok(String::from_utf8_lossy(&bytes).into_owned())
}

fn resolve(wanted: &str, more_groups: &[u32], users: &str, groups: &str) -> Result<Identity, String> {
    let (user, group) = wanted.split_once(':').unwrap_or((wanted, ""));
    let (uid, entry) = find(if user.is_empty() { "0" } else { user }, users, "/etc/passwd")?;
    let gid = match group {
        "" => id(field(entry, 3)).unwrap_or(0),
        group => find(group, groups, "/etc/group")?.0,
    };
    let is_member =
        |line: &&str| !entry.is_empty() && field(line, 3).split(',').any(|name| name == field(entry, 0));
    let of_image = groups
        .lines()
        .filter(is_member)
        .filter_map(|line| id(field(line, 2)));
    // With its own group, which a setgid program could otherwise shed (CVE-2023-25173).
    let all: BTreeSet<u32> = of_image.chain([gid]).chain(more_groups.iter().copied()).collect();
    Ok(Identity {
        uid,
        gid,
        groups: all.into_iter().collect(),
        home: Some(field(entry, 5))
            .filter(|home| !home.is_empty())
            .unwrap_or("/")
            .to_owned(),
    })
}

/// The ID for a name or a number, and its line, which may be empty. A number is never taken for a name: `runAsNonRoot` trusts
/// it (CVE-2024-40635).
fn find<'a>(wanted: &str, file: &'a str, path: &str) -> Result<(u32, &'a str), String> {
    let mut entries = file.lines().filter_map(|line| Some((id(field(line, 2))?, line)));
    if wanted.parse::<i128>().is_ok() {
        let wanted = id(wanted)
            .ok_or_else(|| format!("the ID {wanted} is not between 0 and {}; set runAsUser", i32::MAX))?;
        return Ok(entries.find(|(id, _)| *id == wanted).unwrap_or((wanted, "")));
    }
    let named = entries.find(|(_, line)| field(line, 0) == wanted);
    named.ok_or_else(|| format!("the image runs as {wanted:?}, which is not in its {path}; set runAsUser"))
}

fn field(line: &str, index: usize) -> &str {
    line.split(':').nth(index).unwrap_or_default()
}

fn id(text: &str) -> Option<u32> {
    text.parse::<i32>().ok()?.try_into().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn users_are_found_by_name_and_by_number() {
        let users =
            "root:x:0:0::/root:/bin/sh\n\nbroken\nweb:x:33:34::/var/www:\n7:x:0:0:::\n4294967296:x:0:0:::\n";
        let groups = "web:x:34:\nlogs:x:4:other,web\r\nempty:x:5:\n";
        for (user, expected) in [
            ("", "0 0 [0, 9] /root"),
            ("web", "33 34 [4, 9, 34] /var/www"),
            ("33", "33 34 [4, 9, 34] /var/www"),
            ("web:empty", "33 5 [4, 5, 9] /var/www"),
            ("7", "7 0 [0, 9] /"),
            ("7:8", "7 8 [8, 9] /"),
            ("4294967296", "is not between"),
            ("-1", "is not between"),
            ("absent", "not in its /etc/passwd"),
            ("web:absent", "not in its /etc/group"),
        ] {
            let text = |it: Identity| format!("{} {} {:?} {}", it.uid, it.gid, it.groups, it.home);
            let found = resolve(user, &[9], users, groups).map_or_else(|problem| problem, text);
            assert!(found.contains(expected), "{user}: {found}");
        }
    }
}
