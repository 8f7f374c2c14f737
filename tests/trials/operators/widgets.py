"""A kopf operator for tests/trials/operators/run. Its webhook completes and checks Widgets, and it reports their area."""

from typing import Any

import kopf


@kopf.on.startup()
def configure(settings: kopf.OperatorSettings, **_: Any) -> None:
    settings.admission.server = kopf.WebhookServer(port=9443, certfile="/opt/tls.crt", pkeyfile="/opt/tls.key")


@kopf.on.mutate("widgets.example.com")
def review(spec: kopf.Spec, patch: kopf.Patch, **_: Any) -> None:
    if "size" not in spec:
        patch.spec["size"] = 3
    elif spec["size"] <= 0:
        raise kopf.AdmissionError("size must be positive")


@kopf.on.create("widgets.example.com")
def area(spec: kopf.Spec, **_: Any) -> int:
    return int(spec["size"]) ** 2
