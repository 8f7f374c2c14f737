//! `bosun import compose` with the real Compose. The expected answers are those of the same files under `docker compose up`.

mod month;

use bosun_machines::{Lab, serve_images};

use crate::needs;

const IMPORT: &str = r#"
mkdir /run/shop; cd /run/shop
cp -r "$CHECKOUT"/examples/from-compose/* "$CHECKOUT"/cli/tests/system/compose_import/* .
DB_PASSWORD='p$$w' PATH="$CHECKOUT/target/conda/bin:$PATH" bosun import compose compose.yaml front.yaml >app.yaml 2>notes || { cat notes; exit 1; }"#;
const GREETING: &str = r#"$HOME $(GREETING) "a" 'b' $$1 1000 p$$w"#;

#[test]
fn an_imported_application_gives_the_same_answers_and_survives_a_node() {
    let mut lab = Lab::start(&needs::program(), &[]).expect("machines");
    let mirror = serve_images(&lab.hub, &["busybox", "nginx", "postgres"]);
    for _ in 0..2 {
        lab.add_machine("true");
        lab.join(&format!("--runtime builtin --registry-mirror {mirror}"));
    }
    let hub = &lab.hub;
    hub.run(IMPORT);
    hub.refuses("bosun apply -f /run/shop/compose.yaml", "bosun import compose");
    // The data goes to node-0, and then the services without data go to node-1.
    hub.run("bosun cordon node-1; bosun apply -f /run/shop/app.yaml");
    hub.run("bosun rollout status deployment/proxy; bosun rollout status deployment/worker");
    hub.run(
        "bosun uncordon node-1; bosun cordon node-0; bosun delete pods -l 'app in (worker, greeting-app)'",
    );
    let check = |item: &str| {
        let sql = |query: &str| format!("bosun exec deployment/shop-db -- psql -U postgres -Atc \"{query}\"");
        hub.run(&sql(&format!("insert into orders values ('{item}')")));
        hub.until_it_says(&sql("select item from orders where shipped"), item);
        hub.until_it_says("curl -m 2 http://192.0.2.10:8080/greeting", GREETING);
        hub.says("curl -m 2 http://192.0.2.10:8080/", "The shop is open.");
    };
    check("anchor");
    hub.run("bosun uncordon node-0");
    lab.nodes[1].power_off();
    check("rope");
    let restarts =
        "bosun get pods -l app=proxy -o 'jsonpath={.items[*].status.containerStatuses[*].restartCount}'";
    assert_eq!(hub.run(restarts), "0");
}
