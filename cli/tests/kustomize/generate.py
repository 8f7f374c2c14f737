"""Makes a Kustomization from a seed: layers and components with every field that Bosun builds."""

import json
from dataclasses import dataclass

import yaml
from objects import CLUSTER_SCOPED, KINDS, NAMES, NAMESPACES, OMITTED, POD_PATHS, QUOTED, Json, Objects

# Each case keeps to one group of kinds, so that most references find an object.
THEMES = [
    [*POD_PATHS, *["ConfigMap", "Secret"] * 2, "ServiceAccount", "PriorityClass"],
    ["Role", "ClusterRole", "Secret", "ConfigMap", "PersistentVolume"] + ["RoleBinding", "ClusterRoleBinding", "ServiceAccount"] * 2,
    ["StatefulSet", "Service", "StorageClass", "PersistentVolume", "ReplicaSet"]
    + ["PersistentVolumeClaim", "Secret", "PodDisruptionBudget"],
    list(KINDS),
]


def generate(seed: int) -> dict[str, str]:
    """The files of a case by their paths. The Kustomization to build is in `top`."""
    case = Case(seed)
    case.layer("top", case.random.choice([0, 1, 1, 2]))
    return case.files


class BlockDumper(yaml.SafeDumper):
    """Writes `OMITTED` as a field without a value, and a text that begins with `QUOTED` in quotes."""

    def represent_marked(self, text: str) -> yaml.ScalarNode:
        if text == OMITTED:
            return self.represent_scalar("tag:yaml.org,2002:null", "")
        style = '"' if text.startswith(QUOTED) else None
        return self.represent_scalar("tag:yaml.org,2002:str", text.removeprefix(QUOTED), style)


BlockDumper.add_representer(str, BlockDumper.represent_marked)


def dump(*documents: object) -> str:
    # The way through JSON undoes shared values, which PyYAML would write as aliases.
    copies = json.loads(json.dumps(documents))
    texts = [yaml.safe_dump(one, default_flow_style=True, width=10**6) for one in copies]
    return "---\n".join(texts)


@dataclass
class Known:
    """An object of a layer, with the names and namespaces that it has had."""

    document: Json
    ids: list[tuple[str, str]]


class Case:
    def __init__(self, seed: int) -> None:
        self.random = Objects(seed)
        self.kinds = self.random.choice(THEMES)
        self.files: dict[str, str] = {}

    def layer(self, folder: str, depth: int) -> list[Known]:
        """Writes a Kustomization over `depth` layers, and returns its objects."""
        random = self.random
        known: list[Known] = []
        resources = []
        for index in range(random.randint(1, 2) if depth else 0):
            known += self.layer(f"{folder}{index}", random.randint(0, depth - 1))
            resources.append(f"../{folder}{index}")
        fields: Json = {"bases": resources} if random.chance(0.1) else {}
        own = self.resources(folder, known, 1 if depth else 4)
        fields["resources"] = own if fields else random.sample(resources + own, k=len(resources + own))
        fields |= self.generators(folder, known)
        if random.chance(0.15):
            component: Json = {"kind": "Component"}
            component["resources"] = self.resources(f"{folder}/c", known, 1)
            component |= self.generators(f"{folder}/c", known)
            component |= self.changes(f"{folder}/c", known)
            self.files[f"{folder}/c/kustomization.yaml"] = dump(component)
            fields["components"] = ["c"]
        fields |= self.changes(folder, known)
        lists = {"orderFirst": random.sample(list(KINDS), 3), "orderLast": ["Job"]}
        orders = [{"order": "fifo"}, {"order": "legacy", "legacySortOptions": lists}]
        fields |= random.some(0.1, sortOptions=random.choice(orders))
        self.files[f"{folder}/kustomization.yaml"] = dump(fields)
        return known

    def write(self, *documents: Json) -> str:
        """Resources or a patch, in braces or as people write them."""
        if self.random.chance(0.6):
            return dump(*documents)
        return yaml.dump_all([self.random.with_notation(one) for one in documents], Dumper=BlockDumper)

    def new_id(self, kind: str, known: list[Known]) -> tuple[str, str] | None:
        """A name and a namespace that are mostly free."""
        name = self.random.choice(NAMES)
        namespace = self.random.choice(["", "", "", *NAMESPACES])
        for other in known:
            its_name, its_namespace = other.ids[-1]
            is_near = (its_namespace or "default") == (namespace or "default")
            is_taken = other.document["kind"] == kind and its_name == name
            if is_taken and (is_near or kind in CLUSTER_SCOPED):
                return None
        return name, namespace

    def resources(self, folder: str, known: list[Known], least: int) -> list[str]:
        documents = []
        for kind in self.random.choices(self.kinds, k=least + self.random.randint(0, 1)):
            if new := self.new_id(kind, known):
                document = self.random.document(kind, *new)
                if self.random.chance(0.02):
                    local = {"config.kubernetes.io/local-config": "true"}
                    document["metadata"]["annotations"] = local
                documents.append(document)
                known.append(Known(document, [new]))
        if self.random.chance(0.1):
            documents = [{"apiVersion": "v1", "kind": "List", "items": documents}]
        self.files[f"{folder}/r.yaml"] = self.write(*documents)
        return ["r.yaml"]

    def options(self) -> Json:
        pairs = self.random.pairs
        return self.random.some(
            0.3,
            labels=pairs(),
            annotations=pairs(),
            immutable=True,
            disableNameSuffixHash=True,
        )

    def generators(self, folder: str, known: list[Known]) -> Json:
        random = self.random
        fields = random.some(0.1, generatorOptions=self.options())
        for kind, field in [("ConfigMap", "configMap"), ("Secret", "secret")]:
            if not random.chance(0.35):
                continue
            literals = ["app=1", "k='<x>'", "long=" + "ä" * 30]
            entry = random.some(0.8, literals=random.few(literals))
            entry |= random.some(0.2, options=self.options(), files=["f=e"], envs=["e"])
            if "files" in entry or "envs" in entry:
                self.files[f"{folder}/e"] = '# c\nE="1"\n F=a=b\n'
            if kind == "Secret":
                entry |= random.some(0.2, type="example.org/t")
            old = [other for other in known if other.document["kind"] == kind]
            if old and random.chance(0.6):
                name, namespace = random.choice(random.choice(old).ids)
                entry["behavior"] = random.choice(["merge", "merge", "replace"])
            elif new := self.new_id(kind, known):
                name, namespace = new
                known.append(Known({"kind": kind}, [new]))
            else:
                continue
            entry |= {"name": name} | ({"namespace": namespace} if namespace else {})
            fields[f"{field}Generator"] = [entry]
        return fields

    def target(self, one: Known) -> Json:
        random = self.random
        name, namespace = random.choice(one.ids)
        return {"kind": one.document["kind"]} | random.choice(
            [
                {"name": name},
                {"name": name, "namespace": namespace or "default"},
                {"name": random.choice(["a|db", ".*b", "p.a", "^p-.*$"])},
                {"namespace": random.choice([*NAMESPACES, ".*"])},
                {"labelSelector": random.choice(["app=x", "tier", "app notin (x)"])},
                {"annotationSelector": "app!=x"},
                {"version": "v1", "group": random.choice(["apps", "", "batch|apps"])},
            ]
        )

    def patches(self, folder: str, known: list[Known]) -> Json:
        random = self.random
        fields: Json = {}
        for index in range(random.choice([0, 0, 1, 1, 2, 3]) if known else 0):
            one = random.choice(known)
            kind, (name, namespace) = one.document["kind"], random.choice(one.ids)
            field = random.choice(["patches"] * 4 + ["patchesStrategicMerge"])
            entry: Json = {}
            if random.chance(0.3):
                field = random.choice(["patches", "patches", "patchesJson6902"])
                text = json.dumps(random.operations(one.document))
                entry["target"] = {"name": name} | self.target(one)
            else:
                patch = random.with_directives(random.document(kind, name, namespace))
                if random.chance(0.12):
                    patch["$patch"] = "delete"
                    known.remove(one)
                text = self.write(patch)
                entry |= random.some(0.4, target=self.target(one))
            if random.chance(0.5):
                self.files[f"{folder}/p{index}"] = text
                entry["path"] = text = f"p{index}"
            else:
                entry["patch"] = text
            is_plain = field == "patchesStrategicMerge"
            fields.setdefault(field, []).append(text if is_plain else entry)
            if not known:
                break
        return fields

    def changes(self, folder: str, known: list[Known]) -> Json:
        random = self.random
        fields = self.patches(folder, known)
        labels = {"pairs": random.pairs()}
        labels |= random.some(0.4, includeSelectors=True, includeTemplates=True)
        images = [
            {"name": random.choice(["app", "app:1", "r.io:5000/app", "ap.*", "new"])}
            | random.some(0.4, newName="new", newTag="9", digest="sha256:ff")
            for _ in range(random.randint(1, 2))
        ]
        fields |= random.some(
            0.2,
            commonLabels=random.pairs(),
            commonAnnotations=random.pairs(),
            labels=[labels],
            images=images,
            nameSuffix=random.choice(["-s", "-t"]),
        )
        fields |= random.some(0.55, namePrefix=random.choice(["p-", "q-", "r-"]))
        names = {(one.document["kind"], one.ids[-1][0]) for one in known}
        if random.chance(0.4 if len(names) == len(known) else 0.03):
            fields["namespace"] = random.choice(NAMESPACES)
        for one in known:
            kind = one.document["kind"]
            name, namespace = one.ids[-1]
            if kind != "Namespace":
                name = fields.get("namePrefix", "") + name + fields.get("nameSuffix", "")
            one.ids.append((name, fields.get("namespace", namespace)))
            if kind in ["Deployment", "StatefulSet", "ReplicaSet"]:
                replicas = [{"name": random.choice(one.ids)[0], "count": 3}]
                fields |= random.some(0.15, replicas=replicas)
        return fields
