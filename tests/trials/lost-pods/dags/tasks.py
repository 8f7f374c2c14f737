"""Two DAGs for tests/trials/lost-pods/run. Each has one task, which runs until the trial creates the file may-finish."""

from datetime import timedelta
from pathlib import Path

from airflow.providers.cncf.kubernetes.operators.job import KubernetesJobOperator
from airflow.providers.cncf.kubernetes.operators.pod import KubernetesPodOperator
from airflow.sdk import DAG

PROGRAM = """
cd "$DIRECTORY"
echo "try {{ ti.try_number }} started" >>{{ dag.dag_id }}.history
until [ -e may-finish ]; do echo working; sleep 1; done
echo "try {{ ti.try_number }} finished" >>{{ dag.dag_id }}.history
"""

SETTINGS: dict[str, object] = {
    "namespace": "default",
    "image": "busybox",
    "cmds": ["sh", "-ec", PROGRAM],
    "env_vars": {"DIRECTORY": str(Path.home())},
    "retries": 1,
    "retry_delay": timedelta(seconds=1),
}

with DAG("pod-operator"):
    KubernetesPodOperator(task_id="pod", name="pod", **SETTINGS)

with DAG("job-operator"):
    KubernetesJobOperator(task_id="job", name="job", wait_until_job_complete=True, **SETTINGS)
