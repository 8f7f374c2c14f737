//! THE KIND TABLE: every kind of object, one line each. Code that treats all kinds alike is generated from it: [`crate::Kind`],
//! [`crate::Object`], the message bosun.api.v1.Object, and the modules with the rules of each kind in bosun-core.
//!
//! The generator of this crate includes this file, too. After a change, run `cargo run -p bosun-proto-generator`.

/// Calls a macro with the table, behind arguments of its own.
///
/// The columns: number; kind; the name of its field in bosun.api.v1.Object and of its module in bosun-core; API group and version of
/// its message, as in `proto/proto/k8s/io/api/`; `spec_and_status`, or `plain` for kinds without a status; and in brackets what
/// [`crate::KindInfo`] holds: group, plural, singular, short names, scope, categories, and the first format of log entries with the kind.
///
/// The one `custom` row stands for all kinds that definitions add. Their names and scope are in the objects, not in its brackets.
///
/// The numbers are in the raft log and in snapshots: never change one, and never use one again. A new kind gets the next one.
#[macro_export]
macro_rules! for_each_kind {
    ($($then:ident)::+ $(, $($arguments:tt)*)?) => {
        $($then)::+! {
            $($($arguments)*)?
            1 Namespace namespace core::v1 spec_and_status ["" "namespaces" "namespace" ["ns"] cluster [] 3];
            2 Node node core::v1 spec_and_status ["" "nodes" "node" ["no"] cluster [] 3];
            3 Pod pod core::v1 spec_and_status ["" "pods" "pod" ["po"] namespaced ["all"] 3];
            4 ReplicaSet replica_set apps::v1 spec_and_status ["apps" "replicasets" "replicaset" ["rs"] namespaced ["all"] 3];
            5 Job job batch::v1 spec_and_status ["batch" "jobs" "job" [] namespaced ["all"] 3];
            6 CronJob cron_job batch::v1 spec_and_status ["batch" "cronjobs" "cronjob" ["cj"] namespaced ["all"] 3];
            7 Event event core::v1 plain ["" "events" "event" ["ev"] namespaced [] 3];
            8 ConfigMap config_map core::v1 plain ["" "configmaps" "configmap" ["cm"] namespaced [] 3];
            9 Secret secret core::v1 plain ["" "secrets" "secret" [] namespaced [] 3];
            10 PriorityClass priority_class scheduling::v1 plain ["scheduling.k8s.io" "priorityclasses" "priorityclass" ["pc"] cluster [] 3];
            11 PodDisruptionBudget pod_disruption_budget policy::v1 spec_and_status ["policy" "poddisruptionbudgets" "poddisruptionbudget" ["pdb"] namespaced [] 3];
            12 Lease lease coordination::v1 plain ["coordination.k8s.io" "leases" "lease" [] namespaced [] 3];
            13 ServiceAccount service_account core::v1 plain ["" "serviceaccounts" "serviceaccount" ["sa"] namespaced [] 4];
            14 User user access::v1 plain ["bosun.dev" "users" "user" [] cluster [] 4];
            15 Credential credential access::v1 plain ["bosun.dev" "credentials" "credential" [] cluster [] 4];
            16 Invitation invitation access::v1 plain ["bosun.dev" "invitations" "invitation" [] cluster [] 4];
            17 Role role rbac::v1 plain ["rbac.authorization.k8s.io" "roles" "role" [] namespaced [] 4];
            18 ClusterRole cluster_role rbac::v1 plain ["rbac.authorization.k8s.io" "clusterroles" "clusterrole" [] cluster [] 4];
            19 RoleBinding role_binding rbac::v1 plain ["rbac.authorization.k8s.io" "rolebindings" "rolebinding" [] namespaced [] 4];
            20 ClusterRoleBinding cluster_role_binding rbac::v1 plain ["rbac.authorization.k8s.io" "clusterrolebindings" "clusterrolebinding" [] cluster [] 4];
            21 Notification notification notifications::v1 spec_and_status ["bosun.dev" "notifications" "notification" [] namespaced [] 5];
            22 Deployment deployment apps::v1 spec_and_status ["apps" "deployments" "deployment" ["deploy"] namespaced ["all"] 5];
            23 StatefulSet stateful_set apps::v1 spec_and_status ["apps" "statefulsets" "statefulset" ["sts"] namespaced ["all"] 5];
            24 DaemonSet daemon_set apps::v1 spec_and_status ["apps" "daemonsets" "daemonset" ["ds"] namespaced ["all"] 5];
            25 ControllerRevision controller_revision apps::v1 plain ["apps" "controllerrevisions" "controllerrevision" [] namespaced [] 5];
            26 PersistentVolumeClaim persistent_volume_claim core::v1 spec_and_status ["" "persistentvolumeclaims" "persistentvolumeclaim" ["pvc"] namespaced [] 5];
            27 PersistentVolume persistent_volume core::v1 spec_and_status ["" "persistentvolumes" "persistentvolume" ["pv"] cluster [] 5];
            28 StorageClass storage_class storage::v1 plain ["storage.k8s.io" "storageclasses" "storageclass" ["sc"] cluster [] 5];
            29 Service service core::v1 spec_and_status ["" "services" "service" ["svc"] namespaced ["all"] 6];
            30 Endpoints endpoints core::v1 plain ["" "endpoints" "endpoints" ["ep"] namespaced [] 6];
            31 EndpointSlice endpoint_slice discovery::v1 plain ["discovery.k8s.io" "endpointslices" "endpointslice" [] namespaced [] 6];
            32 Ingress ingress networking::v1 spec_and_status ["networking.k8s.io" "ingresses" "ingress" ["ing"] namespaced [] 6];
            33 IngressClass ingress_class networking::v1 plain ["networking.k8s.io" "ingressclasses" "ingressclass" [] cluster [] 6];
            34 NetworkPolicy network_policy networking::v1 plain ["networking.k8s.io" "networkpolicies" "networkpolicy" ["netpol"] namespaced [] 6];
            35 ResourceQuota resource_quota core::v1 spec_and_status ["" "resourcequotas" "resourcequota" ["quota"] namespaced [] 6];
            36 LimitRange limit_range core::v1 plain ["" "limitranges" "limitrange" ["limits"] namespaced [] 6];
            37 LoadedImage loaded_image images::v1 spec_and_status ["bosun.dev" "loadedimages" "loadedimage" [] namespaced [] 7];
            38 ImagePrefetch image_prefetch images::v1 spec_and_status ["bosun.dev" "imageprefetches" "imageprefetch" [] namespaced [] 7];
            39 CustomObject custom_object custom::v1 custom ["bosun.dev" "customobjects" "customobject" [] namespaced [] 7];
            40 CustomResourceDefinition custom_resource_definition apiextensions::v1 spec_and_status ["apiextensions.k8s.io" "customresourcedefinitions" "customresourcedefinition" ["crd" "crds"] cluster ["api-extensions"] 7];
            41 MutatingWebhookConfiguration mutating_webhook_configuration admissionregistration::v1 plain ["admissionregistration.k8s.io" "mutatingwebhookconfigurations" "mutatingwebhookconfiguration" [] cluster ["api-extensions"] 7];
            42 ValidatingWebhookConfiguration validating_webhook_configuration admissionregistration::v1 plain ["admissionregistration.k8s.io" "validatingwebhookconfigurations" "validatingwebhookconfiguration" [] cluster ["api-extensions"] 7];
            43 ValidatingAdmissionPolicy validating_admission_policy admissionregistration::v1 spec_and_status ["admissionregistration.k8s.io" "validatingadmissionpolicies" "validatingadmissionpolicy" [] cluster ["api-extensions"] 7];
            44 ValidatingAdmissionPolicyBinding validating_admission_policy_binding admissionregistration::v1 plain ["admissionregistration.k8s.io" "validatingadmissionpolicybindings" "validatingadmissionpolicybinding" [] cluster ["api-extensions"] 7];
            45 HorizontalPodAutoscaler horizontal_pod_autoscaler autoscaling::v2 spec_and_status ["autoscaling" "horizontalpodautoscalers" "horizontalpodautoscaler" ["hpa"] namespaced ["all"] 7];
            46 ReplicationController replication_controller core::v1 spec_and_status ["" "replicationcontrollers" "replicationcontroller" ["rc"] namespaced ["all"] 7];
            47 PodTemplate pod_template core::v1 plain ["" "podtemplates" "podtemplate" [] namespaced [] 7];
            48 RuntimeClass runtime_class node::v1 plain ["node.k8s.io" "runtimeclasses" "runtimeclass" [] cluster [] 7];
            49 ApiService api_service apiregistration::v1 spec_and_status ["apiregistration.k8s.io" "apiservices" "apiservice" [] cluster ["api-extensions"] 7];
            50 CsiDriver csi_driver storage::v1 plain ["storage.k8s.io" "csidrivers" "csidriver" [] cluster [] 7];
            51 CsiStorageCapacity csi_storage_capacity storage::v1 plain ["storage.k8s.io" "csistoragecapacities" "csistoragecapacity" [] namespaced [] 7];
            52 CsiNode csi_node storage::v1 spec_and_status ["storage.k8s.io" "csinodes" "csinode" [] cluster [] 8];
            53 VolumeAttachment volume_attachment storage::v1 spec_and_status ["storage.k8s.io" "volumeattachments" "volumeattachment" [] cluster [] 8];
            54 LostPod lost_pod records::v1 plain ["bosun.dev" "lostpods" "lostpod" [] namespaced [] 10];
        }
    };
}

/// The name of a kind in manifests and .proto files. It differs from that in Rust where it has an abbreviation.
macro_rules! kind_name {
    (ApiService) => {
        "APIService"
    };
    (CsiDriver) => {
        "CSIDriver"
    };
    (CsiNode) => {
        "CSINode"
    };
    (CsiStorageCapacity) => {
        "CSIStorageCapacity"
    };
    ($kind:ident) => {
        stringify!($kind)
    };
}

pub(crate) use kind_name;
