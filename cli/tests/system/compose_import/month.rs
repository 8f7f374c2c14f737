//! A month with one shop and `bosun deploy`. After each change, the same project under Docker Compose is the judge.

use bosun_machines::{Lab, MAKE_IMAGE, Machine};

use crate::needs;

const HERE: &str = r#"cd /run/shop; export PATH="$CHECKOUT/target/conda/bin:$PATH" DOCKER_BUILDKIT=0"#;
const PREPARE: &str = r#"
cp -r "$CHECKOUT"/cli/tests/system/compose_import/month /run/shop; cd /run/shop
echo API_KEY=key-1 >.env; mkdir uploads; echo first >uploads/picture; chown -R 1000:1000 uploads"#;
const STATE: &str = "sh -c 'cat /app/code /conf/site /data/* /static/logo; echo $API_KEY; stat -c %u /data /static; timeout 2 wget -qO- http://db:5432/orders 2>/dev/null || echo apart'";
const DEPLOY: &str = "bosun deploy --copy-image busybox:lab 2>&1";

struct Shop<'a>(&'a Machine);

impl Shop<'_> {
    #[track_caller]
    fn run(&self, script: &str) -> String {
        self.0.run(&format!("{HERE}; {script}"))
    }

    #[track_caller]
    fn refuses(&self, script: &str, why: &str) {
        self.0.refuses(&format!("{HERE}; {script}"), why);
    }

    fn state(&self) -> String {
        self.run(&format!("bosun exec -n shop deploy/web -- {STATE}"))
    }

    /// Makes a change, and returns what the deploy prints.
    #[track_caller]
    fn change(&self, script: &str) -> String {
        let output = self.run(&format!("{script}; {DEPLOY}"));
        self.run("docker-compose up -d --build --remove-orphans");
        assert_eq!(
            self.state(),
            self.run(&format!("docker-compose exec -T web {STATE}")),
            "{script}: {output}"
        );
        output
    }

    fn move_in(&self) {
        self.run("docker-compose up -d --build; docker-compose exec -T db sh -c 'echo order-1 >/db/orders'");
        self.refuses(&format!("echo 'services: {{db: {{image: a, volumes: [db:/db]}}}}\nvolumes: {{db: }}' >/run/shop/db.yaml; DOCKER_HOST=unix:///run/none {DEPLOY} -f db.yaml"), "cannot ask Docker");
        self.refuses(DEPLOY, "--docker-volumes copy");
        self.refuses(&format!("{DEPLOY} --docker-volumes copy"), "may write to");
        self.run("docker-compose down; docker volume rm shop_static");
        let plan = self.run(&format!("{DEPLOY} --docker-volumes copy --dry-run"));
        assert!(
            plan.contains("deployment.apps/web created (dry run)")
                && self.run("bosun get pvc,deploy -n shop -o name").is_empty(),
            "{plan}"
        );
        let first = self.run(&format!("{DEPLOY} --docker-volumes copy"));
        assert!(
            first.contains("web: TCP port 8080 of 192.0.2.1") && first.contains("WaitsForData"),
            "{first}"
        );
        self.run("bosun exec -n shop deploy/db -- sh -c 'echo order-2 >>/db/orders'");
        assert!(self.change("true").contains("Nothing has changed."));
        self.refuses(
            "bosun cp --image busybox:lab -n shop uploads/. pvc/files:project/uploads",
            "--force",
        );
    }

    fn release(&self) {
        self.0.spawn("clients", "sh -c 'while sleep 0.05; do curl -fsm 2 http://192.0.2.10:8080/code || echo lost; done >/run/answers'");
        let output = self.change("echo code-2 >app/code");
        self.0.stop("clients", "TERM");
        assert!(!output.contains("apps/db"), "{output}");
        assert_eq!(self.run("sort -u /run/answers"), "code-1\ncode-2");
        self.change("echo API_KEY=key-2 >.env");
        let before = self.state();
        // Compose needs no restart for this.
        self.change("echo site-2 >conf/site");
        self.run("bosun rollout undo -n shop deploy/web; bosun rollout status -n shop deploy/web");
        assert_eq!(self.state(), before);
        self.change("true");
    }

    fn fail_and_mend(&self) {
        let before = self.state();
        self.refuses(&format!("echo code-3 >app/code; sed -i '1i test -e /data/.mended || {{ echo no such column; exit 1; }}' app/migrate; {DEPLOY}"), "no such column");
        assert_eq!(self.state(), before);
        assert_eq!(
            self.run("bosun run -n shop --from cronjob/report -- cat /app/code"),
            "code-2"
        );
        assert_eq!(self.run("bosun run -n shop --from deploy/web -- sh -c 'touch /data/.mended; echo $API_KEY $(id -u) $(cat /app/code)'"), "key-2 1000 code-2");
        self.change("touch uploads/.mended");
        self.run("bosun trigger -n shop report");
        self.0
            .until_it_says("bosun logs -n shop cronjob/report", "schema of code-3");
        self.refuses(
            "script -qec \"bosun run -it -n shop --from deploy/web -- sh -c 'tty; exit 3'\" /dev/null",
            "/dev/pts/",
        );
    }

    fn rearrange(&self) {
        assert!(self.state().ends_with("apart"));
        self.run(&format!(
            "{DEPLOY} --profile mail & first=$!; {DEPLOY} --profile mail; wait $first"
        ));
        self.change("sed -i '/networks: .back./d' compose.yaml; bosun exec -n shop deploy/db -- cat /db/orders | docker-compose exec -T db sh -c 'cat >/db/orders'");
        assert!(self.state().ends_with("order-2"));
        assert_eq!(self.run("bosun logs -n shop deploy/mailing; bosun get pods -n shop -l app=mailing -o 'jsonpath={.items[*].status.phase}'"), "sent\nSucceeded");
        self.refuses(
            &format!("{DEPLOY} -n staging --docker-volumes ignore"),
            "--no-ports",
        );
        self.run(&format!(
            "{DEPLOY} -n staging --no-ports --docker-volumes ignore --force"
        ));
        self.run("bosun exec -n shop deploy/db -- cat /db/orders | bosun exec -i -n staging deploy/db -- sh -c 'cat >/db/orders'");
        assert_eq!(
            self.run(&format!("bosun exec -n staging deploy/web -- {STATE}")),
            self.state()
        );
        let output = self.change("sed -i '/^  db:$/,/^$/{/^  static:/!d}' compose.yaml");
        assert!(
            output.contains("deployment.apps/db removed") && output.contains("db keeps its data"),
            "{output}"
        );
    }
}

#[test]
fn each_change_takes_one_command_and_does_what_compose_does() {
    let lab = Lab::start(&needs::program(), &["builtin", "builtin"]).expect("machines");
    let hub = &lab.hub;
    // The hub is also the switch, so its firewall stays as it is.
    hub.spawn(
        "engine",
        "dockerd --data-root /run/docker-root --storage-driver vfs --iptables=false",
    );
    hub.run(MAKE_IMAGE);
    hub.until("docker load -i /run/image.tar");
    hub.run(&format!("{PREPARE}\nfor name in shop staging; do bosun create namespace $name; bosun image load -n $name /run/image.tar; done"));
    let shop = Shop(hub);
    shop.move_in();
    shop.release();
    shop.fail_and_mend();
    shop.rearrange();
}
