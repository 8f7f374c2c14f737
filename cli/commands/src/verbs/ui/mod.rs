//! Owns `bosun ui`: opens the web page of the cluster, and makes links to it for other machines.

mod page_proxy;
mod qr_code;

use crate::command_context::CommandContext;
use crate::duration;
use crate::failure::{Advice, UsageError};
use crate::output::terminal::print_line;
use crate::signals::Stop;
use crate::target::{self, Target};
use anyhow::{Result, anyhow};
use bosun_client::endpoint::{is_loopback, parse_addresses};
use bosun_client::{ApiError, Client, RetryTimeout};
use bosun_core::kinds::age;
use bosun_proto::Kind;
use bosun_proto::api::CreatePageLinkResponse;
use clap::Args as ClapArgs;
use page_proxy::{PageProxy, Servers};
use std::process::Stdio;
use std::sync::Arc;
use std::time::Duration;
use tokio::process::Command;
use tokio::time::timeout;

/// The longest time that servers accept.
const VALID_FOR_MAX: Duration = Duration::from_hours(30 * 24);
/// How long a browser stays signed in if the user does not say it. Servers decide it.
const VALID_FOR: &str = "12h";
/// How long to wait for a server before the next one is asked for a link.
const SERVER_TIMEOUT: RetryTimeout = RetryTimeout(Duration::from_secs(2));
/// The program that opens an address in the user's browser, and how soon it fails if it cannot.
const OPENER: &str = if cfg!(target_os = "macos") {
    "open"
} else {
    "xdg-open"
};
const OPENER_TIMEOUT: Duration = Duration::from_secs(2);
/// The kinds that have pages.
const KINDS: [Kind; 10] = [
    Kind::CronJob,
    Kind::Job,
    Kind::Deployment,
    Kind::StatefulSet,
    Kind::DaemonSet,
    Kind::ReplicaSet,
    Kind::Pod,
    Kind::Service,
    Kind::PersistentVolumeClaim,
    Kind::Node,
];

/// The arguments of `ui`.
#[derive(Debug, ClapArgs)]
#[command(
    after_help = "With sudo or a context of `bosun login`, the command has to go on running as long as you use the page.\n\nExamples:\n  bosun ui\n  \
                  bosun ui cronjob/nightly\n  bosun ui --link               # for a phone\n  bosun ui --link --valid-for 7d"
)]
pub struct Args {
    /// What to show first, for example cronjob/nightly
    #[arg(value_name = "KIND/NAME")]
    object: Option<String>,
    /// Print the address, but open no browser
    #[arg(long)]
    no_browser: bool,
    /// Print a link that signs in a browser on another machine, such as a phone. It has your rights there. The link works once, for ten
    /// minutes
    #[arg(long, conflicts_with = "object")]
    link: bool,
    /// Where that machine reaches the server, HOST:PORT [default: the address by which you or the other servers reach it]
    #[arg(long, requires = "link", value_name = "ADDRESS")]
    address: Option<String>,
    /// How long that browser stays signed in, up to 30d [default: 12h]
    #[arg(long, requires = "link", value_name = "TIME", value_parser = parse_valid_for)]
    valid_for: Option<Duration>,
}

/// Opens the page, or prints a link to it.
pub async fn run(context: &CommandContext, args: Args) -> Result<()> {
    if args.link {
        return print_link(context, &args).await;
    }
    let place = args.object.as_deref().map(|object| place_of(context, object));
    let place = place.transpose()?.unwrap_or_else(|| namespace_query(context));
    // The reason for a refusal is easier to read here.
    context.client()?.server_state().await?;
    let (addresses, sudo_user) = (context.addresses()?, context.environment.sudo_user);
    let (host, goal) = match &context.login {
        Some(login) => (&login.host, format!("the context {}", login.name)),
        None if sudo_user.is_some() => (&context.host, "the server".to_owned()),
        None => {
            let server = addresses.first().map_or("", String::as_str);
            return show(context, &args, server, &place).await;
        }
    };
    let stop = Stop::listen();
    let servers = Servers {
        network: Arc::clone(&host.network),
        addresses,
        sudo_user,
    };
    let proxy = PageProxy::listen(&context.host, servers).await?;
    let shown = async {
        show(context, &args, &proxy.address().to_string(), &place).await?;
        let message = format!("This address leads to {goal} until you press Ctrl-C. Only you can use it.");
        context.terminal.note(&message);
        stop.requested().await;
        anyhow::Ok(())
    };
    tokio::select! {
        () = proxy.serve() => Ok(()),
        ended = shown => ended,
    }
}

/// The part of the page's address that selects the namespace of the command. A member of a team may see no other.
fn namespace_query(context: &CommandContext) -> String {
    context
        .chosen_namespace()
        .map_or_else(String::new, |name| format!("?namespace={name}"))
}

/// The part of the page's address that names an object.
fn place_of(context: &CommandContext, object: &str) -> Result<String> {
    let targets = target::parse(&[object.to_owned()])?;
    match targets.as_slice() {
        [Target::Named(kind, name)] if KINDS.contains(kind) => {
            let info = kind.info();
            let namespace = if info.namespaced {
                format!("{}/", context.namespace())
            } else {
                String::new()
            };
            Ok(format!("#/{}/{namespace}{name}", info.plural))
        }
        _ => {
            let kinds = KINDS.map(|kind| kind.info().singular).join(", ");
            let message = format!("{object:?} has no page; name one object of these kinds: {kinds}");
            Err(UsageError::new(message).into())
        }
    }
}

/// Prints the address of the page at this server, and opens it in a browser if this machine has a screen.
async fn show(context: &CommandContext, args: &Args, server: &str, place: &str) -> Result<()> {
    let address = format!("http://{server}/ui/{place}");
    print_line(&address)?;
    if args.no_browser || !context.terminal.out {
        return Ok(());
    }
    if !context.environment.has_screen {
        let port = server.rsplit(':').next().unwrap_or_default();
        let message = format!(
            "This machine has no screen. On yours, run `ssh -L {port}:{server} USER@MACHINE` with your user here and the name of this machine, \
             and open the address there. Or make a link with `bosun ui --link`."
        );
        context.terminal.note(&message);
    } else if context.environment.sudo_user.is_some() {
        // Browsers refuse to run as root.
        context.terminal.note("Open the address in your browser.");
    } else if !opens(&address).await {
        context
            .terminal
            .note("No browser could be started. Open the address in yours.");
    }
    Ok(())
}

/// Whether a browser has been asked to open an address. The program may run as long as the browser does.
async fn opens(address: &str) -> bool {
    let mut opener = Command::new(OPENER);
    opener
        .arg(address)
        .stdin(Stdio::null())
        .stdout(Stdio::null())
        .stderr(Stdio::null());
    let Ok(mut opener) = opener.spawn() else {
        return false;
    };
    match timeout(OPENER_TIMEOUT, opener.wait()).await {
        Ok(ended) => ended.is_ok_and(|status| status.success()),
        Err(_) => true,
    }
}

/// Prints a link for a browser on another machine.
async fn print_link(context: &CommandContext, args: &Args) -> Result<()> {
    let seconds = args.valid_for.map_or(0, |time| time.as_secs());
    let (link, reached) = create_link(context, i64::try_from(seconds)?).await?;
    let address = match &args.address {
        Some(given) => parse_addresses(given)?.swap_remove(0),
        None if context.login.is_some() => reached,
        None => link.address,
    };
    // A loopback address that the user or the login names is a tunnel or a published port.
    if link.certificate_digest.is_empty()
        || (args.address.is_none() && context.login.is_none() && is_loopback(&address))
    {
        let advice = "Start it with --listen 0.0.0.0:7600 --advertise HOST:PORT, or say with --address how they reach it.";
        let error = anyhow!("other machines cannot reach this server, which listens at {address}");
        return Err(error.context(Advice(advice.to_owned())));
    }
    let url = format!(
        "https://{address}/ui/{}#link={}",
        namespace_query(context),
        link.secret
    );
    print_line(&url)?;
    if !context.terminal.out {
        return Ok(());
    }
    if context.terminal.colours {
        for line in qr_code::lines(&url).unwrap_or_default() {
            print_line(&line)?;
        }
    }
    let time = args.valid_for.map_or_else(
        || VALID_FOR.to_owned(),
        |time| age::duration(i64::try_from(time.as_secs()).unwrap_or(i64::MAX)),
    );
    print_line(&format!(
        "The link signs in one browser, within ten minutes. It then has your rights for {time}.\nThe browser will say that it does not know the \
         certificate. Nobody is in between if the certificate has this SHA-256 fingerprint:\n{}",
        fingerprint(&link.certificate_digest)
    ))?;
    Ok(())
}

/// Has one server make a link, which is only good there. Also returns the address of that server as this machine knows it.
async fn create_link(context: &CommandContext, seconds: i64) -> Result<(CreatePageLinkResponse, String)> {
    let host = context.login.as_ref().map_or(&context.host, |login| &login.host);
    let addresses = context.addresses()?;
    for (index, address) in addresses.iter().enumerate() {
        let client = Client::new(host, std::slice::from_ref(address))?.with_retry_timeout(SERVER_TIMEOUT);
        match client.create_page_link(seconds).await {
            Ok(link) => return Ok((link, address.clone())),
            Err(ApiError::Unreachable { .. }) if index + 1 < addresses.len() => {}
            Err(error) => return Err(error.into()),
        }
    }
    Err(anyhow!("there are no servers to ask"))
}

/// A digest as browsers write it: `AB:CD:...`.
fn fingerprint(digest: &str) -> String {
    let digits: Vec<char> = digest.to_uppercase().chars().collect();
    let pairs: Vec<String> = digits.chunks(2).map(|pair| pair.iter().collect()).collect();
    pairs.join(":")
}

/// Reads `--valid-for`.
fn parse_valid_for(text: &str) -> Result<Duration, String> {
    let limits = "a browser stays signed in for a second at least, and for 30d at most";
    duration::parse_validity(text, VALID_FOR_MAX, limits)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_fingerprint_reads_as_in_browsers() {
        assert_eq!(fingerprint("0aff10"), "0A:FF:10");
    }

    #[test]
    fn servers_keep_a_browser_signed_in_for_as_long_as_this_accepts() {
        assert_eq!(parse_valid_for("30d"), Ok(VALID_FOR_MAX));
        for wrong in ["0", "31d", "soon"] {
            assert!(parse_valid_for(wrong).is_err(), "{wrong}");
        }
    }
}
