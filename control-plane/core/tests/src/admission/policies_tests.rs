//! What ValidatingAdmissionPolicies say about a request, and who may name their parameters.

use bosun_core::access::rbac::{Subject, check_grant};
use bosun_core::admission::policies::{self, Findings};
use bosun_core::admission::review::{Operation, Request};
use bosun_proto::{Key, Kind};

use crate::{Fixture, objects_from_yaml};

const OBJECTS: &str = "
{apiVersion: v1, kind: ConfigMap, metadata: {name: high, labels: {limit: a}}, data: {most: '9'}}
---
{apiVersion: v1, kind: ConfigMap, metadata: {name: low, labels: {limit: a}}, data: {most: '2'}}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata: {name: reader}
rules: [{apiGroups: [''], resources: [configmaps], resourceNames: [high, new], verbs: [get]}]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata: {name: reader}
roleRef: {kind: Role, name: reader}
subjects: [{kind: User, name: alice}]
";
const DENY: &str = "validationActions: [Deny]";
const WITH_PARAMETERS: &str = "paramKind: {apiVersion: v1, kind: ConfigMap}, \
                               validations: [{expression: 'int(object.data.size) <= int(params.data.most)'}]";

/// A cluster with a policy for ConfigMaps and its binding, whose specs have these further fields.
fn cluster(policy: &str, binding: &str) -> Fixture {
    let mut fixture = Fixture::with_node();
    fixture.apply(OBJECTS);
    let rule = "{operations: [CREATE], apiGroups: [''], apiVersions: [v1], resources: [configmaps]}";
    let start =
        "apiVersion: admissionregistration.k8s.io/v1, metadata: {name: p}, kind: ValidatingAdmissionPolicy";
    fixture.apply(&format!(
        "{{{start}, spec: {{matchConstraints: {{resourceRules: [{rule}]}}, {policy}}}}}"
    ));
    fixture.apply(&format!("{{{start}Binding, spec: {{policyName: p, {binding}}}}}"));
    fixture
}

fn alice() -> Subject {
    Subject {
        name: "alice".into(),
        groups: Vec::new(),
    }
}

fn findings(fixture: &Fixture) -> Findings {
    let manifest =
        "{apiVersion: v1, kind: ConfigMap, metadata: {name: new, namespace: default}, data: {size: '5'}}";
    let object = objects_from_yaml(manifest).unwrap().remove(0);
    let mut request = Request::new(Operation::Create, &object, alice());
    request.object = object.to_json();
    policies::evaluate(&fixture.snapshot(), &request)
}

#[track_caller]
fn check(fixture: &Fixture, expected: &str, case: &str) {
    let refusal = findings(fixture).refusal;
    let verdict = refusal.map_or("admitted".into(), |refusal| {
        format!("{refusal} ({})", refusal.code())
    });
    assert!(verdict.contains(expected), "{case}: {verdict}");
}

#[test]
fn expressions_see_the_request_and_the_roles() {
    for expression in [
        "object.data.size == '5' && oldObject == null && request.userInfo.username == 'alice'",
        "namespaceObject.metadata.name == request.namespace && !request.dryRun",
        "authorizer.requestResource.check('get').allowed()",
        "!authorizer.requestResource.check('delete').allowed()",
        "!authorizer.group('').resource('configmaps').check('get').allowed()",
        "authorizer.group('').resource('configmaps').namespace('default').name('high').check('get').allowed()",
        "!authorizer.serviceAccount('default', 'a').requestResource.check('get').allowed()",
    ] {
        let policy = format!(
            "matchConditions: [{{name: a, expression: {expression:?}}}], validations: [{{expression: 'false'}}]"
        );
        check(
            &cluster(&policy, DENY),
            "failed expression: false (422)",
            expression,
        );
    }
}

#[test]
fn an_error_counts_only_where_it_is_read_and_follows_the_failure_policy() {
    let variables = "variables: [{name: bad, expression: object.z}, {name: a, expression: '1'}, {name: b, expression: variables.a + 1}]";
    let failing = "matchConditions: [{name: a, expression: object.z == 1}]";
    let also_false =
        "matchConditions: [{name: a, expression: object.z == 1}, {name: b, expression: 'false'}]";
    for (fields, validation, expected) in [
        (variables, "variables.b == 2", "admitted"),
        (variables, "variables.bad == 2", "no such key: z"),
        (
            variables,
            "'false', messageExpression: string(variables.b), reason: Forbidden",
            "request: 2 (403)",
        ),
        (
            variables,
            "'false', messageExpression: string(variables.bad), message: plain",
            "request: plain",
        ),
        ("failurePolicy: Ignore", "object.z == 1", "admitted"),
        (
            "failurePolicy: Ignore",
            "object.z == 1}, {expression: 'false'",
            "failed expression",
        ),
        (failing, "'true'", "no such key: z"),
        (also_false, "'false'", "admitted"),
        (
            "paramKind: {apiVersion: a.b/v1, kind: Absent}",
            "'true'",
            "has no kind Absent",
        ),
    ] {
        let policy = format!("{fields}, validations: [{{expression: {validation}}}]");
        check(&cluster(&policy, DENY), expected, &policy);
    }
}

#[test]
fn each_parameter_has_to_pass_and_to_be_readable_for_the_author() {
    for (reference, action, expected, may_bind) in [
        ("name: high, namespace: default", "Deny", "admitted", true),
        ("name: high", "Deny", "admitted", false),
        (
            "name: low, namespace: default",
            "Deny",
            "failed expression",
            false,
        ),
        (
            "selector: {matchLabels: {limit: a}}",
            "Deny",
            "failed expression",
            false,
        ),
        ("name: low, namespace: other", "Allow", "admitted", false),
        ("name: absent", "Deny", "no params found", false),
    ] {
        let binding = format!("{DENY}, paramRef: {{{reference}, parameterNotFoundAction: {action}}}");
        let fixture = cluster(WITH_PARAMETERS, &binding);
        check(&fixture, expected, reference);
        let snapshot = fixture.snapshot();
        for (kind, is_allowed) in [
            (Kind::ValidatingAdmissionPolicy, false),
            (Kind::ValidatingAdmissionPolicyBinding, may_bind),
        ] {
            let object = snapshot.get(&Key::new(kind, "", "p")).unwrap();
            assert_eq!(
                check_grant(&snapshot, &alice(), None, object).is_ok(),
                is_allowed,
                "{reference}"
            );
            assert_eq!(check_grant(&snapshot, &alice(), Some(object), object), Ok(()));
        }
    }
}

#[test]
fn a_recreated_parameter_counts_at_once() {
    let binding = format!("{DENY}, paramRef: {{name: high, parameterNotFoundAction: Deny}}");
    let mut fixture = cluster(WITH_PARAMETERS, &binding);
    fixture.delete(&Key::new(Kind::ConfigMap, "default", "high"), None);
    check(&fixture, "no params found", "deleted");
    fixture.apply(OBJECTS);
    check(&fixture, "admitted", "recreated");
}

#[test]
fn a_binding_can_warn_and_audit_instead_of_denying() {
    let policy = r#"validations: [{expression: "1 ==\n2"}], auditAnnotations: [{key: size, valueExpression: string(object.data.size)}]"#;
    let found = findings(&cluster(policy, "validationActions: [Warn, Audit]"));
    assert_eq!(found.refusal, None);
    assert_eq!(
        found.warnings,
        ["Validation failed for ValidatingAdmissionPolicy 'p' with binding 'p': failed expression: 1 == 2"]
    );
    assert_eq!(found.audit_annotations["p/size"], "5");
    assert!(
        found.audit_annotations["validation.policy.admission.k8s.io/validation_failure"]
            .contains("failed expression")
    );

    let elsewhere = format!("{DENY}, matchResources: {{namespaceSelector: {{matchLabels: {{team: a}}}}}}");
    check(&cluster(policy, &elsewhere), "admitted", "another namespace");
}

#[test]
fn a_binding_narrows_its_policy_by_names_scope_and_exclusions() {
    let rule = "operations: [CREATE], apiGroups: [''], apiVersions: [v1], resources: [configmaps]";
    for (list, field, expected) in [
        ("resourceRules", "resourceNames: [new]", "denied"),
        ("resourceRules", "resourceNames: [other]", "admitted"),
        ("resourceRules", "scope: Namespaced", "denied"),
        ("resourceRules", "scope: Cluster", "admitted"),
        ("excludeResourceRules", "resourceNames: [new]", "admitted"),
        ("excludeResourceRules", "resourceNames: [other]", "denied"),
    ] {
        let binding = format!("{DENY}, matchResources: {{{list}: [{{{rule}, {field}}}]}}");
        check(
            &cluster("validations: [{expression: 'false'}]", &binding),
            expected,
            &binding,
        );
    }
}
