//! Once nothing is broken any more, everything that was begun ends: servers vote, nodes are ready, Jobs complete, and the
//! Deployment, which got new versions all the while, has its pods of the latest one.

use anyhow::Result;
use bosun_client::{Client, Query};
use bosun_proto::apps_v1::Deployment;
use bosun_proto::batch_v1::Job;
use bosun_proto::core_v1::{Node, Pod};
use bosun_proto::{Kind, Resource};

use super::{Findings, RETRY_TIMEOUT};
use crate::chaos::clients::{Evidence, work};
use crate::chaos::cluster::{Cluster, NODES};

pub(super) async fn check(cluster: &Cluster, _evidence: &Evidence) -> Result<Findings> {
    let client = cluster.client(RETRY_TIMEOUT);
    let mut wrong = Vec::new();
    let nodes = client.list_as::<Node>(Query::new(Kind::Node, "")).await?;
    let is_ready = |node: &Node| {
        let conditions = node.status.iter().flat_map(|status| &status.conditions);
        conditions
            .into_iter()
            .any(|condition| condition.r#type == "Ready" && condition.status == "True")
    };
    let ready = nodes.iter().filter(|node| is_ready(node)).count();
    if ready != NODES {
        wrong.push(format!("{ready} of {NODES} nodes are ready"));
    }
    if !cluster.all_vote(RETRY_TIMEOUT).await {
        wrong.push("not all servers vote".to_owned());
    }
    let deployment = client
        .get_as::<Deployment>(work::NAMESPACE, work::DEPLOYMENT)
        .await?;
    if !work::is_rolled_out(&deployment) {
        wrong.push(format!(
            "the Deployment is not rolled out: {:?}",
            deployment.status
        ));
    }
    wrong.extend(wrong_pods(&client, &deployment).await?);
    let jobs = client
        .list_as::<Job>(Query::new(Kind::Job, work::NAMESPACE))
        .await?;
    for job in jobs.iter().filter(|job| !work::is_complete(job)) {
        let name = job.metadata.as_ref().map(|metadata| metadata.name.as_str());
        let name = name.unwrap_or_default();
        let pods = Query::new(Kind::Pod, work::NAMESPACE).labels(&format!("job-name={name}"));
        let pods = client.list_as::<Pod>(pods).await?;
        let pods: Vec<_> = pods.iter().map(|pod| &pod.status).collect();
        wrong.push(format!(
            "job {name} is not complete: {:?}; its pods: {pods:?}",
            job.status
        ));
    }
    Ok(Findings {
        looked_at: format!(
            "{} nodes, {} jobs, generation {} of the Deployment",
            nodes.len(),
            jobs.len(),
            deployment.metadata().generation
        ),
        wrong,
    })
}

/// Says so if the Deployment has another number of pods than it wants, or one that is not of its latest version. The
/// status says the same; this looks at the pods themselves.
async fn wrong_pods(client: &Client, deployment: &Deployment) -> Result<Option<String>> {
    let template = deployment.spec.as_ref().and_then(|spec| spec.template.as_ref());
    let latest = template.and_then(|template| work::version_of(template.metadata.as_ref()?));
    let pods = Query::new(Kind::Pod, work::NAMESPACE).labels(&format!("app={}", work::DEPLOYMENT));
    let pods = client.list_as::<Pod>(pods).await?;
    let is_running = |pod: &Pod| {
        let phase = pod.status.as_ref().map(|status| status.phase.as_str());
        phase == Some("Running") && pod.metadata().deletion_timestamp.is_none()
    };
    let running = pods.iter().filter(|pod| is_running(pod));
    let versions: Vec<Option<&str>> = running.map(|pod| work::version_of(pod.metadata())).collect();
    let are_right = i32::try_from(versions.len()) == Ok(work::REPLICAS)
        && versions.iter().all(|version| *version == latest);
    Ok((!are_right).then(|| {
        let wanted = work::REPLICAS;
        format!("the Deployment wants {wanted} pods of version {latest:?}, and has {versions:?}")
    }))
}
