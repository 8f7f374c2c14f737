//! Webhooks behind a Service, with three servers and a real agent.

use super::*;

async fn serve(listener: Box<dyn Listener>, tls: ServerTls) {
    let service = hyper::service::service_fn(|request: http::Request<Incoming>| async move {
        let (head, body) = request.into_parts();
        let body = body.collect().await.expect("a body").to_bytes();
        Ok::<_, Infallible>(http::Response::new(Full::new(Bytes::from(answer(
            &head.uri.to_string(),
            &body,
        )))))
    });
    while let Ok(connection) = listener.accept().await {
        if let Ok(secured) = tls.accept(connection).await {
            tokio::spawn(
                hyper::server::conn::http1::Builder::new().serve_connection(TokioIo::new(secured), service),
            );
        }
    }
}

const THROUGH_AGENT: &str = r#"
POST CORE/configmaps {"metadata": {"generateName": "c"}} => 201 {"data": {"trace": "-a"}}
POST CORE/secrets {"metadata": {"name": "s"}} => 500 TLS has failed
POST CORE/pods/hook/exec?command=true&stdout=1 => 403 CONNECT pods exec v1 PodExecOptions
GET CORE/pods/hook/proxy/ => 403 CONNECT pods proxy
GET V2/w => 500 the pod was reached
"#;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn every_server_reaches_a_service_through_the_agent_of_its_pod() {
    let cluster = Cluster::start().await;
    let (node, http, host) = (Node::start(&cluster), cluster.http_clients()[0], Host::system());
    let [trusted, other] = [(); 2].map(|()| Keyring::generate().unwrap());
    let tls = ServerTls::new(&trusted, 1, &["hook.default.svc".to_owned()], &*host.workers).unwrap();
    // The pod is a host process, so the test can listen in its place.
    let listener = host
        .network
        .listen((Ipv4Addr::LOCALHOST, 0).into())
        .await
        .unwrap();
    let spec = json!({"selector": {"app": "hook"}, "ports": [{"port": 443, "targetPort": listener.address().port()}]});
    tokio::spawn(serve(listener, tls));
    until(http, "CORE/services", &[]).await;
    http.put_json(
        Method::POST,
        &expanded("CORE/services"),
        &json!({"metadata": {"name": "hook"}, "spec": spec}),
    )
    .await;
    let ports = json!([{"containerPort": spec["ports"][0]["targetPort"]}]);
    let container = json!({"name": "c", "image": "i", "command": ["sleep", "600"], "ports": ports});
    let pod =
        json!({"metadata": {"name": "hook", "labels": {"app": "hook"}}, "spec": {"containers": [container]}});
    check(http, &format!("POST CORE/pods {pod} => 201")).await;
    until(
        http,
        "/apis/discovery.k8s.io/v1/endpointslices",
        &["hook", r#""ready":true"#],
    )
    .await;
    let config = |path: &str, keyring: &Keyring| {
        let service = json!({"namespace": "default", "name": "hook", "path": format!("/{path}")});
        json!({"service": service, "caBundle": BASE64_STANDARD.encode(keyring.authority.certificate_pem())})
    };
    for (path, resource, keyring) in [
        ("a", "configmaps", &trusted),
        ("b", "secrets", &other),
        ("echo", "pods/*", &trusted),
        ("huge", "endpoints", &trusted),
    ] {
        configure(
            http,
            "mutating",
            path,
            resource,
            json!({"clientConfig": config(path, keyring)}),
        )
        .await;
    }
    let webhook = json!({"conversionReviewVersions": ["v1"], "clientConfig": config("converted", &trusted)});
    define(
        http,
        "Namespaced",
        json!({"strategy": "Webhook", "webhook": webhook}),
    )
    .await;
    check(
        http,
        r#"POST V1 {IS_V1, "metadata": {"name": "w"}} => 201
        POST CORE/endpoints {"metadata": {"name": "e"}} => 500 the answer has more than"#,
    )
    .await;
    for http in cluster.http_clients() {
        check(http, THROUGH_AGENT).await;
    }
    node.stop().await;
    cluster.stop().await;
}
