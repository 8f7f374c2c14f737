//! Records for the tests of this crate.

use std::net::Ipv4Addr;

use bosun_proto::Kind;
use bosun_proto::network::{Ranges, SETTINGS_KEY, TCP, record_key};
use bosun_proto::node::network_record::Value;
use bosun_proto::node::{
    NetworkBackend, NetworkChanges, NetworkPort, NetworkRecord, NetworkService, NetworkSettings,
};
use prost::Message;

use crate::View;

pub(crate) fn address(text: &str) -> Option<u32> {
    text.parse().ok().map(Ipv4Addr::to_bits)
}

/// A ready backend.
pub(crate) fn backend(ip: &str, port: u32) -> NetworkBackend {
    NetworkBackend {
        address: address(ip).unwrap(),
        ports: vec![port],
        ready: true,
        ..NetworkBackend::default()
    }
}

/// A Service with the port `http`, 80.
pub(crate) fn service(
    name: &str,
    cluster_ip: &str,
    backends: impl Into<Vec<NetworkBackend>>,
) -> NetworkService {
    NetworkService {
        namespace: "default".to_owned(),
        name: name.to_owned(),
        cluster_ip: address(cluster_ip),
        ports: vec![NetworkPort {
            name: "http".to_owned(),
            protocol: TCP,
            port: 80,
            ..NetworkPort::default()
        }],
        backends: backends.into(),
        ..NetworkService::default()
    }
}

/// A view with the default ranges.
pub(crate) fn view(services: impl IntoIterator<Item = NetworkService>) -> View {
    let mut view = View::default();
    let settings = NetworkSettings {
        pod_cidr: Ranges::DEFAULT.pods.to_string(),
        service_cidr: Ranges::DEFAULT.services.to_string(),
        check_id: String::new(),
    };
    put(&mut view, SETTINGS_KEY.to_owned(), Value::Settings(settings));
    for service in services {
        put(
            &mut view,
            record_key(Kind::Service, &service.namespace, &service.name),
            Value::Service(service),
        );
    }
    view
}

pub(crate) fn put(view: &mut View, key: String, value: Value) {
    let records = vec![
        NetworkRecord {
            key,
            value: Some(value),
        }
        .encode_to_vec()
        .into(),
    ];
    view.apply(NetworkChanges {
        records,
        ..NetworkChanges::default()
    });
}
