//! Keeps the certificate of `examples/https.yaml` in step with the domains of a project.

use super::Deploy;
use super::plan::addresses;
use crate::verbs::change::change;
use anyhow::Result;
use bosun_proto::api::TriggerRequest;
use bosun_proto::{Key, Kind, Object};
use serde_json::json;
use std::collections::BTreeSet;

const NAMESPACE: &str = "https";

impl Deploy<'_> {
    /// A failure is only told, because the cluster may have another ingress controller.
    pub(super) async fn update_domains(&self, stored: &[Object]) {
        let wanted: Vec<String> = self
            .project
            .objects
            .iter()
            .filter(|object| object["kind"] == "Ingress")
            .flat_map(addresses)
            .collect();
        let gone = self.project.gone(stored);
        let replaced = stored
            .iter()
            .filter(|object| self.project.wanted(object).is_some())
            .chain(gone);
        let earlier: Vec<String> = replaced
            .filter(|object| object.kind() == Kind::Ingress)
            .flat_map(|object| addresses(&object.to_json()))
            .collect();
        if (!wanted.is_empty() || !earlier.is_empty())
            && let Err(error) = self.change_settings(&earlier, &wanted).await
        {
            self.context.terminal.warning(&format!(
                "cannot update the hosts of the certificate: {error}. An administrator sets up HTTPS with examples/https.yaml, and lists these hosts in \
                 its settings: {}",
                wanted.join(" ")
            ));
        }
    }

    async fn change_settings(&self, earlier: &[String], wanted: &[String]) -> Result<()> {
        let key = Key::new(Kind::ConfigMap, NAMESPACE, "settings");
        let patch = |settings: &Object| {
            let hosts = changed_hosts(
                settings.to_json()["data"]["hosts"].as_str().unwrap_or_default(),
                earlier,
                wanted,
            );
            Ok(hosts.map(|hosts| json!({"data": {"hosts": hosts}})))
        };
        if change(self.client, &key, self.args.dry_run.on(), patch)
            .await?
            .is_none()
        {
            return Ok(());
        }
        if !self.args.dry_run.on() {
            let request = TriggerRequest {
                namespace: NAMESPACE.to_owned(),
                cron_job: "certificate".to_owned(),
                ..TriggerRequest::default()
            };
            self.client.trigger(request).await?;
        }
        self.tell("a new certificate requested; see `bosun logs cronjob/certificate -n https`")
    }
}

/// The new value of the setting `hosts`, if it changes. A name that no longer leads to the cluster would keep all others from renewal.
pub(super) fn changed_hosts(hosts: &str, earlier: &[String], wanted: &[String]) -> Option<String> {
    let old: BTreeSet<&str> = hosts
        .split([' ', ',', '\n'])
        .filter(|host| !host.is_empty())
        .collect();
    let others = old
        .iter()
        .copied()
        .filter(|host| !earlier.iter().any(|own| own == host));
    let new: BTreeSet<&str> = others.chain(wanted.iter().map(String::as_str)).collect();
    (new != old).then(|| Vec::from_iter(new).join(" "))
}
