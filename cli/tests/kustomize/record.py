#!/usr/bin/env python3
"""Records what `kustomize build` makes of the cases of edges.yaml, endings.py and generate.py.

cli/commands/src/manifest/kustomization/recorded_tests.rs compares Bosun with the recording.
Needs kustomize on the PATH, and PyYAML. docs/reference/clients.md has the commands.
"""

import argparse
import hashlib
import json
import subprocess
import tempfile
from pathlib import Path

import yaml
from endings import COMBINATIONS, RECORDED, endings
from generate import generate

HERE = Path(__file__).resolve().parent
RECORDING = HERE.parent / "kustomize_answers.jsonl"
SEEDS_RECORDED = 100


def edges() -> dict[str, dict[str, str]]:
    """The files of each case of edges.yaml, by their paths."""
    cases = yaml.safe_load((HERE / "edges.yaml").read_text())
    return {
        name: {"top/kustomization.yaml" if path == "top" else f"top/{path}": text for path, text in files.items()}
        for name, files in cases.items()
    }


def build(files: dict[str, str]) -> subprocess.CompletedProcess[str]:
    with tempfile.TemporaryDirectory() as folder:
        for name, text in files.items():
            path = Path(folder, name).resolve()
            path.parent.mkdir(parents=True, exist_ok=True)
            path.write_text(text)
        command = ["kustomize", "build", f"{folder}/top"]
        return subprocess.run(command, capture_output=True, text=True, check=False)


def answer(files: dict[str, str]) -> str | None:
    """A digest of all documents in their order, or None if Kustomize refuses."""
    result = build(files)
    if result.returncode != 0:
        return None
    documents = list(yaml.safe_load_all(result.stdout))
    return hashlib.sha256(compact(documents).encode()).hexdigest()[:16]


def compact(value: object) -> str:
    """JSON as serde_json writes it."""
    return json.dumps(value, sort_keys=True, separators=(",", ":"), ensure_ascii=False)


def show(name: str) -> None:
    is_generated = name.startswith("seed ")
    files = generate(int(name.split()[1])) if is_generated else (edges() | endings(COMBINATIONS))[name]
    for path, text in files.items():
        print(f"# {path}\n{text}")
    result = build(files)
    print(f"# kustomize build top\n{result.stdout}{result.stderr}")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--first-seed", type=int, default=0)
    parser.add_argument("--seeds", type=int, default=SEEDS_RECORDED)
    parser.add_argument("--all-endings", action="store_true")
    parser.add_argument("--output", type=Path, default=RECORDING)
    parser.add_argument("--show", metavar="NAME", help="print one case and its result")
    options = parser.parse_args()
    if options.show:
        show(options.show)
        return
    seeds = range(options.first_seed, options.first_seed + options.seeds)
    cases = edges() | {f"seed {seed}": generate(seed) for seed in seeds}
    cases |= endings(COMBINATIONS if options.all_endings else RECORDED)
    version = subprocess.check_output(["kustomize", "version"], text=True).strip()
    lines = [compact({"kustomize": version})]
    for name, files in cases.items():
        lines.append(compact({"name": name, "files": files, "answer": answer(files)}))
    options.output.write_text("\n".join(lines) + "\n")


if __name__ == "__main__":
    main()
