//! A rule in CEL. The check of a definition compiles the rule, and evaluates it for the default beside it.
#![no_main]

use bosun_core::cron::TimeZones;
use bosun_core::kinds;
use bosun_proto::Object;
use libfuzzer_sys::fuzz_target;
use serde_json::json;

fuzz_target!(|rule: &str| {
    let field = json!({"x-kubernetes-int-or-string": true, "default": "é1", "x-kubernetes-validations": [{"rule": rule}]});
    let schema = json!({"openAPIV3Schema": {"type": "object", "properties": {"a": field}}});
    let manifest = json!({
        "apiVersion": "apiextensions.k8s.io/v1",
        "kind": "CustomResourceDefinition",
        "metadata": {"name": "samples.example.com"},
        "spec": {
            "group": "example.com",
            "scope": "Cluster",
            "names": {"kind": "Sample", "plural": "samples"},
            "versions": [{"name": "v1", "served": true, "storage": true, "schema": schema}],
        },
    });
    let (mut definition, _) = Object::from_json(manifest).expect("a rule is any string");
    kinds::fill_defaults(&mut definition);
    kinds::validate(&definition, &TimeZones::default());
});
