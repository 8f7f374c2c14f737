//! DNS, as the resolvers of glibc and busybox use it.

use crate::network::{CONTAINERD, DOCKER, PROCESS, Team};

#[test]
fn should_provide_dns_for_the_cluster() {
    let team = Team::new();
    team.pods(&[("a", PROCESS)], "");
    for options in ["", "use-vc", "edns0"] {
        team.expect(
            "a",
            &format!("RES_OPTIONS={options} getent ahostsv4 kubernetes.default.svc.cluster.local"),
            "10.96.0.1 ",
        );
    }
}

#[test]
fn should_provide_dns_for_services() {
    let team = Team::new();
    let name = format!("web.{}.svc.cluster.local", team.namespace);
    team.service("");
    team.pods(&[("a", PROCESS)], "");
    team.expect(
        "a",
        &format!("busybox nslookup -type=srv _http._tcp.{name}"),
        &format!("80 {name}"),
    );
    team.expect("a", "getent hosts $WEB_SERVICE_HOST", &name);
    // Too many for UDP.
    let addresses: Vec<_> = (1..=100)
        .map(|number| format!("{{ip: 198.51.100.{number}}}"))
        .collect();
    team.apply("v1", "Service", "many", "spec: {clusterIP: None}");
    team.apply(
        "v1",
        "Endpoints",
        "many",
        &format!("subsets: [{{addresses: [{}]}}]", addresses.join(", ")),
    );
    team.expect("a", "getent ahostsv4 many | grep -c STREAM", "100");
}

#[test]
fn should_resolve_dns_of_partial_qualified_names_for_services() {
    let team = Team::new();
    team.service("");
    team.pods(&[("a", PROCESS)], "");
    for name in ["web", "web.@", "web.@.svc"] {
        team.expect_answers("a", &name.replace('@', &team.namespace), "a");
    }
}

#[test]
fn should_provide_dns_for_pods_for_subdomain() {
    let team = Team::new();
    team.service("clusterIP: None");
    team.pods(&[("a", PROCESS), ("b", CONTAINERD)], "subdomain: web");
    team.expect_answers("a", &format!("b.web:{}", team.port), "b");
    team.expect_answers("b", &format!("a.web:{}", team.port), "a");
}

#[test]
fn should_provide_dns_for_pods_for_hostname() {
    let team = Team::new();
    team.pods(&[("a", DOCKER)], "subdomain: web");
    team.expect(
        "a",
        "hostname -f",
        &format!("a.web.{}.svc.cluster.local", team.namespace),
    );
}

#[test]
fn should_provide_etc_hosts_entries_for_the_cluster() {
    let team = Team::new();
    team.pods(
        &[("a", CONTAINERD)],
        "hostAliases: [{ip: 127.0.0.1, hostnames: [alias]}]",
    );
    team.expect("a", "hostname -i", &team.field("pod/a", ".status.podIP"));
    team.expect_answers("a", &format!("alias:{}", team.port), "a");
}

#[test]
fn should_provide_dns_for_external_name_services() {
    let team = Team::new();
    team.lab.hub.spawn(
        "dns",
        "dnsmasq -k -u root -C /dev/null --no-resolv --local=/#/ --host-record=far.example,198.51.100.7",
    );
    team.service("type: ExternalName, externalName: far.example");
    team.pods(&[("a", PROCESS)], "");
    for script in [
        "getent ahostsv4 far.example",
        "RES_OPTIONS=use-vc getent ahostsv4 far.example",
        "getent ahostsv4 web",
    ] {
        team.expect("a", script, "198.51.100.7");
    }
}

#[test]
fn should_support_configurable_pod_dns_nameservers() {
    let team = Team::new();
    team.pods(
        &[("a", PROCESS), ("b", DOCKER)],
        "dnsPolicy: None, dnsConfig: {nameservers: [192.0.2.53], searches: [own.example]}",
    );
    for pod in ["a", "b"] {
        assert_eq!(
            team.exec(pod, "cat /etc/resolv.conf"),
            "nameserver 192.0.2.53\nsearch own.example"
        );
    }
}

#[test]
fn pods_of_an_indexed_job_find_each_other() {
    let team = Team::new();
    team.apply(
        "v1",
        "Service",
        "ranks",
        "spec: {clusterIP: None, selector: {job-name: work}}",
    );
    let container = "{name: main, image: 'busybox:lab', command: [sleep, inf]}";
    let pod = format!(
        "subdomain: ranks, restartPolicy: Never, terminationGracePeriodSeconds: 1, containers: [{container}]"
    );
    team.apply(
        "batch/v1",
        "Job",
        "work",
        &format!(
            "spec: {{completionMode: Indexed, completions: 2, parallelism: 2, template: {{spec: {{{pod}}}}}}}"
        ),
    );
    team.expect(
        "job/work",
        "busybox ping -c 1 work-0.ranks && busybox ping -c 1 work-1.ranks && echo found both",
        "found both",
    );
}
