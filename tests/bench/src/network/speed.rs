//! Throughput and new connections: through a Service and to its backend, and through Bosun's tunnel and wireguard-go.

use std::io::{self, Read, Write};
use std::net::{Shutdown, TcpListener, TcpStream};
use std::time::{Duration, Instant};

use anyhow::{Result, anyhow};
use bosun_machines::{Lab, eventually};

use super::{add_service, front, gateway};

const ROUNDS: usize = 7;
const TRANSFER_TIME: Duration = Duration::from_millis(700);
/// Few enough that all rounds together do not run out of source ports.
const CONNECTIONS: u32 = 500;

pub(super) fn measure(lab: &Lab) -> Result<()> {
    let listener = lab.nodes[0].within(|| TcpListener::bind("0.0.0.0:9000"))?;
    std::thread::spawn(move || {
        let mut buffer = vec![0; 1 << 17];
        for mut client in listener.incoming().flatten() {
            while client.read(&mut buffer).is_ok_and(|length| length > 0) {}
        }
    });
    add_service(lab, "sink", &[gateway(lab, 0)], 9000)?;
    start_wireguard_go(lab)
        .map_err(|problem| anyhow!("{problem}; install wireguard-go and wireguard-tools"))?;
    let (backend, service) = (gateway(lab, 0) + ":9000", front(lab, "sink"));
    let paths = [
        ("on one node, to the backend", 0, backend.as_str()),
        ("on one node, through the Service", 0, &service),
        ("between nodes, to the backend", 1, &backend),
        ("between nodes, through the Service", 1, &service),
        ("between nodes, with wireguard-go", 1, "198.51.100.10:9000"),
    ];
    println!("{}", lab.hub.run("bosun network check"));
    let mut figures = paths.map(|_| [Vec::new(), Vec::new()]);
    for _ in 0..ROUNDS {
        for ((_, node, address), [bits, connections]) in paths.iter().zip(&mut figures) {
            lab.nodes[*node].within(|| {
                eventually(|| transfer(address, Duration::ZERO).map_err(|error| error.to_string()));
                bits.push(transfer(address, TRANSFER_TIME)?);
                let start = Instant::now();
                (0..CONNECTIONS).try_for_each(|_| transfer(address, Duration::ZERO).map(drop))?;
                connections.push(f64::from(CONNECTIONS) / start.elapsed().as_secs_f64());
                io::Result::Ok(())
            })?;
        }
    }
    for ((name, ..), figures) in paths.iter().zip(figures) {
        let [bits, connections] =
            figures.map(|mut rounds| *rounds.select_nth_unstable_by(ROUNDS / 2, f64::total_cmp).1);
        println!(
            "{name}: {:.2} Gbit/s, {connections:.0} connections/s (medians of {ROUNDS})",
            bits / 1e9
        );
    }
    Ok(())
}

/// Writes for this long, and waits until everything is read. Returns bits per second.
fn transfer(address: &str, time: Duration) -> io::Result<f64> {
    static MEGABIT: [u8; 125_000] = [0; 125_000];
    let (mut stream, start, mut bits) = (TcpStream::connect(address)?, Instant::now(), 0.0);
    while start.elapsed() < time {
        stream.write_all(&MEGABIT)?;
        bits += 1e6;
    }
    stream.shutdown(Shutdown::Write)?;
    stream.read_to_end(&mut Vec::new())?;
    Ok(bits / start.elapsed().as_secs_f64())
}

/// A second tunnel between the first two nodes.
fn start_wireguard_go(lab: &Lab) -> Result<(), String> {
    let start = "wireguard-go go >/dev/null 2>&1; wg genkey | tee /run/go.key | wg pubkey";
    let keys = [lab.nodes[0].try_run(start)?, lab.nodes[1].try_run(start)?];
    for (own, other) in [(0, 1), (1, 0)] {
        lab.nodes[own].try_run(&format!(
            "wg set go listen-port 51820 private-key /run/go.key peer {} endpoint 192.0.2.1{other}:51820 allowed-ips 0.0.0.0/0
             ip address add 198.51.100.1{own}/24 dev go; ip link set go up",
            keys[other]
        ))?;
    }
    Ok(())
}
