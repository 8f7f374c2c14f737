//! A server whose disk is full says so, loses no acknowledged write, and returns by itself. An agent starts on a full disk.

use std::sync::atomic::{AtomicBool, Ordering};

use rustix::process::Signal;
use serde_json::json;

use crate::cluster::{Cluster, address_in};
use crate::program::{TestDirectory, spin};
use crate::small_disk::SmallDisk;

const FILLS: [fn(&SmallDisk); 2] = [SmallDisk::fill_bytes, SmallDisk::fill_inodes];

#[test]
fn a_new_server_waits_for_bytes_and_for_inodes() {
    for fill in FILLS {
        let place = TestDirectory::new();
        let disk = SmallDisk::mount(&place, 64);
        fill(&disk);
        let mut server = place.start(&format!("server --listen 127.0.0.1:0 --data-dir {}/data", disk.0));
        assert!(server.until("its disk is full").contains(&disk.0));
        disk.make_room();
        server.until("listening on ");
        server.signal(Signal::TERM);
        server.end().succeeded();
    }
}

#[test]
fn a_running_server_returns_with_all_acknowledged_writes() {
    let place = TestDirectory::new();
    let disk = SmallDisk::mount(&place, 96);
    let mut server = place.start(&format!("up --listen 127.0.0.1:0 --data-dir {}/data", disk.0));
    let address = address_in(&server.until("is running at "));
    let bosun = |line: &str, input: &str| place.start_with(line, Some(&address), input).end();
    let create = |name: &String| {
        let data = json!({"text": "x".repeat(1_000_000)});
        let manifest =
            json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": name}, "data": data});
        bosun("create -f -", &manifest.to_string()).code == Some(0)
    };
    disk.fill_bytes();
    let has_stopped = AtomicBool::new(false);
    let acknowledged: Vec<String> = std::thread::scope(|scope| {
        let names = (0..30).map(|number| format!("big-{number:02}"));
        let names = names.take_while(|_| !has_stopped.load(Ordering::Relaxed));
        let writer = scope.spawn(|| names.filter(create).collect());
        server.until("its disk is full");
        has_stopped.store(true, Ordering::Relaxed);
        disk.make_room();
        writer.join().expect("the writer does not panic")
    });
    assert!(acknowledged.len() > 3, "{acknowledged:?}");

    spin("the server takes writes again", || {
        bosun("label namespace default disk=free --overwrite", "").code == Some(0)
    });
    let stored = bosun("get configmaps -o name", "").succeeded();
    for name in &acknowledged {
        assert!(stored.contains(name), "{name} is lost: {stored}");
    }
    server.signal(Signal::TERM);
    server.end().succeeded();
}

#[test]
fn an_agent_and_its_supervisor_restart_on_a_full_disk() {
    for fill in FILLS {
        let cluster = Cluster::of_server_alone();
        let disk = SmallDisk::mount(&cluster.place, 8);
        let run_until = |goal: &str| {
            let options = "--network relay --node-name small --runtime process";
            let agent = cluster.begin(&format!("agent {options} --data-dir {}/agent", disk.0));
            cluster.wait("node/small", "create");
            cluster.wait("node/small", goal);
            agent.signal(Signal::TERM);
            agent.end().succeeded();
        };
        run_until("condition=Ready");
        fill(&disk);
        run_until("condition=DiskPressure");
    }
}
