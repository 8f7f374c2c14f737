//! Pods: what is refused, and by which path.

use crate::cron::TimeZones;
use crate::field_error::FieldErrorKind;
use crate::kinds;
use crate::kinds::fixtures::{changed, check, created, object};

const GOOD: &str = "
apiVersion: v1
kind: Pod
metadata: {name: p, namespace: default}
spec:
  restartPolicy: Never
  volumes: [{name: v}]
  initContainers:
  - {name: i, image: busybox, command: [sh]}
  containers:
  - name: a
    image: busybox
    command: [sh]
    ports: [{containerPort: 80, name: web}]
    env: [{name: A, value: b}]
    resources: {requests: {cpu: 100m}, limits: {cpu: '1', memory: 1Gi}}
    volumeMounts: [{name: v, mountPath: /v}]
  - {name: b, image: 'busybox:1', command: [sh]}
";

#[test]
fn containers() {
    check(
        GOOD,
        r#"
        spec.restartPolicy = "Always" => fine
        spec.containers = [] => spec.containers: at least one
        spec.containers[0].name = "A_1" => spec.containers[0].name: lower-case
        spec.containers[1].name = "a" => spec.containers[1].name: already
        spec.containers[1].name = "i" => spec.containers[1].name: already
        spec.initContainers[0].name = - => spec.initContainers[0].name: name the container
        spec.containers[1].image = - => fine
        spec.containers[1].image = " busybox" => spec.containers[1].image: white space
        spec.containers[1].imagePullPolicy = "Newer" => spec.containers[1].imagePullPolicy: Always
        spec.containers[1].terminationMessagePolicy = "x" => spec.containers[1].terminationMessagePolicy: File
        spec.containers[1].restartPolicy = "x" => spec.containers[1].restartPolicy: OnFailure
        spec.containers[1].restartPolicyRules[0] = {"action":"Restart","exitCodes":{"operator":"In","values":[1]}} => spec.containers[1].restartPolicy: set it
        spec.containers[1].securityContext.runAsUser = -1 => spec.containers[1].securityContext.runAsUser: from 0
        spec.containers[1].securityContext.runAsGroup = -1 => spec.containers[1].securityContext.runAsGroup: from 0
        spec.containers[1].securityContext.procMount = "All" => spec.containers[1].securityContext.procMount: Unmasked
        spec.containers[1].securityContext = {"privileged":true,"allowPrivilegeEscalation":false} => spec.containers[1].securityContext.allowPrivilegeEscalation: privileged
        spec.containers[1].securityContext = {"allowPrivilegeEscalation":false,"capabilities":{"add":["CAP_SYS_ADMIN"]}} => spec.containers[1].securityContext.allowPrivilegeEscalation: CAP_SYS_ADMIN
        spec.containers[1].securityContext.seccompProfile = {} => spec.containers[1].securityContext.seccompProfile.type: RuntimeDefault
        spec.ephemeralContainers[0].name = "e" => spec.ephemeralContainers: running pod
        "#,
    );
}

/// Programs tell a missing value from a wrong one by the cause. Source: Kubernetes' checks of pods.
#[test]
fn what_is_missing_is_required() {
    for (change, field) in [
        ("spec.containers[0].name = -", "spec.containers[0].name"),
        ("spec.volumes[1].emptyDir = {}", "spec.volumes[1].name"),
        (
            "spec.containers[0].env[0].name = -",
            "spec.containers[0].env[0].name",
        ),
    ] {
        let pod = created(changed(&object(GOOD), change));
        let wrong = kinds::validate(&pod, &TimeZones::default());
        let found: Vec<_> = wrong.iter().map(|error| (&*error.field, error.kind)).collect();
        assert_eq!(found, [(field, FieldErrorKind::Required)]);
    }
}

#[test]
fn rules_by_which_a_container_restarts() {
    let codes: Vec<String> = (1..=256).map(|code| code.to_string()).collect();
    let rule = r#"{"action":"Restart","exitCodes":{"operator":"In","values":[1]}}"#;
    check(
        GOOD,
        &r#"
        RULES = [ONE] => fine
        RULES = [MANY] => PATH: 20 at most
        RULES = [{"action":"Stop","exitCodes":{"operator":"In","values":[1]}}] => PATH[0].action: RestartAllContainers
        RULES = [{"action":"Restart"}] => PATH[0].exitCodes: which exit codes
        RULES = [{"action":"Restart","exitCodes":{"operator":"Is","values":[1]}}] => PATH[0].exitCodes.operator: In, NotIn
        RULES = [{"action":"Restart","exitCodes":{"operator":"NotIn"}}] => fine
        RULES = [{"action":"Restart","exitCodes":{"operator":"In","values":[CODES]}}] => PATH[0].exitCodes.values: 255 at most
        spec.initContainers[0].restartPolicy = "Always"; spec.initContainers[0].restartPolicyRules = [ONE] => spec.initContainers[0].restartPolicyRules: always restarted
        "#
        .replace("RULES", "spec.containers[1].restartPolicy = \"Never\"; PATH")
        .replace("PATH", "spec.containers[1].restartPolicyRules")
        .replace("MANY", &vec![rule; 21].join(","))
        .replace("ONE", rule)
        .replace("CODES", &codes.join(",")),
    );
}

#[test]
fn stop_signals() {
    check(
        GOOD,
        &r#"
        spec.os.name = "linux"; PATH = "SIGRTMIN+3" => fine
        spec.os.name = "linux"; PATH = "NOSUCH" => PATH: SIGUSR1
        spec.os.name = "linux"; PATH = "10" => PATH: SIGUSR1
        spec.os.name = "linux"; PATH = "sigusr1" => PATH: SIGUSR1
        spec.os.name = "windows"; PATH = "SIGUSR1" => PATH: SIGKILL, SIGTERM
        PATH = "SIGUSR1" => PATH: spec.os.name
        "#
        .replace("PATH", "spec.containers[1].lifecycle.stopSignal"),
    );
}

#[test]
fn ports_and_environment() {
    check(
        GOOD,
        r#"
        spec.containers[0].ports[0].containerPort = 0 => spec.containers[0].ports[0].containerPort: from 1 to 65535
        spec.containers[0].ports[0].hostPort = 70000 => spec.containers[0].ports[0].hostPort: 65535
        spec.containers[0].ports[0].name = "8080" => spec.containers[0].ports[0].name: at least one letter
        spec.containers[0].ports[1] = {"containerPort":81,"name":"web"} => spec.containers[0].ports[1].name: already
        spec.containers[0].ports[0].protocol = "ICMP" => spec.containers[0].ports[0].protocol: SCTP
        spec.containers[0].ports[0].hostIP = "here" => spec.containers[0].ports[0].hostIP: IP address
        spec.containers[0].ports[0].hostPort = 80; spec.containers[1].ports[0] = {"containerPort":1,"hostPort":80} => spec.containers[1].ports[0].hostPort: twice
        spec.hostNetwork = true => fine
        spec.hostNetwork = true; spec.containers[0].ports[0].hostPort = 81 => spec.containers[0].ports[0].hostPort: same as containerPort
        spec.containers[0].env[0].name = "A=B" => spec.containers[0].env[0].name: '='
        spec.containers[0].env[0].name = - => spec.containers[0].env[0].name: name the variable
        spec.containers[0].env[0].valueFrom.fieldRef.fieldPath = "metadata.name" => spec.containers[0].env[0].valueFrom: choose one
        spec.containers[0].env[1] = {"name":"B","valueFrom":{}} => spec.containers[0].env[1].valueFrom: exactly one
        spec.containers[0].env[1] = {"name":"B","valueFrom":{"fieldRef":{"fieldPath":"metadata.labels['a.b/c']"}}} => fine
        spec.containers[0].env[1] = {"name":"B","valueFrom":{"fieldRef":{"fieldPath":"status.phase"}}} => spec.containers[0].env[1].valueFrom.fieldRef.fieldPath: status.podIP
        spec.containers[0].env[1] = {"name":"B","valueFrom":{"resourceFieldRef":{"resource":"limits.disk"}}} => spec.containers[0].env[1].valueFrom.resourceFieldRef.resource: limits.memory
        spec.containers[0].env[1] = {"name":"B","valueFrom":{"secretKeyRef":{"name":"s"}}} => spec.containers[0].env[1].valueFrom.secretKeyRef.key: which of its entries
        spec.containers[0].envFrom[0] = {"prefix":"A"} => spec.containers[0].envFrom[0]: exactly one
        "#,
    );
}

#[test]
fn where_the_values_of_variables_come_from() {
    check(
        GOOD,
        &r#"
        FROM {"fieldRef":{"apiVersion":"v2","fieldPath":"metadata.name"}} => PATH.fieldRef.apiVersion: v1
        FROM {"fieldRef":{"fieldPath":"metadata.labels['a b']"}} => PATH.fieldRef.fieldPath: is not a key
        FROM {"resourceFieldRef":{"resource":"limits.cpu","divisor":"-1"}} => PATH.resourceFieldRef.divisor: negative
        FROM {"configMapKeyRef":{"key":"k"}} => PATH.configMapKeyRef.name: which object
        FROM {"configMapKeyRef":{"name":"c"}} => PATH.configMapKeyRef.key: which of its entries
        FROM {"secretKeyRef":{"key":"k"}} => PATH.secretKeyRef.name: which object
        FROM {"fileKeyRef":{"path":"p","key":"k"}} => PATH.fileKeyRef.volumeName: needs
        FROM {"fileKeyRef":{"volumeName":"v","key":"k"}} => PATH.fileKeyRef.path: needs
        FROM {"fileKeyRef":{"volumeName":"v","path":"p"}} => PATH.fileKeyRef.key: needs
        ALL {"prefix":"=","secretRef":{"name":"s"}} => spec.containers[0].envFrom[0].prefix: '='
        ALL {"configMapRef":{}} => spec.containers[0].envFrom[0].configMapRef.name: which object
        ALL {"secretRef":{}} => spec.containers[0].envFrom[0].secretRef.name: which object
        ALL {"configMapRef":{"name":"c"},"secretRef":{"name":"s"}} => spec.containers[0].envFrom[0]: exactly one
        "#
        .replace("ALL", "spec.containers[0].envFrom[0] =")
        .replace("FROM", "spec.containers[0].env[1].name = \"B\"; PATH =")
        .replace("PATH", "spec.containers[0].env[1].valueFrom"),
    );
}

#[test]
fn resources() {
    check(
        GOOD,
        r#"
        spec.containers[0].resources.requests = {"cpu":"2"} => spec.containers[0].resources.requests[cpu]: more than the limit 1
        spec.containers[0].resources.requests = {"cpu":"-1"} => spec.containers[0].resources.requests[cpu]: negative
        spec.containers[0].resources.requests = {"disk":"1"} => spec.containers[0].resources.requests[disk]: is not a resource
        spec.containers[0].resources.limits = {"example.com/gpu":"1"} => fine
        spec.containers[0].resources.requests = {"example.com/gpu":"1"} => spec.containers[0].resources.requests[example.com/gpu]: same amount
        spec.containers[0].resources = {"limits":{"example.com/gpu":"2"},"requests":{"example.com/gpu":"1"}} => spec.containers[0].resources.requests[example.com/gpu]: the same as the limit
        spec.resources.requests = {"cpu":"100m","memory":"1Gi"} => fine
        spec.resources.requests = {"cpu":"99m"} => spec.resources.requests[cpu]: the containers ask for
        spec.resources.limits = {"cpu":"99m"} => spec.resources.limits[cpu]: the containers ask for
        spec.resources = {"requests":{"cpu":"2"},"limits":{"cpu":"1"}} => spec.resources.requests[cpu]: more than the limit 1
        spec.resources.requests = {"ephemeral-storage":"1Gi"} => spec.resources.requests[ephemeral-storage]: only its containers
        "#,
    );
}

#[test]
fn probes_and_lifecycle() {
    check(
        GOOD,
        r#"
        spec.containers[0].livenessProbe.exec.command = ["true"] => fine
        spec.containers[0].livenessProbe = {} => spec.containers[0].livenessProbe: exactly one
        spec.containers[0].livenessProbe = {"exec":{"command":["x"]},"tcpSocket":{"port":1}} => spec.containers[0].livenessProbe: exactly one
        spec.containers[0].livenessProbe.exec = {} => spec.containers[0].livenessProbe.exec.command: command to run
        spec.containers[0].livenessProbe.httpGet.port = 0 => spec.containers[0].livenessProbe.httpGet.port: from 1
        spec.containers[0].livenessProbe.httpGet.port = "web" => fine
        spec.containers[0].livenessProbe.httpGet.port = "WEB" => spec.containers[0].livenessProbe.httpGet.port: lower-case
        spec.containers[0].livenessProbe = {"grpc":{"port":1},"periodSeconds":-1} => spec.containers[0].livenessProbe.periodSeconds: 0 or more
        spec.containers[0].livenessProbe = {"grpc":{"port":1},"successThreshold":2} => spec.containers[0].livenessProbe.successThreshold: must be 1
        spec.containers[0].readinessProbe = {"grpc":{"port":1},"terminationGracePeriodSeconds":2} => spec.containers[0].readinessProbe.terminationGracePeriodSeconds: ends no container
        spec.initContainers[0].startupProbe.tcpSocket.port = 1 => spec.initContainers[0].startupProbe: unless
        spec.initContainers[0].startupProbe.tcpSocket.port = 1; spec.initContainers[0].restartPolicy = "Always" => fine
        spec.containers[0].lifecycle.preStop = {} => spec.containers[0].lifecycle.preStop: exactly one
        spec.containers[0].lifecycle.preStop.sleep.seconds = -1 => spec.containers[0].lifecycle.preStop.sleep.seconds: 0 or more
        spec.containers[0].lifecycle.postStart = {} => spec.containers[0].lifecycle.postStart: exactly one
        spec.containers[0].lifecycle.postStart.exec = {} => spec.containers[0].lifecycle.postStart.exec.command: command to run
        spec.initContainers[0].lifecycle.preStop.sleep.seconds = 1 => spec.initContainers[0].lifecycle: unless
        "#,
    );
}

#[test]
fn numbers_and_actions_of_probes() {
    check(
        GOOD,
        &r#"
        LIVE {"grpc":{"port":0}} => PATH.grpc.port: from 1 to 65535
        LIVE {"tcpSocket":{}} => PATH.tcpSocket.port: name of a port
        LIVE {"tcpSocket":{"port":65536}} => PATH.tcpSocket.port: from 1 to 65535
        LIVE {"httpGet":{}} => PATH.httpGet.port: name of a port
        LIVE {"httpGet":{"port":1,"scheme":"FTP"}} => PATH.httpGet.scheme: HTTPS
        LIVE {"httpGet":{"port":1,"httpHeaders":[{"name":"a b","value":"c"}]}} => PATH.httpGet.httpHeaders[0].name: X-Custom
        LIVE {"grpc":{"port":1},"initialDelaySeconds":-1} => PATH.initialDelaySeconds: 0 or more
        LIVE {"grpc":{"port":1},"timeoutSeconds":-1} => PATH.timeoutSeconds: 0 or more
        LIVE {"grpc":{"port":1},"successThreshold":-1} => PATH.successThreshold: 0 or more
        LIVE {"grpc":{"port":1},"failureThreshold":-1} => PATH.failureThreshold: 0 or more
        LIVE {"grpc":{"port":1},"terminationGracePeriodSeconds":0} => PATH.terminationGracePeriodSeconds: 1 or more
        spec.containers[0].startupProbe = {"grpc":{"port":1},"successThreshold":2} => spec.containers[0].startupProbe.successThreshold: must be 1
        spec.containers[0].readinessProbe = {"grpc":{"port":1},"successThreshold":2} => fine
        "#
        .replace("LIVE", "PATH =")
        .replace("PATH", "spec.containers[0].livenessProbe"),
    );
}

#[test]
fn volumes() {
    check(
        GOOD,
        &r#"
        spec.volumes[0].name = "w" => spec.containers[0].volumeMounts[0].name: no volume "v"
        spec.volumes[1] = {"name":"v"} => spec.volumes[1].name: already
        spec.volumes[1] = {"name":"x","emptyDir":{},"hostPath":{"path":"/"}} => spec.volumes[1]: hostPath and emptyDir
        spec.volumes[1] = {"name":"x","hostPath":{}} => spec.volumes[1].hostPath.path: which path
        spec.volumes[1] = {"name":"x","hostPath":{"path":"/a/../b"}} => spec.volumes[1].hostPath.path: '..'
        spec.volumes[1] = {"name":"x","hostPath":{"path":"/a","type":"Dir"}} => spec.volumes[1].hostPath.type: Directory
        spec.volumes[1] = {"name":"x","nfs":{"server":"-o","path":"/"}} => spec.volumes[1].nfs.server: which server
        spec.volumes[1] = {"name":"x","nfs":{"server":"s","path":"a"}} => spec.volumes[1].nfs.path: which path
        spec.volumes[1] = {"name":"x","emptyDir":{"sizeLimit":"-1"}} => spec.volumes[1].emptyDir.sizeLimit: negative
        spec.volumes[1] = {"name":"x","emptyDir":{"medium":"Disk"}} => spec.volumes[1].emptyDir.medium: Memory
        spec.volumes[1] = {"name":"x","configMap":{}} => spec.volumes[1].configMap.name: which object
        spec.volumes[1] = {"name":"x","secret":{"secretName":"s","defaultMode":512}} => spec.volumes[1].secret.defaultMode: 0777
        spec.volumes[1] = {"name":"x","secret":{"secretName":"s","items":[{"key":"k","path":"../x"}]}} => spec.volumes[1].secret.items[0].path: relative
        spec.volumes[1] = {"name":"x","downwardAPI":{"items":[{"path":"p"}]}} => spec.volumes[1].downwardAPI.items[0]: exactly one
        spec.containers[0].volumeMounts[0].mountPath = - => spec.containers[0].volumeMounts[0].mountPath: where
        spec.containers[0].volumeMounts[0].mountPath = "/a:b" => fine
        spec.containers[0].volumeMounts[1] = {"name":"v","mountPath":"/v"} => spec.containers[0].volumeMounts[1].mountPath: already
        spec.containers[0].volumeMounts[0].subPath = "/x" => spec.containers[0].volumeMounts[0].subPath: relative
        spec.containers[0].volumeDevices[0] = {"name":"v","devicePath":"/d"} => spec.containers[0].volumeDevices[0].name: persistentVolumeClaim
        spec.volumes[1] = CLAIM; spec.containers[0].volumeDevices[0] = {"name":"x","devicePath":"/d"} => fine
        spec.volumes[1] = CLAIM; spec.containers[0].volumeDevices[0] = {"name":"x"} => spec.containers[0].volumeDevices[0].devicePath: where
        spec.containers[0].volumeMounts[1] = {"mountPath":"/x"} => spec.containers[0].volumeMounts[1].name: which of spec.volumes
        spec.containers[0].volumeMounts[0].subPathExpr = "../x" => spec.containers[0].volumeMounts[0].subPathExpr: relative
        spec.containers[0].volumeMounts[0].subPath = "a"; spec.containers[0].volumeMounts[0].subPathExpr = "b" => spec.containers[0].volumeMounts[0].subPathExpr: choose one
        spec.containers[0].volumeMounts[0].mountPropagation = "x" => spec.containers[0].volumeMounts[0].mountPropagation: HostToContainer
        "#
        .replace("CLAIM", r#"{"name":"x","persistentVolumeClaim":{"claimName":"c"}}"#),
    );
}

#[test]
fn files_in_volumes() {
    check(
        GOOD,
        &r#"
        HOLDS {"persistentVolumeClaim":{}} => PATH.persistentVolumeClaim.claimName: which claim
        HOLDS {"secret":{}} => PATH.secret.secretName: which object
        HOLDS {"configMap":{"name":"c","defaultMode":-1}} => PATH.configMap.defaultMode: 0777
        HOLDS {"configMap":{"name":"c","items":[{"path":"p"}]}} => PATH.configMap.items[0].key: which entry
        HOLDS {"configMap":{"name":"c","items":[{"key":"k"}]}} => PATH.configMap.items[0].path: which name
        HOLDS {"configMap":{"name":"c","items":[{"key":"k","path":"p","mode":512}]}} => PATH.configMap.items[0].mode: 0777
        HOLDS {"downwardAPI":{"defaultMode":512}} => PATH.downwardAPI.defaultMode: 0777
        FILE {"fieldRef":{"fieldPath":"metadata.name"}} => PATH.downwardAPI.items[0].path: which name
        FILE {"path":"/p","fieldRef":{"fieldPath":"metadata.name"}} => PATH.downwardAPI.items[0].path: relative
        FILE {"path":"p","mode":512,"fieldRef":{"fieldPath":"metadata.name"}} => PATH.downwardAPI.items[0].mode: 0777
        FILE {"path":"p","fieldRef":{"fieldPath":"metadata.labels"}} => fine
        FILE {"path":"p","fieldRef":{"fieldPath":"spec.nodeName"}} => PATH.downwardAPI.items[0].fieldRef.fieldPath: metadata.annotations
        FILE {"path":"p","resourceFieldRef":{"resource":"limits.cpu"}} => PATH.downwardAPI.items[0].resourceFieldRef.containerName: which container
        HOLDS {"projected":{"defaultMode":512}} => PATH.projected.defaultMode: 0777
        PART {"secret":{"items":[]}} => PATH.projected.sources[0].secret.name: which object
        PART {"secret":{"name":"s","items":[{"path":"p"}]}} => PATH.projected.sources[0].secret.items[0].key: which entry
        PART {"configMap":{}} => PATH.projected.sources[0].configMap.name: which object
        PART {"configMap":{"name":"c","items":[{"key":"k"}]}} => PATH.projected.sources[0].configMap.items[0].path: which name
        PART {"downwardAPI":{"items":[{"path":"p"}]}} => PATH.projected.sources[0].downwardAPI.items[0]: exactly one
        PART {"configMap":{"name":"c"},"secret":{"name":"s"}} => PATH.projected.sources[0]: an element of its own
        PART {"serviceAccountToken":{}} => PATH.projected.sources[0].serviceAccountToken.path: which name
        PART {"serviceAccountToken":{"path":"p","expirationSeconds":599}} => PATH.projected.sources[0].serviceAccountToken.expirationSeconds: from 600
        "#
        .lines()
        .map(in_a_volume)
        .collect::<String>(),
    );
}

/// `HOLDS source`, `FILE file of the downward API` and `PART source of a projected volume`, written out; `PATH` is the volume.
fn in_a_volume(line: &str) -> String {
    let line = line.trim();
    let Some((word, rest)) = line.split_once(' ') else {
        return String::new();
    };
    let (source, outcome) = rest.split_once(" => ").unwrap_or((rest, ""));
    let source = match word {
        "FILE" => format!(r#"{{"downwardAPI":{{"items":[{source}]}}}}"#),
        "PART" => format!(r#"{{"projected":{{"sources":[{source}]}}}}"#),
        _ => source.to_owned(),
    };
    let line = format!(
        "spec.volumes[1] = {{\"name\":\"x\",{} => {outcome}\n",
        &source[1..]
    );
    line.replace("PATH", "spec.volumes[1]")
}

#[test]
fn policies_and_times() {
    check(
        GOOD,
        r#"
        spec.restartPolicy = "Sometimes" => spec.restartPolicy: OnFailure
        spec.dnsPolicy = "None" => spec.dnsConfig.nameservers: at least one
        spec.activeDeadlineSeconds = 0 => spec.activeDeadlineSeconds: from 1
        spec.activeDeadlineSeconds = 9000000000000000000 => spec.activeDeadlineSeconds: 2147483647
        spec.terminationGracePeriodSeconds = -1 => fine
        spec.terminationGracePeriodSeconds = 2147483648 => fine
        spec.hostname = "a.b" => spec.hostname: DNS label
        spec.hostAliases[0].ip = "x" => spec.hostAliases[0].ip: IP address
        spec.priority = 1000000001 => spec.priority: 1000000000
        spec.preemptionPolicy = "x" => spec.preemptionPolicy: Never
        spec.nodeName = "N" => spec.nodeName: DNS name
        spec.overhead = {"cpu":"-1"} => spec.overhead[cpu]: negative
        spec.securityContext.fsGroup = -1 => spec.securityContext.fsGroup: from 0
        spec.securityContext.runAsUser = -1 => spec.securityContext.runAsUser: from 0
        spec.securityContext.runAsGroup = 2147483648 => spec.securityContext.runAsGroup: to 2147483647
        spec.securityContext.supplementalGroups = [1,-1] => spec.securityContext.supplementalGroups[1]: from 0
        spec.securityContext.fsGroupChangePolicy = "x" => spec.securityContext.fsGroupChangePolicy: OnRootMismatch
        spec.securityContext.supplementalGroupsPolicy = "x" => spec.securityContext.supplementalGroupsPolicy: Merge
        spec.securityContext.seccompProfile = {"type":"x"} => spec.securityContext.seccompProfile.type: RuntimeDefault
        spec.securityContext.seccompProfile = {"type":"Localhost"} => spec.securityContext.seccompProfile.localhostProfile: name the file
        spec.securityContext.seccompProfile = {"type":"Localhost","localhostProfile":"../a"} => spec.securityContext.seccompProfile.localhostProfile: relative path
        spec.securityContext.seccompProfile = {"type":"Unconfined","localhostProfile":"a"} => spec.securityContext.seccompProfile.localhostProfile: only for
        spec.hostPID = true; spec.shareProcessNamespace = true => spec.shareProcessNamespace: choose one
        spec.dnsPolicy = "Cluster" => spec.dnsPolicy: ClusterFirst
        spec.dnsPolicy = "None"; spec.dnsConfig.nameservers = ["x"] => spec.dnsConfig.nameservers[0]: IP address
        spec.os.name = "plan9" => spec.os.name: linux
        spec.readinessGates[0].conditionType = "a b" => spec.readinessGates[0].conditionType: is not a key
        spec.subdomain = "a.b" => spec.subdomain: DNS label
        spec.hostAliases[0] = {"ip":"::1","hostnames":["a","B"]} => spec.hostAliases[0].hostnames[1]: DNS name
        spec.serviceAccountName = "A" => spec.serviceAccountName: DNS name
        spec.schedulerName = "A" => fine
        spec.priorityClassName = "A" => spec.priorityClassName: DNS name
        spec.runtimeClassName = "A" => spec.runtimeClassName: DNS name
        spec.nodeName = "n"; spec.schedulingGates[0].name = "g" => spec.nodeName: when they are gone
        "#,
    );
}

#[test]
fn placement() {
    check(
        GOOD,
        &r#"
        spec.nodeSelector = {"a":"-"} => spec.nodeSelector[a]: label value
        spec.nodeSelector = {"a b":"c"} => spec.nodeSelector: is not a key
        spec.tolerations[0] = {"operator":"Exists"} => fine
        spec.tolerations[0] = {"value":"x"} => spec.tolerations[0].operator: must be Exists
        spec.tolerations[0] = {"key":"a","operator":"Exists","value":"x"} => spec.tolerations[0].value: no value
        spec.tolerations[0] = {"key":"a","operator":"Gt"} => spec.tolerations[0].operator: Equal
        spec.tolerations[0] = {"key":"a","effect":"NoRun"} => spec.tolerations[0].effect: NoExecute
        spec.tolerations[0] = {"key":"a","tolerationSeconds":3} => spec.tolerations[0].effect: NoExecute
        NODES.nodeSelectorTerms[0].matchExpressions[0] = {"key":"a","operator":"In","values":["b"]} => fine
        NODES.nodeSelectorTerms[0].matchExpressions[0] = {"key":"a","operator":"In","values":[]} => NODES.nodeSelectorTerms[0].matchExpressions[0].values: at least one
        NODES.nodeSelectorTerms[0].matchExpressions[0] = {"key":"a","operator":"Exists","values":["b"]} => NODES.nodeSelectorTerms[0].matchExpressions[0].values: no values
        NODES.nodeSelectorTerms[0].matchExpressions[0] = {"key":"a","operator":"Gt","values":["b"]} => NODES.nodeSelectorTerms[0].matchExpressions[0].values: whole number
        NODES.nodeSelectorTerms[0].matchExpressions[0] = {"key":"a","operator":"Like","values":["b"]} => NODES.nodeSelectorTerms[0].matchExpressions[0].operator: DoesNotExist
        NODES = {} => NODES.nodeSelectorTerms: at least one term
        spec.affinity.podAntiAffinity.requiredDuringSchedulingIgnoredDuringExecution[0].labelSelector.matchLabels = {"a":"b"} => spec.affinity.podAntiAffinity.requiredDuringSchedulingIgnoredDuringExecution[0].topologyKey: node label
        spec.affinity.podAffinity.preferredDuringSchedulingIgnoredDuringExecution[0] = {"weight":101,"podAffinityTerm":{"topologyKey":"k"}} => spec.affinity.podAffinity.preferredDuringSchedulingIgnoredDuringExecution[0].weight: from 1 to 100
        spec.topologySpreadConstraints[0] = {"maxSkew":0,"topologyKey":"k","whenUnsatisfiable":"DoNotSchedule"} => spec.topologySpreadConstraints[0].maxSkew: 1 or more
        spec.topologySpreadConstraints[0] = {"maxSkew":1,"topologyKey":"k"} => spec.topologySpreadConstraints[0].whenUnsatisfiable: ScheduleAnyway
        spec.schedulingGates = [{"name":"a"},{"name":"a"}] => spec.schedulingGates[1].name: already
        spec.schedulingGates = [{"name":"a b"}] => spec.schedulingGates[0].name: is not a key
        spec.tolerations[0] = {"key":"a b"} => spec.tolerations[0].key: is not a key
        spec.tolerations[0] = {"key":"a","value":"-"} => spec.tolerations[0].value: label value
        NODES.nodeSelectorTerms[0].matchExpressions[0] = {"key":"a b","operator":"Exists"} => NODES.nodeSelectorTerms[0].matchExpressions[0].key: is not a key
        NODES.nodeSelectorTerms[0].matchExpressions[0] = {"key":"a","operator":"In","values":["-"]} => NODES.nodeSelectorTerms[0].matchExpressions[0].values[0]: label value
        NODES.nodeSelectorTerms[0].matchFields[0] = {"key":"metadata.name","operator":"In","values":["n"]} => fine
        NODES.nodeSelectorTerms[0].matchFields[0] = {"key":"spec.x","operator":"In","values":["n"]} => NODES.nodeSelectorTerms[0].matchFields[0].key: metadata.name
        NODES.nodeSelectorTerms[0].matchFields[0] = {"key":"metadata.name","operator":"Gt","values":["n"]} => NODES.nodeSelectorTerms[0].matchFields[0].operator: In, NotIn
        NODES.nodeSelectorTerms[0].matchFields[0] = {"key":"metadata.name","operator":"In","values":["n","m"]} => NODES.nodeSelectorTerms[0].matchFields[0].values: exactly one
        PREFERRED[0] = {"weight":0,"preference":{}} => PREFERRED[0].weight: from 1 to 100
        PREFERRED[0] = {"weight":1,"preference":{"matchExpressions":[{"key":"a","operator":"Like"}]}} => PREFERRED[0].preference.matchExpressions[0].operator: DoesNotExist
        "#
        .replace("NODES", "spec.affinity.nodeAffinity.requiredDuringSchedulingIgnoredDuringExecution")
        .replace("PREFERRED", "spec.affinity.nodeAffinity.preferredDuringSchedulingIgnoredDuringExecution"),
    );
}

#[test]
fn terms_about_other_pods() {
    check(
        GOOD,
        &r#"
        NEAR = {"topologyKey":"k","labelSelector":{},"matchLabelKeys":["a"],"mismatchLabelKeys":["b"]} => fine
        NEAR = {"topologyKey":"a b"} => NEAR.topologyKey: is not a key
        NEAR = {"topologyKey":"k","namespaces":["a.b"]} => NEAR.namespaces[0]: DNS label
        NEAR = {"topologyKey":"k","namespaceSelector":{"matchLabels":{"a":"-"}}} => NEAR.namespaceSelector.matchLabels[a]: label value
        NEAR = {"topologyKey":"k","labelSelector":{"matchExpressions":[{"key":"a b","operator":"Exists"}]}} => NEAR.labelSelector.matchExpressions[0].key: is not a key
        NEAR = {"topologyKey":"k","matchLabelKeys":["a"]} => NEAR.matchLabelKeys: labelSelector
        NEAR = {"topologyKey":"k","mismatchLabelKeys":["a"]} => NEAR.mismatchLabelKeys: labelSelector
        NEAR = {"topologyKey":"k","labelSelector":{},"matchLabelKeys":["a b"]} => NEAR.matchLabelKeys[0]: is not a key
        NEAR = {"topologyKey":"k","labelSelector":{"matchLabels":{"a":""}},"matchLabelKeys":["a"]} => NEAR.matchLabelKeys[0]: in labelSelector
        NEAR = {"topologyKey":"k","labelSelector":{},"matchLabelKeys":["a"],"mismatchLabelKeys":["a"]} => NEAR.mismatchLabelKeys[0]: among matchLabelKeys
        WISH = {"weight":1} => WISH.podAffinityTerm: which pods
        WISH = {"weight":1,"podAffinityTerm":{}} => WISH.podAffinityTerm.topologyKey: node label
        SPREAD = {"topologyKey":"k","maxSkew":1,WHEN"DoNotSchedule","minDomains":2,"labelSelector":{},"matchLabelKeys":["a"]} => fine
        SPREAD = {"maxSkew":1,WHEN"DoNotSchedule"} => SPREAD.topologyKey: node label
        SPREAD = {"topologyKey":"a b","maxSkew":1,WHEN"DoNotSchedule"} => SPREAD.topologyKey: is not a key
        SPREAD = {"topologyKey":"k","maxSkew":1,WHEN"DoNotSchedule","minDomains":0} => SPREAD.minDomains: 1 or more
        SPREAD = {"topologyKey":"k","maxSkew":1,WHEN"ScheduleAnyway","minDomains":1} => SPREAD.minDomains: DoNotSchedule
        SPREAD = {"topologyKey":"k","maxSkew":1,WHEN"DoNotSchedule","nodeAffinityPolicy":"x"} => SPREAD.nodeAffinityPolicy: Honor
        SPREAD = {"topologyKey":"k","maxSkew":1,WHEN"DoNotSchedule","nodeTaintsPolicy":"x"} => SPREAD.nodeTaintsPolicy: Honor
        SPREAD = {"topologyKey":"k","maxSkew":1,WHEN"DoNotSchedule","labelSelector":{"matchLabels":{"a b":""}}} => SPREAD.labelSelector.matchLabels: is not a key
        SPREAD = {"topologyKey":"k","maxSkew":1,WHEN"DoNotSchedule","matchLabelKeys":["a"]} => SPREAD.matchLabelKeys: labelSelector
        SPREAD = TWICE; spec.topologySpreadConstraints[1] = TWICE => spec.topologySpreadConstraints[1].topologyKey: the same
        "#
        .replace("TWICE", r#"{"topologyKey":"k","maxSkew":1,WHEN"ScheduleAnyway"}"#)
        .replace("NEAR", "spec.affinity.podAffinity.requiredDuringSchedulingIgnoredDuringExecution[0]")
        .replace("WISH", "spec.affinity.podAntiAffinity.preferredDuringSchedulingIgnoredDuringExecution[0]")
        .replace("SPREAD", "spec.topologySpreadConstraints[0]")
        .replace("WHEN", "\"whenUnsatisfiable\":"),
    );
}

#[test]
fn a_thousand_wrong_containers_give_a_bounded_answer() {
    let containers = vec!["{}"; 1_000].join(",");
    let pod = crate::kinds::fixtures::object(GOOD);
    let pod = crate::kinds::fixtures::changed(&pod, &format!("spec.containers = [{containers}]"));
    let errors = crate::kinds::fixtures::errors(&crate::kinds::fixtures::created(pod));
    assert_eq!(errors.len(), 50);
}
