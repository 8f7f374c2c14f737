//! `bosun cp`, compared with `cp -r`. Claims and images are in the system tests.

use std::process::Command;

use crate::cluster::Cluster;
use crate::program::text;

/// Makes the folder `from`, and the folder `to` with older files of the same names. Only root can give files away.
const FILES: &str = r#"
    mkdir -p from/private from/shared/new from/read-only to/private to/shared
    for name in key linked twin 'odd \t*' .hidden setuid open private/a shared/a shared/new/a read-only/a; do
        echo new >"from/$name"
    done
    for name in key real twin 'odd \t*' .hidden latest; do echo older >"to/$name"; done
    ln -s key from/latest; ln from/open from/open-too; ln -s real to/linked; ln to/twin to/other-twin
    chown 12:34 to/key to/private to/shared from/open || :
    chmod 600 to/key; chmod 700 to/private; chmod 2775 to/shared
    chmod 750 from; chmod 4755 from/setuid; chmod 666 from/open; chmod 555 from/read-only"#;
const LISTING: &str =
    r"find to -printf '%p %M %U:%G %n %l\n' | sort; grep -r . to | sort; chmod -R u+w from to; rm -r from to";

#[test]
fn modes_owners_and_links_are_those_of_cp() {
    let cluster = Cluster::with_pod();
    let here = text(&cluster.place.path(""));
    let shell = |script: &str| {
        let output = Command::new("sh")
            .args(["-efc", script])
            .current_dir(&here)
            .output()
            .unwrap();
        assert!(output.status.success(), "{output:?}");
        String::from_utf8(output.stdout).unwrap()
    };
    let umask_of_pod = cluster.ok("exec p -- sh -c umask");
    for (from, to) in [
        ("from/.", "to"),
        ("from", "to/new"),
        ("from/key", "to/linked"),
        ("from/linked", "to"),
    ] {
        for (line, umask) in [
            (format!("cp {here}{from} p:{here}{to}"), umask_of_pod.clone()),
            (format!("cp p:{here}{from} {here}{to}"), shell("umask")),
        ] {
            let expected = shell(&format!("{FILES}; umask {umask} cp -r {from} {to}; {LISTING}"));
            shell(FILES);
            cluster.ok(&line);
            assert_eq!(shell(LISTING), expected, "{line}");
        }
    }
    cluster
        .bosun(&format!("cp p:/proc/version {here}"))
        .refused(&["size"]);
}
