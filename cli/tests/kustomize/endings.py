"""Kustomizations whose files and patches end inside a block of text, for record.py."""

import itertools
import json

STYLES = ["|", "|-", "|+", ">", ">-", ">+"]
ENDINGS = ["", " ", "\n", "\n\n", "\n  ", "\n      ", "\n# comment", "\n---", "\n\n---\n", "\n...", "\n\n...\n"]
NEWLINES = ["\n", "\r\n"]
PLACES = [
    "resources",
    "configMapGenerator",
    "patches in a file",
    "patches inline",
    "patches with operations in a file",
    "patches with operations inline",
    "patchesStrategicMerge in a file",
    "patchesStrategicMerge inline",
    "patchesJson6902 with operations in a file",
    "patchesJson6902 with operations inline",
]
HEAD = "apiVersion: v1\nkind: ConfigMap\nmetadata: {name: a}\n"
COMBINATIONS = list(itertools.product(STYLES, ENDINGS, NEWLINES))
RECORDED = [("|", "", "\n"), (">", "\n", "\r\n"), ("|+", "\n\n---\n", "\n"), ("|-", " ", "\n"), (">+", "\n...", "\n")]


def case(place: str, style: str, ending: str, newline: str) -> dict[str, str]:
    """The files of a Kustomization that has the block at this place."""
    field = place.split(maxsplit=1)[0]
    block = f"{style}\n    one\n    two{ending}"
    if field == "configMapGenerator":
        text = f"{field}:\n- name: a\n  literals:\n  - {block.replace('one', 'k=one')}"
        return {"top/kustomization.yaml": text.replace("\n", newline)}
    start = "- op: add\n  path: /data/k\n  value: " if "operations" in place else f"{HEAD}data:\n  k: "
    text = (start + block).replace("\n", newline)
    if field == "resources":
        return {"top/kustomization.yaml": "resources: [r]", "top/r": text}
    files = {"top/r": HEAD + "data: {b: c}\n"}
    key, value = ("patch", text) if "inline" in place else ("path", "p")
    if key == "path":
        files["top/p"] = text
    entry = value if field == "patchesStrategicMerge" else {key: value, "target": {"name": "a"}}
    return files | {"top/kustomization.yaml": json.dumps({"resources": ["r"], field: [entry]})}


def endings(combinations: list[tuple[str, str, str]]) -> dict[str, dict[str, str]]:
    """A case for each place and combination, by its name."""
    cases = {}
    for place, (style, ending, newline) in itertools.product(PLACES, combinations):
        is_merged = place.startswith("patches") and "operations" not in place
        kept = ending.rstrip() if place == "patches inline" else ending
        prefix = "unsupported: " if is_merged and style == ">+" and kept.startswith("\n\n") else ""
        cases[f"{prefix}the end of {place}: {style} {ending!r} {newline!r}"] = case(place, style, ending, newline)
    return cases
