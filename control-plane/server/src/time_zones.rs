//! Finds the latest time zone database: the one in the program, or the machine's if that is newer.

use std::collections::BTreeMap;
use std::path::Path;

use bosun_core::cron::TimeZones;
use bosun_host::Disk;

/// The folder in which Linux distributions install the database.
const FOLDER: &str = "/usr/share/zoneinfo";

/// Reads the machine's database if it is newer than the program's. Blocks; called once at start.
pub(crate) fn newest(disk: &dyn Disk) -> TimeZones {
    let folder = Path::new(FOLDER);
    let text = |name| {
        let bytes = disk.read(&folder.join(name)).unwrap_or_default();
        String::from_utf8_lossy(&bytes).into_owned()
    };
    // A text file with the source of all rules. It names the release and all zones.
    let source = text("tzdata.zi");
    let release = match source
        .lines()
        .next()
        .and_then(|line| line.strip_prefix("# version "))
    {
        Some(release) => release.trim().to_owned(),
        None => text("+VERSION").trim().to_owned(),
    };
    if !TimeZones::is_newer(&release) {
        return TimeZones::default();
    }
    let mut files = BTreeMap::new();
    for (name, rules_of) in names(&source) {
        // Some distributions omit the files for old names, such as US/Eastern.
        let file = disk.read(&folder.join(name));
        if let Ok(file) = file.or_else(|_| disk.read(&folder.join(rules_of))) {
            files.insert(name.to_owned(), file);
        }
    }
    TimeZones::installed(&release, files)
}

/// All zones, each with the name of the zone whose rules it uses.
fn names(source: &str) -> BTreeMap<&str, &str> {
    let mut names: BTreeMap<&str, &str> = TimeZones::built_in_names().map(|name| (name, name)).collect();
    for line in source.lines() {
        let mut words = line.split(' ');
        match (words.next(), words.next(), words.next()) {
            (Some("Z"), Some(name), _) => names.insert(name, name),
            (Some("L"), Some(rules_of), Some(name)) => names.insert(name, rules_of),
            _ => None,
        };
    }
    names
}

#[cfg(test)]
mod tests {
    use super::*;
    use bosun_host_testing::SimulatedDisk;

    /// A TZif file of version 2 for a zone with a fixed offset in hours east of UTC.
    fn file(hours: u8) -> Vec<u8> {
        let header = |version: &[u8]| {
            // One local time type, and four bytes for its abbreviation.
            let counts = [0_u32, 0, 0, 0, 1, 4].map(u32::to_be_bytes);
            [&b"TZif"[..], version, &[0; 15], counts.as_flattened()].concat()
        };
        let offset = (i32::from(hours) * 3_600).to_be_bytes();
        let block = [&offset[..], &[0, 0], b"ABC\0"].concat();
        let rule = format!("\nABC-{hours}\n");
        [
            header(b"2"),
            block.clone(),
            header(b"2"),
            block,
            rule.into_bytes(),
        ]
        .concat()
    }

    fn noon_in(zones: &TimeZones, name: &str) -> String {
        let noon = "2026-01-01T12:00:00Z".parse().unwrap();
        zones.find(Some(name)).expect(name).render(noon)
    }

    fn machine(files: &[(&str, &[u8])]) -> TimeZones {
        let disk = SimulatedDisk::new();
        let folder = Path::new(FOLDER);
        for (name, content) in files {
            let path = folder.join(name);
            disk.create_directory(path.parent().unwrap()).unwrap();
            disk.write_atomically(&path, content).unwrap();
        }
        newest(&disk)
    }

    #[test]
    fn the_machines_database_counts_only_if_it_is_newer() {
        let berlin = ("Europe/Berlin", &file(9)[..]);
        let older = machine(&[
            ("tzdata.zi", b"# version 2025b\nZ Europe/Berlin 1 - CET\n"),
            berlin,
        ]);
        assert_eq!(noon_in(&older, "Europe/Berlin"), "2026-01-01T13:00:00+01:00");
        assert!(older.to_string().ends_with("(built in)"));
        for release in [("tzdata.zi", &b"# version 2099a\n"[..]), ("+VERSION", b"2099a\n")] {
            let newer = machine(&[release, berlin]);
            assert_eq!(noon_in(&newer, "Europe/Berlin"), "2026-01-01T21:00:00+09:00");
            assert_eq!(newer.to_string(), "2099a (from the machine)");
        }
        assert!(machine(&[]).to_string().ends_with("(built in)"));
    }

    #[test]
    fn old_names_without_a_file_follow_their_zone() {
        let source = b"# version 2099a\nZ America/New_York -5 - EST\nL America/New_York US/Eastern\nZ Mars/Base 9 - M\n";
        let (new_york, mars) = (file(3), file(4));
        let zones = machine(&[
            ("tzdata.zi", source),
            ("America/New_York", &new_york),
            ("Mars/Base", &mars),
        ]);
        assert_eq!(noon_in(&zones, "US/Eastern"), "2026-01-01T15:00:00+03:00");
        assert_eq!(noon_in(&zones, "Mars/Base"), "2026-01-01T16:00:00+04:00");
    }
}
