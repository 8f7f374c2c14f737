//! Runs `nft` for Bosun's table, and `iptables` for the marked rules that let pods pass Docker's rules.

use std::io::{self, Write};
use std::process::{Command, Output, Stdio};

use anyhow::{Context, Error, Result, bail, ensure};
use netlink_packet_core::NLM_F_DUMP;
use netlink_packet_netfilter::nftables::{NfTablesMessage, RuleAttribute, RuleMessage};
use netlink_packet_netfilter::{NetfilterHeader, NetfilterMessage, NetfilterProtoFamily};
use rustix::net::netlink::NETFILTER;

use crate::DNS_PORT;
use crate::table::loader::Refusal;
use crate::table::{NAME, REMOVAL, SERVICE_MARK};

/// Docker's chain for the rules of others, and else the chain in which ufw drops.
const CHAINS: [&str; 2] = ["DOCKER-USER", "FORWARD"];
const INPUT: &str = "INPUT";
/// nft repeats the refused line, which can be very long.
const REFUSAL_CHARS_MAX: usize = 300;

/// Carries out a script as one transaction.
pub(super) fn run_nft(script: &str) -> Result<Result<(), Refusal>> {
    nft("-f -", script)
}

/// Fails without `nft`, or if the kernel lacks what all Services need.
pub fn check_nftables() -> Result<()> {
    for (rule, options) in [
        ("accept", "NF_TABLES_INET"),
        ("numgen random mod 2 0", "NFT_NUMGEN"),
        ("fib daddr type local", "NFT_FIB_INET"),
        ("dnat ip to 192.0.2.1", "NFT_NAT"),
    ] {
        if let Err(why) = check(&format!("chain check {{ {rule}; }}"))? {
            bail!("nft has refused `{rule}`, which needs a kernel with {options}: {why}");
        }
    }
    Ok(())
}

/// Whether nft takes a random number in the key of a map. Version 1.0.2, which Ubuntu 22.04 has, does not.
pub(super) fn has_shared_chains() -> Result<bool> {
    let key = "ip daddr . numgen random mod 2";
    let map = format!("map check {{ typeof {key} : ip daddr . th dport; }}");
    let chain = format!("chain check {{ meta l4proto tcp dnat ip to {key} map @check; }}");
    Ok(check(&format!("{map}\n{chain}"))?.is_ok())
}

/// Asks nft and the kernel whether they would take these declarations. Changes nothing.
fn check(declarations: &str) -> Result<Result<(), Refusal>> {
    nft(
        "--check -f -",
        &format!("table inet {NAME}-check {{\n{declarations}\n}}\n"),
    )
}

fn nft(arguments: &str, script: &str) -> Result<Result<(), Refusal>> {
    let output = run("nft", arguments, script).context("cannot run nft; install the package nftables")?;
    if output.status.success() {
        return Ok(Ok(()));
    }
    let message = String::from_utf8_lossy(&output.stderr);
    // The place in the script differs with each attempt, and means nothing to users.
    let message = message.split_once("Error: ").map_or(&*message, |(_, rest)| rest);
    let lines: Vec<_> = message.lines().take(2).map(str::trim).collect();
    Ok(Err(lines.join(": ").chars().take(REFUSAL_CHARS_MAX).collect()))
}

/// False if somebody has deleted or flushed the table. `nft list` would read all its elements.
pub(super) fn has_table() -> Result<bool> {
    has_rules(NetfilterProtoFamily::Inet, NAME, "nat-output")
}

/// Whether this chain exists, and is not empty.
pub(super) fn has_rules(family: NetfilterProtoFamily, table: &str, chain: &str) -> Result<bool> {
    let attributes = vec![
        RuleAttribute::Table(table.to_owned()),
        RuleAttribute::Chain(chain.to_owned()),
    ];
    let header = NetfilterHeader::new(family, 0, 0);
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

/// All rules of iptables that filter; empty if the machine has no iptables.
pub(super) fn other_rules() -> String {
    list("").unwrap_or_default()
}

/// Removes the table and the marked rules.
pub(super) fn remove() -> Result<()> {
    for chain in CHAINS.into_iter().chain([INPUT]) {
        let listing = list(chain).unwrap_or_default();
        for rule in marked_rules(chain).iter().filter(|rule| listing.contains(*rule)) {
            change(&format!("-D {chain} {rule}"))?;
        }
    }
    run_nft(REMOVAL)?
        .map_err(Error::msg)
        .context("nft cannot remove Bosun's table")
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
    let output = run("iptables", format!("-w 5 -S {chain}").trim_end(), "").ok()?;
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
