//! pebble, the test authority of Let's Encrypt, on the hub.

use bosun_machines::Machine;
use serde_json::json;

/// The file on the hub with the root of the issued certificates.
pub(super) const ROOT_CERTIFICATE: &str = "/run/root.crt";

/// Starts the authority and its name server. `visitor` trusts the authority, and all names lead to it.
pub(super) fn start(hub: &Machine, visitor: &Machine) {
    let address = hub.address();
    assert!(
        hub.try_run("command -v pebble").is_ok(),
        "this test needs the Debian package pebble"
    );
    // The certificates are so short-lived that every run of the CronJob renews them.
    let config = json!({"pebble": {
        "listenAddress": format!("{address}:14000"), "managementListenAddress": "127.0.0.1:15000", "httpPort": 80, "tlsPort": 443,
        "certificate": "/run/pebble.crt", "privateKey": "/run/pebble.key", "certificateValidityPeriod": 6 * 86_400,
    }});
    hub.run(&format!(
        "cd /run; echo '{config}' >pebble.json
         openssl req -x509 -newkey rsa:2048 -nodes -keyout pebble.key -out pebble.crt -subj /CN=pebble -addext subjectAltName=IP:{address},IP:127.0.0.1"
    ));
    hub.spawn(
        "names",
        "pebble-challtestsrv -defaultIPv6 '' -dns01 127.0.0.1:8053 -management 127.0.0.1:8055 -http01 '' -https01 '' -tlsalpn01 ''",
    );
    hub.spawn(
        "pebble",
        "env PEBBLE_VA_NOSLEEP=1 PEBBLE_AUTHZREUSE=0 pebble -config /run/pebble.json -dnsserver 127.0.0.1:8053",
    );
    let root = hub.until(&format!(
        "curl -fsS --cacert /run/pebble.crt -o {ROOT_CERTIFICATE} https://127.0.0.1:15000/roots/0; cat {ROOT_CERTIFICATE}"
    ));
    visitor.run(&format!(
        "echo '{root}' | sudo tee /usr/local/share/ca-certificates/pebble.crt; sudo update-ca-certificates"
    ));
    validate_at(hub, visitor);
}

/// pebble validates only at the first address of a name, so that address must be one of a machine that runs.
pub(super) fn validate_at(hub: &Machine, machine: &Machine) {
    let request = json!({"ip": machine.address()});
    hub.until(&format!(
        "curl -fsS -d '{request}' http://127.0.0.1:8055/set-default-ipv4"
    ));
}

/// The lines for the ConfigMap of examples/https-app.yaml that users of Let's Encrypt do not need.
pub(super) fn settings(hub: &Machine) -> String {
    let certificate = json!(hub.run("cat /run/pebble.crt") + "\n");
    format!(
        "  directory: https://{}:14000/dir\n  ca: {certificate}\n",
        hub.address()
    )
}
