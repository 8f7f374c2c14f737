#!/usr/bin/env python3
"""Asks a real kube-apiserver about each CEL rule of rules.table, and writes its verdicts into that file.

Usage: control-plane/core/src/cel/recorded/record_rules.py KUBECONFIG
Needs kubectl. Creates one CustomResourceDefinition, and deletes it at the end.
"""

import json
import re
import subprocess
import sys
from pathlib import Path

RECORDED = Path(__file__).resolve().parent
FIELDS = json.loads((RECORDED / "fields.json").read_text())
GROUP = "rules.example.com"


def kubectl(manifest: object, *arguments: str) -> str:
    """Returns the error output. Ends the script unless kubectl succeeds or the manifest is invalid."""
    command = ["kubectl", "--kubeconfig", sys.argv[1], *arguments, "-f", "-"]
    done = subprocess.run(command, input=json.dumps(manifest), capture_output=True, text=True, check=False)
    if done.returncode != 0 and " is invalid" not in done.stderr:
        sys.exit(done.stderr)
    return done.stderr


def definition(rules: dict[int, str]) -> object:
    """Each rule gets a field of its own, so that errors name the rule's line."""
    fields = {name: field[0] for name, field in FIELDS.items()}
    lines = {
        f"line{line}": {"type": "object", "properties": fields, "x-kubernetes-validations": [{"rule": rule}]}
        for line, rule in rules.items()
    }
    schema = {"openAPIV3Schema": {"type": "object", "properties": lines}}
    return {
        "apiVersion": "apiextensions.k8s.io/v1",
        "kind": "CustomResourceDefinition",
        "metadata": {"name": f"samples.{GROUP}"},
        "spec": {
            "group": GROUP,
            "scope": "Cluster",
            "names": {"kind": "Sample", "plural": "samples"},
            "versions": [{"name": "v1", "served": True, "storage": True, "schema": schema}],
        },
    }


def verdicts_of(rules: dict[int, str]) -> dict[int, str]:
    verdicts = {}
    refusal = kubectl(definition(rules), "create", "--dry-run=server")
    for line, error in re.findall(r"\[line(\d+)\]\S+ (Invalid|Forbidden: estimated)", refusal):
        verdicts[int(line)] = "invalid" if error == "Invalid" else "costly"
    accepted = definition({line: rule for line, rule in rules.items() if line not in verdicts})
    if refusal := kubectl(accepted, "create"):
        sys.exit(refusal)
    try:
        # --for=condition fails while the conditions are null.
        kubectl(accepted, "wait", "--for=jsonpath={.status.acceptedNames.kind}=Sample")
        kubectl(accepted, "wait", "--for=condition=Established")
        values = {name: field[1] for name, field in FIELDS.items() if len(field) > 1}
        sample = {"apiVersion": f"{GROUP}/v1", "kind": "Sample", "metadata": {"name": "a"}}
        lines = {f"line{line}": values for line in rules if line not in verdicts}
        refusal = kubectl({**sample, **lines}, "create", "--dry-run=server")
    finally:
        kubectl(accepted, "delete")
    if "rules were not checked" in refusal or "no further validation rules" in refusal:
        sys.exit(refusal)
    for line, error in re.findall(r"line(\d+): (.*)", refusal):
        verdicts[int(line)] = "false" if "failed rule" in error else "error"
    return verdicts


def main() -> None:
    if not sys.argv[1:]:
        sys.exit(__doc__)
    table = RECORDED / "rules.table"
    lines = table.read_text().splitlines()
    rules = {line: text.split(maxsplit=1)[1] for line, text in enumerate(lines) if text and text[0] != "#"}
    verdicts = verdicts_of(rules)
    for line, rule in rules.items():
        lines[line] = f"{verdicts.get(line, 'true'):8}{rule}"
    table.write_text("\n".join(lines) + "\n")


if __name__ == "__main__":
    main()
