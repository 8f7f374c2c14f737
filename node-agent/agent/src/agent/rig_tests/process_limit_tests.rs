//! The warning about a container that comes close to its limit of processes.

use super::*;

#[tokio::test(start_paused = true)]
async fn each_run_of_a_container_gets_one_warning_at_three_quarters_of_its_limit() {
    let script = rig().await;
    for (run, threads, count) in [(0, 149, 0), (0, 150, 1), (0, 10, 0), (0, 200, 0), (1, 200, 1)] {
        let id = ContainerId {
            pod_uid: "kept".into(),
            container: "main".into(),
            run,
        };
        let usage = Usage {
            threads,
            ..Usage::default()
        };
        script.lock().unwrap().usages = Some(vec![(id, usage)]);
        sleep(Duration::from_secs(20)).await;
        let warnings = std::mem::take(&mut script.lock().unwrap().warnings);
        assert_eq!(warnings.len(), count, "run {run} with {threads}: {warnings:?}");
        let expected = format!(
            "ManyProcesses: Container \"main\" of pod default/kept has {threads} processes and threads, and can have {PIDS_LIMIT}."
        );
        assert!(
            warnings.iter().all(|warning| warning.starts_with(&expected)),
            "{warnings:?}"
        );
    }
}
