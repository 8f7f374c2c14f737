//! Which port of a Service `/proxy` chooses. The system tests of kubectl reach a real pod.

use crate::rest_custom::check;
use crate::server::TestServer;

const PORTS: &str = r#"
POST SERVICES {"metadata": {"name": "one"}, "spec": {"ports": [{"name": "a", "port": 80}]}} => 201
POST SERVICES {"metadata": {"name": "two"}, "spec": {"ports": [{"name": "a", "port": 80}, {"name": "b", "port": 81}]}} => 201
GET SERVICES/one/proxy/ => 503 no endpoints available
GET SERVICES/one:81/proxy/ => 503 has no port
GET SERVICES/two/proxy/ => 503 has no port
GET SERVICES/two:b/proxy/ => 503 no endpoints available
GET SERVICES/https:two:81/proxy/ => 503 no endpoints available
GET SERVICES/ftp:two:81/proxy/ => 400 is none of
GET SERVICES/absent/proxy/ => 404
"#;

#[tokio::test]
async fn the_port_of_a_service_may_be_left_out_only_if_it_has_no_other() {
    let server = TestServer::start().await;
    check(
        server.http(),
        &PORTS.replace("SERVICES", "/api/v1/namespaces/default/services"),
    )
    .await;
    server.stop().await;
}
