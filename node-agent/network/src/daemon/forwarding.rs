//! Turns IPv4 forwarding on and off. If Bosun has turned it on, a [filter](crate::table::forwarding) keeps the node from becoming a
//! router. If somebody else has, Bosun leaves both the setting and the traffic alone.

use std::collections::BTreeSet;
use std::fs;
use std::path::PathBuf;

use anyhow::{Context, Error, Result};
use netlink_packet_netfilter::NetfilterProtoFamily;

use super::{firewall, interfaces, locks};
use crate::table::forwarding::{CHAIN, NAME, REMOVAL, is_of_other_program, script};

const SYSCTL: &str = "/proc/sys/net/ipv4/ip_forward";

/// What this daemon has loaded.
#[derive(Default)]
pub(super) struct Forwarding {
    /// The uplinks in the filter. `None` until this daemon has written the filter.
    uplinks: Option<BTreeSet<String>>,
}

impl Forwarding {
    /// Turns forwarding on if it is off. The machine then has the filter if, and only if, Bosun has turned forwarding on.
    pub(super) fn repair(&mut self, uplinks: &BTreeSet<String>) -> Result<()> {
        let marker = marker()?;
        let is_on = fs::read_to_string(SYSCTL)?.trim() == "1";
        if is_on && !marker.exists() {
            // A saved ruleset may have brought the filter back.
            return remove_filter();
        }
        // The filter and the marker come first, so that no crash leaves a router behind.
        if self.uplinks.as_ref() != Some(uplinks) || !has_filter()? {
            firewall::run_nft(&script(uplinks))?
                .map_err(Error::msg)
                .context("nft has refused the filter for forwarded packets; set the sysctl net.ipv4.ip_forward=1, and filter them yourself")?;
            self.uplinks = Some(uplinks.clone());
        }
        if !is_on {
            fs::write(&marker, "").with_context(|| format!("cannot write {}", marker.display()))?;
            if let Err(error) = fs::write(SYSCTL, "1") {
                fs::remove_file(marker)?;
                return Err(error).context("cannot turn forwarding on; set the sysctl net.ipv4.ip_forward=1");
            }
            tracing::info!("turned forwarding on, only for pods and Services");
        }
        Ok(())
    }
}

/// Turns forwarding off if Bosun has turned it on, and removes the filter. Both stay if a program such as Docker needs forwarding,
/// because that program would not turn it on again.
pub(super) fn undo() -> Result<()> {
    let marker = marker()?;
    if marker.exists() {
        if let Some(interface) = interfaces::routed()?
            .iter()
            .find(|name| is_of_other_program(name))
        {
            tracing::warn!(
                interface,
                table = NAME,
                "another program needs forwarding, so forwarding and its filter stay until the next boot"
            );
            return Ok(());
        }
        fs::write(SYSCTL, "0").context("cannot turn forwarding off; set the sysctl net.ipv4.ip_forward=0")?;
        fs::remove_file(marker)?;
    }
    remove_filter()
}

/// This file exists if Bosun has turned forwarding on. Like the sysctl, it outlives daemons and `nft flush ruleset`, but not a reboot.
fn marker() -> Result<PathBuf> {
    locks::path("forwarding")
}

fn has_filter() -> Result<bool> {
    firewall::has_rules(NetfilterProtoFamily::IPv4, NAME, CHAIN)
}

fn remove_filter() -> Result<()> {
    if has_filter()? {
        firewall::run_nft(REMOVAL)?
            .map_err(Error::msg)
            .context("nft cannot remove the filter for forwarded packets")?;
    }
    Ok(())
}
