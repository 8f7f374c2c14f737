# When the alerts fire: promtool test rules alerts_test.yml

rule_files: [alerts.yml]
evaluation_interval: 1m

tests:
  - name: servers
    interval: 1m
    input_series:
      - {series: 'up{job="bosun",instance="a"}', values: "1x20"}
      - {series: 'up{job="bosun",instance="b"}', values: "1x5 0x15"}
      - {series: 'bosun_server_is_leader{job="bosun",instance="a"}', values: "0x20"}
      - {series: 'bosun_server_is_leader{job="bosun",instance="b"}', values: "1x5 _x15"}
      - {series: 'bosun_server_clock_disagrees{job="bosun",instance="a"}', values: "0x5 1x15"}
      - {series: 'bosun_server_differs{job="bosun",instance="b",server="c",number="5"}', values: "0x2 1x2"}
      # 100 GiB, of which 9 are left in the end. Of a larger disk, 50 GiB are enough.
      - {series: 'bosun_disk_size_bytes{job="bosun",instance="a"}', values: "107374182400x20"}
      - {series: 'bosun_disk_free_bytes{job="bosun",instance="a"}', values: "21474836480x5 9663676416x15"}
      - {series: 'bosun_disk_size_bytes{job="bosun",instance="b"}', values: "1099511627776x20"}
      - {series: 'bosun_disk_free_bytes{job="bosun",instance="b"}', values: "53687091200x20"}
    alert_rule_test:
      - {eval_time: 4m, alertname: BosunNoLeader, exp_alerts: []}
      - eval_time: 15m
        alertname: BosunNoLeader
        exp_alerts:
          - exp_labels: {severity: critical}
            exp_annotations:
              summary: No server leads
              description: Running pods go on, but nothing is started or changed. `bosun servers` shows who answers.
      - eval_time: 15m
        alertname: BosunServerDown
        exp_alerts:
          - exp_labels: {severity: warning, job: bosun, instance: b}
            exp_annotations:
              summary: The server b does not answer
              description: If more than half of the servers are down, the others cannot change anything either.
      - {eval_time: 5m, alertname: BosunWrongClock, exp_alerts: []}
      - eval_time: 15m
        alertname: BosunWrongClock
        exp_alerts:
          - exp_labels: {severity: warning, job: bosun, instance: a}
            exp_annotations:
              summary: The clock of the server a disagrees with the others
              description: Correct the clock. The log of the server says by how much it is wrong.
      - {eval_time: 2m, alertname: BosunServerDiffers, exp_alerts: []}
      - eval_time: 4m
        alertname: BosunServerDiffers
        exp_alerts:
          - exp_labels: {severity: critical, server: c}
            exp_annotations:
              summary: The state of the server c differs
              description: It may have the only copy of acknowledged changes. Keep its data directory, and see `bosun servers`.
      - {eval_time: 5m, alertname: BosunDiskNearlyFull, exp_alerts: []}
      - eval_time: 15m
        alertname: BosunDiskNearlyFull
        exp_alerts:
          - exp_labels: {severity: critical, job: bosun, instance: a}
            exp_annotations:
              summary: The disk of the server a is nearly full
              description: Free some space. The server stops when it cannot write.

  # The clock begins at midnight. `nightly` runs at 02:00 for some minutes. It succeeds on the first day, and fails on the second. `weekly`
  # succeeds on the first day, and is not due on the second.
  - name: CronJobs
    interval: 5m
    input_series:
      - {series: 'kube_cronjob_created{cronjob="nightly",namespace="default"}', values: "0x400"}
      - {series: 'kube_cronjob_spec_suspend{cronjob="nightly",namespace="default"}', values: "0x400"}
      - {series: 'kube_cronjob_status_active{cronjob="nightly",namespace="default"}', values: "0x23 1x1 0x285 1x5 0x100"}
      - {series: 'kube_cronjob_status_last_schedule_time{cronjob="nightly",namespace="default"}', values: "_x24 7200x287 93600x100"}
      - {series: 'kube_cronjob_status_last_successful_time{cronjob="nightly",namespace="default"}', values: "_x26 7800x400"}
      - {series: 'kube_cronjob_created{cronjob="weekly",namespace="default"}', values: "0x400"}
      - {series: 'kube_cronjob_spec_suspend{cronjob="weekly",namespace="default"}', values: "0x400"}
      - {series: 'kube_cronjob_status_active{cronjob="weekly",namespace="default"}', values: "0x23 1x1 0x400"}
      - {series: 'kube_cronjob_status_last_schedule_time{cronjob="weekly",namespace="default"}', values: "_x24 7200x400"}
      - {series: 'kube_cronjob_status_last_successful_time{cronjob="weekly",namespace="default"}', values: "_x26 7800x400"}
    alert_rule_test:
      # The second run goes on.
      - {eval_time: 26h20m, alertname: CronJobNotSucceeded, exp_alerts: []}
      # It has failed.
      - eval_time: 26h35m
        alertname: CronJobNotSucceeded
        exp_alerts:
          - exp_labels: {severity: critical, cronjob: nightly, namespace: default}
            exp_annotations:
              summary: The CronJob nightly has not succeeded for a day
              description: "`bosun history cronjob/nightly -n default` shows its runs."

  # Each run fails just before the next one begins. Prometheus gives other metrics than those of Kubernetes another label `job`.
  - name: runs that follow each other
    interval: 5m
    input_series:
      - {series: 'kube_cronjob_created{cronjob="busy",namespace="default",job="kube-state-metrics"}', values: "0x300"}
      - {series: 'kube_cronjob_spec_suspend{cronjob="busy",namespace="default",job="kube-state-metrics"}', values: "0x300"}
      - {series: 'kube_cronjob_status_active{cronjob="busy",namespace="default",job="kube-state-metrics"}', values: "1x300"}
      - {series: 'kube_cronjob_status_last_schedule_time{cronjob="busy",namespace="default",job="kube-state-metrics"}', values: "0+300x300"}
      - {series: 'bosun_cronjob_last_run_failed{cronjob="busy",namespace="default",job="bosun"}', values: "_ 1x300"}
    alert_rule_test:
      - {eval_time: 23h, alertname: CronJobNotSucceeded, exp_alerts: []}
      - eval_time: 24h30m
        alertname: CronJobNotSucceeded
        exp_alerts:
          - exp_labels: {severity: critical, cronjob: busy, namespace: default, job: kube-state-metrics}
            exp_annotations:
              summary: The CronJob busy has not succeeded for a day
              description: "`bosun history cronjob/busy -n default` shows its runs."

  - name: nodes
    interval: 1m
    input_series:
      - {series: 'kube_node_status_condition{node="n1",condition="Ready",status="true"}', values: "1x3 0x15"}
      - {series: 'kube_node_status_condition{node="n2",condition="Ready",status="true"}', values: "1x20"}
    alert_rule_test:
      - {eval_time: 6m, alertname: NodeNotReady, exp_alerts: []}
      - eval_time: 12m
        alertname: NodeNotReady
        exp_alerts:
          - exp_labels: {severity: warning, node: n1, condition: Ready, status: "true"}
            exp_annotations:
              summary: The node n1 is not ready
              description: "`bosun describe node n1` shows since when, and why."

  # The first retry of `import` fails, and the second one succeeds. Somebody has deleted `again` and made it anew after its retry had
  # succeeded. The latest run of the CronJob `nightly` has succeeded, and that of `hourly` has failed.
  - name: Jobs
    interval: 1m
    input_series:
      - {series: 'kube_job_failed{job_name="import",namespace="default",condition="true"}', values: "1x20"}
      - {series: 'kube_job_created{job_name="import",namespace="default"}', values: "0x20"}
      - {series: 'kube_job_failed{job_name="import-retry-1",namespace="default",condition="true"}', values: "_x4 1x15"}
      - {series: 'kube_job_created{job_name="import-retry-1",namespace="default"}', values: "_x4 240x15"}
      - {series: 'kube_job_created{job_name="import-retry-2",namespace="default"}', values: "_x6 360x13"}
      - {series: 'kube_job_status_completion_time{job_name="import-retry-2",namespace="default"}', values: "_x9 540x10"}
      - {series: 'kube_job_failed{job_name="again",namespace="default",condition="true"}', values: "_x9 1x10"}
      - {series: 'kube_job_created{job_name="again",namespace="default"}', values: "_x9 540x10"}
      - {series: 'kube_job_status_completion_time{job_name="again-retry-1",namespace="default"}', values: "60x20"}
      - {series: 'kube_job_failed{job_name="nightly-1",namespace="default",condition="true"}', values: "1x20"}
      - {series: 'kube_job_owner{job_name="nightly-1",namespace="default",owner_kind="CronJob",owner_name="nightly"}', values: "1x20"}
      - {series: 'bosun_cronjob_last_run_failed{cronjob="nightly",namespace="default"}', values: "1x5 0x15"}
      - {series: 'kube_job_failed{job_name="hourly-1",namespace="default",condition="true"}', values: "_x9 1x10"}
      - {series: 'kube_job_owner{job_name="hourly-1",namespace="default",owner_kind="CronJob",owner_name="hourly"}', values: "_x9 1x10"}
      - {series: 'bosun_cronjob_last_run_failed{cronjob="hourly",namespace="default"}', values: "_x9 1x10"}
    alert_rule_test:
      - eval_time: 5m
        alertname: JobFailed
        exp_alerts:
          - exp_labels: {severity: warning, job_name: import, namespace: default, condition: "true"}
            exp_annotations:
              summary: The Job import has failed
              description: "`bosun logs job/import -n default` shows its output."
          - exp_labels: {severity: warning, job_name: import-retry-1, namespace: default, condition: "true"}
            exp_annotations:
              summary: The Job import-retry-1 has failed
              description: "`bosun logs job/import-retry-1 -n default` shows its output."
          - exp_labels: {severity: warning, job_name: nightly-1, namespace: default, condition: "true"}
            exp_annotations:
              summary: The Job nightly-1 has failed
              description: "`bosun logs job/nightly-1 -n default` shows its output."
      - eval_time: 15m
        alertname: JobFailed
        exp_alerts:
          - exp_labels: {severity: warning, job_name: again, namespace: default, condition: "true"}
            exp_annotations:
              summary: The Job again has failed
              description: "`bosun logs job/again -n default` shows its output."
          - exp_labels: {severity: warning, job_name: hourly-1, namespace: default, condition: "true"}
            exp_annotations:
              summary: The Job hourly-1 has failed
              description: "`bosun logs job/hourly-1 -n default` shows its output."

  # The server a leads for a day and 10 minutes. The server b tells about nodes, pods and Jobs from 2 minutes later on.
  - name: a change of the leader
    interval: 1m
    input_series:
      - {series: 'kube_node_status_condition{node="n1",condition="Ready",status="true",instance="a"}', values: "1x1446 0x3 stale"}
      - {series: 'kube_node_status_condition{node="n1",condition="Ready",status="true",instance="b"}', values: "_x1452 0x20"}
      - {series: 'kube_pod_status_phase{pod="p",namespace="default",phase="Pending",instance="a"}', values: "0x1439 1x10 stale"}
      - {series: 'kube_pod_status_phase{pod="p",namespace="default",phase="Pending",instance="b"}', values: "_x1452 1x20"}
      - {series: 'kube_job_failed{job_name="j",namespace="default",condition="true",instance="a"}', values: "1x1450 stale"}
      - {series: 'kube_job_failed{job_name="j",namespace="default",condition="true",instance="b"}', values: "_x1452 1x20"}
      - {series: 'kube_deployment_status_condition{deployment="d",namespace="default",condition="Progressing",status="false",instance="a"}', values: "1x1450 stale"}
      - {series: 'kube_deployment_status_condition{deployment="d",namespace="default",condition="Progressing",status="false",instance="b"}', values: "_x1452 1x20"}
      - {series: 'kube_cronjob_created{cronjob="c",namespace="default",instance="a"}', values: "0x1450 stale"}
      - {series: 'kube_cronjob_created{cronjob="c",namespace="default",instance="b"}', values: "_x1452 0x20"}
      - {series: 'kube_cronjob_spec_suspend{cronjob="c",namespace="default",instance="a"}', values: "0x1450 stale"}
      - {series: 'kube_cronjob_spec_suspend{cronjob="c",namespace="default",instance="b"}', values: "_x1452 0x20"}
      - {series: 'kube_cronjob_status_active{cronjob="c",namespace="default",instance="a"}', values: "0x1450 stale"}
      - {series: 'kube_cronjob_status_active{cronjob="c",namespace="default",instance="b"}', values: "_x1452 0x20"}
      - {series: 'kube_cronjob_status_last_schedule_time{cronjob="c",namespace="default",instance="a"}', values: "7200x1450 stale"}
      - {series: 'kube_cronjob_status_last_schedule_time{cronjob="c",namespace="default",instance="b"}', values: "_x1452 7200x20"}
    alert_rule_test:
      # In the gap, and after it.
      - eval_time: 24h11m
        alertname: JobFailed
        exp_alerts:
          - exp_labels: {severity: warning, job_name: j, namespace: default, condition: "true"}
            exp_annotations:
              summary: The Job j has failed
              description: "`bosun logs job/j -n default` shows its output."
      - eval_time: 24h11m
        alertname: DeploymentHangs
        exp_alerts:
          - exp_labels: {severity: warning, deployment: d, namespace: default, condition: Progressing, status: "false"}
            exp_annotations:
              summary: The rollout of the Deployment d hangs
              description: "`bosun describe deploy d -n default` says why."
      - eval_time: 24h11m
        alertname: CronJobNotSucceeded
        exp_alerts:
          - exp_labels: {severity: critical, cronjob: c, namespace: default}
            exp_annotations:
              summary: The CronJob c has not succeeded for a day
              description: "`bosun history cronjob/c -n default` shows its runs."
      - eval_time: 24h12m
        alertname: JobFailed
        exp_alerts:
          - exp_labels: {severity: warning, job_name: j, namespace: default, condition: "true"}
            exp_annotations:
              summary: The Job j has failed
              description: "`bosun logs job/j -n default` shows its output."
      - eval_time: 24h12m
        alertname: DeploymentHangs
        exp_alerts:
          - exp_labels: {severity: warning, deployment: d, namespace: default, condition: Progressing, status: "false"}
            exp_annotations:
              summary: The rollout of the Deployment d hangs
              description: "`bosun describe deploy d -n default` says why."
      - eval_time: 24h12m
        alertname: CronJobNotSucceeded
        exp_alerts:
          - exp_labels: {severity: critical, cronjob: c, namespace: default}
            exp_annotations:
              summary: The CronJob c has not succeeded for a day
              description: "`bosun history cronjob/c -n default` shows its runs."
      # The node is not ready since 24:07, and the pod waits since 24:00.
      - {eval_time: 24h11m, alertname: NodeNotReady, exp_alerts: []}
      - eval_time: 24h12m
        alertname: NodeNotReady
        exp_alerts:
          - exp_labels: {severity: warning, node: n1, condition: Ready, status: "true"}
            exp_annotations:
              summary: The node n1 is not ready
              description: "`bosun describe node n1` shows since when, and why."
      - {eval_time: 24h14m, alertname: PodPending, exp_alerts: []}
      - eval_time: 24h15m
        alertname: PodPending
        exp_alerts:
          - exp_labels: {severity: warning, pod: p, namespace: default, phase: Pending}
            exp_annotations:
              summary: The pod p does not start
              description: "`bosun describe pod p -n default` says why."
