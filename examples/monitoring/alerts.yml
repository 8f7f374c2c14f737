# Alerts for a cluster of Bosun. `promtool test rules alerts_test.yml` shows when they fire.

groups:
  - name: bosun-servers
    rules:
      - alert: BosunNoLeader
        expr: absent(bosun_server_is_leader == 1)
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: No server leads
          description: Running pods go on, but nothing is started or changed. `bosun servers` shows who answers.

      - alert: BosunServerDown
        expr: up{job="bosun"} == 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: The server {{ $labels.instance }} does not answer
          description: If more than half of the servers are down, the others cannot change anything either.

      - alert: BosunServerDiffers
        expr: max by (server) (last_over_time(bosun_server_differs[2m])) == 1
        labels: {severity: critical}
        annotations:
          summary: The state of the server {{ $labels.server }} differs
          description: It may have the only copy of acknowledged changes. Keep its data directory, and see `bosun servers`.

      - alert: BosunDiskNearlyFull
        expr: bosun_disk_free_bytes < 0.1 * bosun_disk_size_bytes and bosun_disk_free_bytes < 10 * 2 ^ 30
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: The disk of the server {{ $labels.instance }} is nearly full
          description: Free some space. The server stops when it cannot write.

      - alert: BosunWrongClock
        expr: bosun_server_clock_disagrees == 1
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: The clock of the server {{ $labels.instance }} disagrees with the others
          description: Correct the clock. The log of the server says by how much it is wrong.

      - alert: BosunSlowCommits
        expr: histogram_quantile(0.99, rate(bosun_raft_commit_duration_seconds_bucket[5m])) > 0.5
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: Changes take more than half a second
          description: Look at the disks of the servers, and at the network between them.

  # Only the leader tells about nodes, pods and Jobs. When another server takes over, these metrics are missing for up to two scrapes and get
  # another label `instance`. Each alert goes on nevertheless: `max without (instance)` keeps its labels, and `last_over_time` or
  # `keep_firing_for` bridges the gap.
  - name: bosun-workload
    rules:
      - alert: NodeNotReady
        expr: max without (instance) (last_over_time(kube_node_status_condition{condition="Ready",status="true"}[2m])) == 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: The node {{ $labels.node }} is not ready
          description: "`bosun describe node {{ $labels.node }}` shows since when, and why."

      # Runs that are due less often than once a day count from the latest one. A run that goes on does not count yet, unless the one before
      # it has failed: otherwise, a CronJob that runs nearly all the time could fail for ever without an alert.
      - alert: CronJobNotSucceeded
        expr: |
          max without (instance) (
            time() - (kube_cronjob_status_last_successful_time or kube_cronjob_created) > 86400
              and kube_cronjob_status_last_schedule_time
                > (kube_cronjob_status_last_successful_time or kube_cronjob_created)
              and ignoring (job)
                (kube_cronjob_status_active == 0 or bosun_cronjob_last_run_failed == 1
                  or time() - kube_cronjob_status_last_schedule_time > 86400)
              and kube_cronjob_spec_suspend == 0)
        for: 1m
        keep_firing_for: 2m
        labels: {severity: critical}
        annotations:
          summary: The CronJob {{ $labels.cronjob }} has not succeeded for a day
          description: "`bosun history cronjob/{{ $labels.cronjob }} -n {{ $labels.namespace }}` shows its runs."

      # `bosun retry` leaves a failed Job as it is, and makes another one, NAME-retry-1. The alert ends when this one, or a later run of the same
      # CronJob, has succeeded. If NAME has more than 49 letters, the retry has a shortened name. Then the alert about a Job without a CronJob
      # ends only when the failed Job is deleted.
      - alert: JobFailed
        expr: |
          max without (instance) (kube_job_failed{condition="true"} == 1)
            unless on (namespace, job_name) (
              label_replace(kube_job_created, "first", "$1", "job_name", "(.+?)(-retry-[0-9]+)?")
                < on (namespace, first) group_left () max by (namespace, first) (
                  label_replace(kube_job_status_completion_time, "first", "$1", "job_name", "(.+)-retry-[0-9]+")))
            unless on (namespace, job_name) (
              label_replace(kube_job_owner{owner_kind="CronJob"}, "cronjob", "$1", "owner_name", "(.+)")
                and on (namespace, cronjob) bosun_cronjob_last_run_failed == 0)
        keep_firing_for: 2m
        labels: {severity: warning}
        annotations:
          summary: The Job {{ $labels.job_name }} has failed
          description: "`bosun logs job/{{ $labels.job_name }} -n {{ $labels.namespace }}` shows its output."

      - alert: DeploymentHangs
        expr: max without (instance) (kube_deployment_status_condition{condition="Progressing",status="false"} == 1)
        keep_firing_for: 2m
        labels: {severity: warning}
        annotations:
          summary: The rollout of the Deployment {{ $labels.deployment }} hangs
          description: "`bosun describe deploy {{ $labels.deployment }} -n {{ $labels.namespace }}` says why."

      - alert: PodPending
        expr: max without (instance) (last_over_time(kube_pod_status_phase{phase="Pending"}[2m])) == 1
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: The pod {{ $labels.pod }} does not start
          description: "`bosun describe pod {{ $labels.pod }} -n {{ $labels.namespace }}` says why."
