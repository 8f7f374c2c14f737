//! Tests of the files in /etc/bosun.

use super::*;

const FIRST: &str = "BOSUN_SERVER_OPTIONS=--name a --advertise 10.0.0.1:7600 --listen 0.0.0.0:7600\n";
const FURTHER: &str =
    "BOSUN_SERVER_OPTIONS=--name a --advertise 10.0.0.1:7600 --listen 0.0.0.0:7600 --servers b:1,c:1\n";

fn fresh(settings: &str) -> ServiceState {
    ServiceState {
        settings: settings.to_owned(),
        has_data: false,
    }
}

fn used(settings: &str) -> ServiceState {
    ServiceState {
        has_data: true,
        ..fresh(settings)
    }
}

/// The file of the server `a` at 10.0.0.1, which joins `others`.
fn server(others: &str, stored: ServiceState) -> Result<String> {
    let server = Server {
        address: Ipv4Addr::new(10, 0, 0, 1),
        peers: match others {
            "" => Peers::Alone,
            _ => Peers::Join(others.split_whitespace().map(str::to_owned).collect()),
        },
        ranges: RangeSettings::default(),
    };
    server_file(&node(), &server, &stored)
}

fn node() -> Wanted {
    Wanted {
        name: "a".to_owned(),
        address: None,
        allows_wider_routes: false,
        server: None,
    }
}

fn agent(wanted: &Wanted, stored: ServiceState) -> Result<String> {
    merge(&agent_options(wanted), &stored)
}

#[test]
fn a_joining_server_never_forms_a_cluster() {
    assert_eq!(server("", fresh("")).unwrap(), FIRST);
    assert_eq!(server("b:1 c:1", fresh("")).unwrap(), FURTHER);
    // It replaces a lost machine with the same address.
    assert_eq!(server("10.0.0.1:7600 b:1 c:1", fresh("")).unwrap(), FURTHER);
    // The first server has lost its data, and kept its settings.
    assert_eq!(server("b:1 c:1", fresh(FIRST)).unwrap(), FURTHER);
    for (old_list, after) in [
        ("--servers 10.0.0.1:7600", ""),
        ("--servers=dead:1", " --keep-logs 1d"),
    ] {
        let stored = FIRST.replace('\n', &format!(" {old_list}{after}\n"));
        assert_eq!(
            server("b:1 c:1", fresh(&stored)).unwrap(),
            FURTHER.replace('\n', &format!("{after}\n"))
        );
    }
    assert!(server("10.0.0.1:7600", fresh("")).is_err());
    let error = server("", fresh(FURTHER)).unwrap_err().to_string();
    assert!(error.contains("has --servers"), "{error}");
}

#[test]
fn a_second_run_changes_nothing() {
    for state in [fresh, used] {
        assert_eq!(server("", state(FIRST)).unwrap(), FIRST);
        assert_eq!(server("b:1 c:1", state(FURTHER)).unwrap(), FURTHER);
        let edited = "# Ours\r\nBOSUN_AGENT_OPTIONS = \"--runtime docker  --node-name=a --label x=y\"\r\nBOSUN_LOG=debug";
        assert_eq!(agent(&node(), state(edited)).unwrap(), edited);
    }
    // Another server has joined meanwhile.
    assert_eq!(server("b:1 c:1 d:1", used(FURTHER)).unwrap(), FURTHER);
    assert_eq!(server("b:1", used(FIRST)).unwrap(), FIRST);
    let without_runtime = "BOSUN_AGENT_OPTIONS=--node-name a\n";
    assert_eq!(agent(&node(), used(without_runtime)).unwrap(), without_runtime);
}

#[test]
fn prepared_settings_are_completed() {
    let prepared = "BOSUN_AGENT_OPTIONS=--node-name old\nBOSUN_AGENT_OPTIONS='--label zone=a'\n#BOSUN_AGENT_OPTIONS=x\nHTTPS_PROXY=p";
    let wanted = Wanted {
        address: Some(Ipv4Addr::new(10, 0, 0, 1)),
        allows_wider_routes: true,
        ..node()
    };
    let text = agent(&wanted, fresh(prepared)).unwrap();
    let options = "BOSUN_AGENT_OPTIONS=--label zone=a --node-name a --allow-wider-routes --runtime builtin --address 10.0.0.1";
    assert_eq!(
        text,
        format!("#BOSUN_AGENT_OPTIONS=x\nHTTPS_PROXY=p\n{options}\n")
    );
    assert_eq!(added_lines(prepared, &text), [options]);
    assert_eq!(agent(&wanted, used(&text)).unwrap(), text);
}

#[test]
fn only_a_given_address_moves_a_machine() {
    let wanted = Wanted {
        address: Some(Ipv4Addr::new(10, 0, 0, 9)),
        ..node()
    };
    let moved = |peers| Server {
        address: Ipv4Addr::new(10, 0, 0, 9),
        peers,
        ranges: RangeSettings::default(),
    };
    let text = server_file(&wanted, &moved(Peers::Alone), &used(FURTHER)).unwrap();
    assert_eq!(text, FURTHER.replace("10.0.0.1", "10.0.0.9"));
    assert!(server_file(&node(), &moved(Peers::Alone), &used(FURTHER)).is_err());
    let list = Peers::List(vec!["10.0.0.9:7600".into(), "d:1".into()]);
    let text = server_file(&node(), &moved(list), &used(FURTHER)).unwrap();
    assert_eq!(
        text,
        FURTHER
            .replace("10.0.0.1", "10.0.0.9")
            .replace("b:1,c:1", "10.0.0.9:7600,d:1")
    );
    let old = "BOSUN_AGENT_OPTIONS=--address=10.0.0.1 --node-name a\n";
    assert_eq!(
        agent(&wanted, used(old)).unwrap(),
        "BOSUN_AGENT_OPTIONS=--address 10.0.0.9 --node-name a\n"
    );
}

#[test]
fn the_tunnel_has_the_port_of_the_settings() {
    assert_eq!(fresh("").tunnel_port(), 7691);
    assert_eq!(
        fresh("BOSUN_AGENT_OPTIONS=--wireguard-port=51820").tunnel_port(),
        51820
    );
}

#[test]
fn the_ranges_of_a_new_cluster_are_passed_on() {
    let server = Server {
        address: Ipv4Addr::new(10, 0, 0, 1),
        peers: Peers::Alone,
        ranges: RangeSettings {
            pods: "172.20.0.0/16".parse().ok(),
            services: "172.21.0.0/16".parse().ok(),
        },
    };
    let text = server_file(&node(), &server, &fresh("")).unwrap();
    assert!(
        text.contains(" --pod-cidr 172.20.0.0/16 --service-cidr 172.21.0.0/16 "),
        "{text}"
    );
    assert!(server_file(&node(), &server, &used(FIRST)).is_err());
}

#[test]
fn other_options_than_before_are_refused() {
    for (result, expected) in [
        (
            agent(&node(), fresh("BOSUN_AGENT_OPTIONS=--node-name ab")),
            "`--node-name a`",
        ),
        (
            agent(&node(), used("BOSUN_AGENT_OPTIONS=--invitation secret")),
            "has no --node-name",
        ),
        (
            agent(&node(), fresh("BOSUN_AGENT_OPTIONS=--label a=b \\\n --taint x")),
            "one line",
        ),
        (
            agent(&node(), fresh("BOSUN_AGENT_OPTIONS=\"--label a=b\n --taint x\"")),
            "one line",
        ),
        // Set up by hand. `builtin` would change how its pods run.
        (agent(&node(), used("BOSUN_INVITATION=x")), "`--node-name a`"),
        (
            server("", used(&FIRST.replace(".1:", ".2:"))),
            "`--advertise 10.0.0.1:7600`",
        ),
    ] {
        let error = result.unwrap_err().to_string();
        assert!(
            error.contains(expected) && error.contains("/etc/bosun/") && !error.contains("secret"),
            "{error}"
        );
    }
}
