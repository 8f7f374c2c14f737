//! Runs `nft` for Bosun's table, and `iptables` for the marked rules that let pods pass Docker's rules.

use std::io::{self, Write};
use std::process::{Command, Output, Stdio};

use anyhow::{Context, Result, ensure};
use netlink_packet_core::NLM_F_DUMP;
use netlink_packet_netfilter::nftables::{NfTablesMessage, RuleAttribute, RuleMessage};
use netlink_packet_netfilter::{NetfilterHeader, NetfilterMessage, NetfilterProtoFamily};
use rustix::net::netlink::NETFILTER;

use crate::DNS_PORT;
use crate::table::{NAME, REMOVAL, SERVICE_MARK};

/// Docker's chain for the rules of others, and else the chain in which ufw drops.
const CHAINS: [&str; 2] = ["DOCKER-USER", "FORWARD"];
const INPUT: &str = "INPUT";

/// Carries out a script as one transaction.
pub(super) fn run_nft(script: &str) -> Result<()> {
    let output = run("nft", "-f -", script).context("cannot run nft; install the package nftables")?;
    let message = String::from_utf8_lossy(&output.stderr);
    ensure!(
        output.status.success(),
        "nft has refused Bosun's rules, which need nftables 1.0.6 and a kernel with its NAT modules: {}",
        message
            .lines()
            .take(2)
            .map(str::trim)
            .collect::<Vec<_>>()
            .join(": ")
            .chars()
            .take(300)
            .collect::<String>()
    );
    Ok(())
}

/// Fails without `nft`, or without nftables in the kernel.
pub(super) fn check_support() -> Result<()> {
    run_nft(&format!("add table inet {NAME}\n"))
}

/// False if somebody has deleted or flushed the table. `nft list` would read all its elements.
pub(super) fn has_table() -> Result<bool> {
    let attributes = vec![
        RuleAttribute::Table(NAME.to_owned()),
        RuleAttribute::Chain("nat-output".to_owned()),
    ];
    let header = NetfilterHeader::new(NetfilterProtoFamily::Inet, 0, 0);
    let message = NetfilterMessage::new(header, NfTablesMessage::GetRule(RuleMessage { attributes }));
    let rules = super::netlink::request(Some(NETFILTER), message, NLM_F_DUMP);
    Ok(!rules.context("cannot list the rules of nftables")?.is_empty())
}

/// Adds the marked rules where iptables may drop what the node forwards, or queries to its name server. An accept in Bosun's table
/// does not overrule that.
pub(super) fn pass_other_rules() -> Result<()> {
    for chains in [&CHAINS[..], &[INPUT]] {
        if let Some((chain, listing)) = chains.iter().find_map(|chain| Some((chain, list(chain)?)))
            && listing.trim() != format!("-P {chain} ACCEPT")
        {
            add_marked_rules(chain, &listing)?;
        }
    }
    Ok(())
}

fn add_marked_rules(chain: &str, listing: &str) -> Result<()> {
    // After the administrator's rules, but before a rule that ends the chain for all packets.
    let is_last = |rule: &str| {
        ["RETURN", "DROP", "REJECT"]
            .iter()
            .any(|end| rule.starts_with(&format!("-A {chain} -j {end}")))
    };
    let position = listing
        .lines()
        .filter(|line| line.starts_with("-A"))
        .take_while(|rule| !is_last(rule))
        .count()
        + 1;
    for rule in marked_rules(chain).iter().filter(|rule| !listing.contains(*rule)) {
        change(&format!("-I {chain} {position} {rule}"))?;
    }
    Ok(())
}

/// Removes the table and the marked rules.
pub(super) fn remove() -> Result<()> {
    for chain in CHAINS.into_iter().chain([INPUT]) {
        let listing = list(chain).unwrap_or_default();
        for rule in marked_rules(chain).iter().filter(|rule| listing.contains(*rule)) {
            change(&format!("-D {chain} {rule}"))?;
        }
    }
    run_nft(REMOVAL)
}

/// As `iptables -S` prints them.
fn marked_rules(chain: &str) -> Vec<String> {
    let accept = |packets: &str| format!("{packets} -m comment --comment bosun -j ACCEPT");
    if chain == INPUT {
        return ["udp", "tcp"]
            .map(|protocol| {
                accept(&format!(
                    "-i bosun+ -p {protocol} -m {protocol} --dport {DNS_PORT}"
                ))
            })
            .into();
    }
    let to_service = format!("-m connmark --mark {SERVICE_MARK:#x}/{SERVICE_MARK:#x}");
    ["-i bosun+", "-o bosun+", &to_service].map(accept).into()
}

/// `None` if the machine has no iptables, or no such chain.
fn list(chain: &str) -> Option<String> {
    let output = run("iptables", &format!("-w 5 -S {chain}"), "").ok()?;
    output
        .status
        .success()
        .then(|| String::from_utf8_lossy(&output.stdout).into_owned())
}

fn change(arguments: &str) -> Result<()> {
    let output = run("iptables", &format!("-w 5 {arguments}"), "")?;
    ensure!(
        output.status.success(),
        "iptables {arguments}: {}",
        String::from_utf8_lossy(&output.stderr).trim()
    );
    Ok(())
}

fn run(program: &str, arguments: &str, input: &str) -> io::Result<Output> {
    let path = std::env::var("PATH").unwrap_or_else(|_| "/usr/bin:/bin".to_owned()) + ":/usr/sbin:/sbin";
    let mut command = Command::new(program);
    command.args(arguments.split(' ')).env("PATH", path);
    let mut child = command
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()?;
    // If the program has ended early, its output says why.
    drop(
        child
            .stdin
            .take()
            .map(|mut stdin| stdin.write_all(input.as_bytes())),
    );
    child.wait_with_output()
}
