#!/usr/bin/env python3
"""Writes fields.txt. The argument is the folder with the source of the crate k8s-pb:

    tests/kubernetes/src/upstream/fields.py k8s-pb-0.9.0 > tests/kubernetes/src/upstream/fields.txt

Run it again when proto/proto/k8s gets a new package. For another release of k8s-pb, change the versions in HEAD.
"""

import re
import sys
from pathlib import Path

HEAD = """\
# The messages of Kubernetes 1.35 and their fields, for the packages in proto/proto/k8s. fields.py took them from the source of
# k8s-pb 0.9.0, which prost generated from Kubernetes' own generated.proto. Names are spelled as prost spells them, and packages
# are named without "k8s.io.". Numbers in lists are never packed.
"""
PACKAGES = Path(__file__).parents[4] / "proto/proto/k8s/io"
# Where k8s-pb has the packages that Kubernetes keeps outside of k8s.io/api. They are listed under our names.
ELSEWHERE = {
    "api/apiextensions/v1": "apiextensions_apiserver/pkg/apis/apiextensions/v1",
    "api/apiregistration/v1": "kube_aggregator/pkg/apis/apiregistration/v1",
}


def full_name(rust_path, package):
    """The message that a path means in a package: `super::v2::Pod` in [api, core, v1] is api.core.v2.Pod."""
    parts = rust_path.split("::")
    levels_up = parts.count("super")
    return ".".join(package[: max(0, len(package) - levels_up)] + parts[levels_up:])


def type_name(attribute, rust_type, package):
    """What `message, repeated` and `Vec<Container>` mean: repeated api.core.v1.Container."""
    message = full_name(re.findall(r"[\w:]+", rust_type)[-1], package)
    if attribute.startswith("btree_map"):
        key, value = re.search(r'"(\w+), (\w+)"', attribute).groups()
        return f"map<{key}, {message if value == 'message' else value}>"
    scalar = re.match(r"\w+", attribute).group()
    return ("repeated " if "repeated" in attribute else "") + (message if scalar == "message" else scalar)


def messages(source, package):
    """Each message of a package, with the number, name and type of its fields."""
    code = re.sub(r"^ *//.*\n", "", source, flags=re.MULTILINE)
    for name, body in re.findall(r"^pub struct (\w+) \{([^}]*)\}", code, flags=re.MULTILINE):
        fields = re.findall(r'#\[prost\((.*), tag = "(\d+)"\)\]\s+pub (?:r#)?(\w+):([^#]*)', body)
        assert len(fields) == body.count("pub "), f"cannot read all fields of {name}"
        yield ".".join([*package, name]), sorted(
            (int(number), field, type_name(attribute, rust_type, package))
            for attribute, number, field, rust_type in fields
        )


def main(crate):
    found = []
    for folder in {file.parent.relative_to(PACKAGES) for file in PACKAGES.rglob("*.proto")}:
        source = Path(crate, "src", ELSEWHERE.get(str(folder), folder), "mod.rs")
        # A package that is newer than k8s-pb has no source there.
        if source.exists():
            found.extend(messages(source.read_text(), list(folder.parts)))
    assert found, f"{crate} is not the source of k8s-pb"
    print(HEAD, end="")
    for message, fields in sorted(found):
        print(f"\n{message}")
        for number, field, field_type in fields:
            print(f"  {number} {field}: {field_type}")


main(*sys.argv[1:])
