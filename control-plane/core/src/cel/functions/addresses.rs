//! IP addresses and ranges. As in Kubernetes, an IPv4 address that is mapped into IPv6 is not valid.

use std::net::IpAddr::{self, V4, V6};

use ipnet::IpNet;

use super::malformed;
use crate::cel::budget::{Budget, Error};
use crate::cel::value::Value::{self, Bool, Cidr, Int, Ip, Text};

pub(super) const SIGNATURES: &[&str] = &[
    "ip string -> IP",
    "cidr string -> CIDR",
    "isIP|isCIDR|ip.isCanonical string -> bool",
    ".family IP -> int",
    ".isUnspecified|.isLoopback|.isLinkLocalMulticast|.isLinkLocalUnicast|.isGlobalUnicast IP -> bool",
    ".containsIP CIDR IP|string -> bool",
    ".containsCIDR CIDR CIDR|string -> bool",
    ".ip CIDR -> IP",
    ".masked CIDR -> CIDR",
    ".prefixLength CIDR -> int",
];

pub(super) fn call(name: &str, arguments: &[Value], budget: &mut Budget) -> Result<Value, Error> {
    budget.read(arguments)?;
    Ok(match (name, arguments) {
        ("ip", [Text(text)]) => Ip(address(text)?),
        ("cidr", [Text(text)]) => Cidr(range(text)?),
        ("isIP", [Text(text)]) => Bool(address(text).is_ok()),
        ("isCIDR", [Text(text)]) => Bool(range(text).is_ok()),
        ("ip.isCanonical", [Text(text)]) => Bool(address(text)?.to_string() == **text),
        (".family", [Ip(ip)]) => Int(if ip.is_ipv4() { 4 } else { 6 }),
        (".isUnspecified", [Ip(ip)]) => Bool(ip.is_unspecified()),
        (".isLoopback", [Ip(ip)]) => Bool(ip.is_loopback()),
        (".isLinkLocalMulticast", [Ip(V4(ip))]) => Bool(ip.octets().starts_with(&[224, 0, 0])),
        (".isLinkLocalMulticast", [Ip(V6(ip))]) => Bool(ip.segments()[0] & 0xff0f == 0xff02),
        (".isLinkLocalUnicast", [Ip(ip)]) => Bool(is_link_local(*ip)),
        (".isGlobalUnicast", [Ip(V4(ip))]) if ip.is_broadcast() => Bool(false),
        (".isGlobalUnicast", [Ip(ip)]) => {
            Bool(!(ip.is_unspecified() || ip.is_loopback() || ip.is_multicast() || is_link_local(*ip)))
        }
        (".containsIP", [Cidr(cidr), Ip(ip)]) => Bool(cidr.contains(ip)),
        (".containsIP", [Cidr(cidr), Text(text)]) => Bool(cidr.contains(&address(text)?)),
        (".containsCIDR", [Cidr(cidr), Cidr(other)]) => Bool(cidr.contains(other)),
        (".containsCIDR", [Cidr(cidr), Text(text)]) => Bool(cidr.contains(&range(text)?)),
        (".ip", [Cidr(cidr)]) => Ip(cidr.addr()),
        (".masked", [Cidr(cidr)]) => Cidr(cidr.trunc()),
        (".prefixLength", [Cidr(cidr)]) => Int(cidr.prefix_len().into()),
        _ => return Err(Error::NoOverload),
    })
}

fn address(text: &str) -> Result<IpAddr, Error> {
    let address = text.parse::<IpAddr>().ok().filter(|ip| ip.to_canonical() == *ip);
    address.ok_or_else(|| malformed(text, "IP address"))
}

fn range(text: &str) -> Result<IpNet, Error> {
    let range = text.split_once('/').and_then(|(ip, digits)| {
        let length = digits
            .parse::<u8>()
            .ok()
            .filter(|length| length.to_string() == digits)?;
        IpNet::new(address(ip).ok()?, length).ok()
    });
    range.ok_or_else(|| malformed(text, "CIDR"))
}

fn is_link_local(ip: IpAddr) -> bool {
    match ip {
        V4(ip) => ip.is_link_local(),
        V6(ip) => ip.is_unicast_link_local(),
    }
}
