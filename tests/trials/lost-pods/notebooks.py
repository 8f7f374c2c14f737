"""Stands in for the hub in tests/trials/lost-pods/run: starts two notebooks with KubeSpawner, and polls them until they end."""

import asyncio
from types import SimpleNamespace

from jupyterhub.objects import Hub
from kubespawner import KubeSpawner


async def main() -> None:
    await asyncio.gather(
        run_notebook("notebook"),
        run_notebook(
            "notebook-with-claim",
            storage_pvc_ensure=True,
            storage_capacity="1Mi",
            volumes=[{"name": "home", "persistentVolumeClaim": {"claimName": "{pvc_name}"}}],
            volume_mounts=[{"name": "home", "mountPath": "/mnt"}],
        ),
    )


async def run_notebook(name: str, **settings: object) -> None:
    user = SimpleNamespace(name=name, id=name, url=f"/user/{name}/")
    spawner = KubeSpawner(user=user, hub=Hub(), image="busybox", cmd=["sleep", "infinity"], **settings)
    await spawner.start()
    record(name, "started")
    while await spawner.poll() is None:
        await asyncio.sleep(1)
    record(name, "ended")


def record(name: str, event: str) -> None:
    with open(f"{name}.history", "a") as history:
        print(event, file=history)


if __name__ == "__main__":
    asyncio.run(main())
