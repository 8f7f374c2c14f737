//! The commands of `bosun` with a custom kind.

use crate::cluster::Cluster;

/// The object comes before its definition, and is not in the preferred version.
pub(crate) const POOL: &str = "
{apiVersion: example.com/v1, kind: Pool, metadata: {name: a}, spec: {size: 2}}
---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata: {name: pools.example.com}
spec:
  group: example.com
  scope: Namespaced
  names: {kind: Pool, plural: pools, shortNames: [pl], categories: [all]}
  versions:
  - name: v1
    served: true
    storage: true
    schema: &schema
      openAPIV3Schema:
        type: object
        properties: {spec: {type: object, properties: {size: {type: integer, description: How many workers.}}}}
  - name: v2
    served: true
    schema: *schema
    subresources: {scale: {specReplicasPath: .spec.size, statusReplicasPath: .status.size}}
    additionalPrinterColumns: [{name: Size, type: integer, jsonPath: .spec.size}]
";

#[test]
fn commands_take_a_custom_kind_like_a_built_in_one() {
    let cluster = Cluster::of_server_alone();
    let file = cluster.place.file("pool.yaml", POOL);
    for (line, expected) in [
        ("apply -f FILE", "pool.example.com/a created"),
        ("apply -f FILE", "pool.example.com/a unchanged"),
        ("diff -f FILE", ""),
        (
            "scale pl/a --replicas 3 --current-replicas 2",
            "pool.example.com/a scaled",
        ),
        ("label pools --all team=x", "pool.example.com/a labeled"),
        ("wait pool/a --for jsonpath=.spec.size=3", "condition met"),
        ("get all -l team=x", "NAME SIZE pool.example.com/a 3"),
        ("get pools.v1.example.com a -o yaml", "apiVersion: example.com/v1"),
        ("describe pool a", "Kind: Pool"),
        ("explain pool.spec", "size <integer> How many workers."),
        ("delete -f FILE", "pool.example.com \"a\" deleted"),
        ("delete -f FILE --ignore-not-found", ""),
    ] {
        let answer = cluster.ok(&line.replace("FILE", &file));
        let words: Vec<&str> = answer.split_whitespace().collect();
        assert!(words.join(" ").contains(expected), "{line}: {answer}");
    }
    let object = POOL.split("---").next().expect("a document");
    cluster
        .pipe("apply -f -", object)
        .refused(&["apply its CustomResourceDefinition first"]);
}
