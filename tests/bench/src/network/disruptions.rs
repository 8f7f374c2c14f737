//! What clients of a Service notice of a rollout, a drain, a dead node, a restart of an agent and an outage of the servers.

use std::io::{Read, Write};
use std::net::{TcpListener, TcpStream};
use std::thread::sleep;
use std::time::{Duration, Instant};

use anyhow::Result;
use bosun_machines::{Lab, eventually, under_load};

use super::{add_service, front, gateway};

const REQUESTS_PER_SECOND: u32 = 200;
/// A connection to a dead backend can still succeed, when the kernel repeats its SYN after this time.
const SYN_RETRY: Duration = Duration::from_secs(1);

pub(super) fn rollout_and_death(mut lab: Lab) {
    let web = front(&lab, "web");
    for (what, command) in [
        ("no change", "true"),
        ("rolling update", "bosun rollout restart deployment/web"),
        (
            "two drains",
            "bosun drain node-0 --delete-emptydir-data; bosun uncordon node-0; bosun rollout status deployment/web
             bosun drain node-1 --delete-emptydir-data",
        ),
    ] {
        let work = || {
            lab.hub.run(&format!(
                "{command}; bosun rollout status deployment/web; sleep 3"
            ));
        };
        let results = under_load(&lab.nodes[0], &web, REQUESTS_PER_SECOND, work);
        let failed = results.iter().filter(|(_, result)| result.is_err()).count();
        println!("{what}: {failed} of {} requests failed", results.len());
    }
    // After the drains, it has one of the two pods.
    let (victim, mut not_ready_at) = (lab.nodes.pop(), Instant::now());
    let results = under_load(&lab.nodes[0], &web, REQUESTS_PER_SECOND, || {
        drop(victim);
        lab.hub
            .run("bosun wait --for condition=Ready=Unknown node/node-2");
        not_ready_at = Instant::now();
        sleep(Duration::from_secs(3));
    });
    let hit: Vec<_> = results
        .iter()
        .filter(|(time, result)| result.is_err() || time.end - time.start >= SYN_RETRY)
        .collect();
    let late = hit
        .last()
        .map(|(time, _)| time.start.saturating_duration_since(not_ready_at));
    println!(
        "a node dies: {} requests failed or took a second; the last began {:.0?} after NotReady was seen",
        hit.len(),
        late.unwrap_or_default()
    );
}

/// One connection through a Service stays open. Fails if it breaks.
pub(super) fn outage(lab: &Lab, length: Duration) -> Result<()> {
    let listener = lab.nodes[1].within(|| TcpListener::bind("0.0.0.0:9000"))?;
    add_service(lab, "lasting", &[gateway(lab, 1)], 9000)?;
    let (node, address) = (&lab.nodes[0], front(lab, "lasting"));
    let mut client = eventually(|| {
        node.within(|| TcpStream::connect(&address))
            .map_err(|error| error.to_string())
    });
    let (mut server, _) = listener.accept()?;
    client.set_read_timeout(Some(Duration::from_secs(30)))?;
    let mut observe = |what: &str, time: Duration, pause: Duration| {
        let (start, mut longest, mut lookups, mut failed) = (Instant::now(), Duration::ZERO, 0, 0);
        while start.elapsed() < time {
            let sent = Instant::now();
            server.write_all(b"x")?;
            client.read_exact(&mut [0])?;
            longest = longest.max(sent.elapsed());
            lookups += 1;
            failed += u32::from(
                node.try_run("busybox nslookup -type=a web.default.svc.cluster.local 10.96.0.10")
                    .is_err(),
            );
            sleep(pause);
        }
        println!(
            "{what}: the connection held, and stalled for {longest:.0?} at most; {failed} of {lookups} lookups failed"
        );
        Ok(())
    };
    node.stop("agent", "KILL");
    lab.start_agent(0, "");
    observe("an agent restarts", Duration::from_secs(3), Duration::ZERO).and_then(|()| {
        lab.hub.stop("server", "KILL");
        observe(
            &format!("no server for {length:?}"),
            length,
            Duration::from_secs(1),
        )
    })
}
