//! What a path names, and the right that a request for it needs. The right is decided before anything else happens.

use bosun_core::access::rbac::{AccessRequest, AccessTarget};
use bosun_core::cron;
use bosun_core::refusal::Refusal;
use http::Method;

use super::absent_kinds::AbsentKindPath;
use super::access_reviews::ReviewPath;
use super::custom_resources::CustomPath;
use super::job_records::JobRecordsPath;
use super::metrics::MetricsPath;
use super::node_proxy::NodeProxyPath;
use super::page::PagePath;
use super::prometheus;
use super::proxy::ProxyPath;
use super::query::Query;
use super::reports::ReportPath;
use super::resource_path::{ResourcePath, Subresource};

/// What a path names.
pub(super) enum Route<'a> {
    /// No objects: health, version, discovery and schema, or nothing at all.
    Description,
    /// What monitoring programs ask for.
    Prometheus,
    /// What the web page needs besides its files and objects.
    Page(PagePath),
    /// A question about rights.
    Review(ReviewPath<'a>),
    /// A kind without objects.
    Absent(AbsentKindPath),
    /// The resource usage of nodes or pods.
    Metrics(MetricsPath<'a>),
    /// Jobs that have ended.
    JobRecords(JobRecordsPath<'a>),
    /// The scheduler's queue, what is wrong, or the facts of claims.
    Report(ReportPath<'a>),
    /// Custom objects, if a definition serves the path.
    Custom(CustomPath<'a>),
    /// A program in a pod.
    Proxy(ProxyPath),
    /// The metrics of a node.
    NodeProxy(NodeProxyPath<'a>),
    /// Stored objects.
    Objects(ResourcePath),
}

impl<'a> Route<'a> {
    /// Parses a path without a slash at its end.
    pub(super) fn parse(path: &'a str) -> Self {
        if let Some(wanted) = PagePath::parse(path) {
            return Self::Page(wanted);
        }
        if let Some(review) = ReviewPath::parse(path) {
            return Self::Review(review);
        }
        if let Some(absent) = AbsentKindPath::parse(path) {
            return Self::Absent(absent);
        }
        if let Some(metrics) = MetricsPath::parse(path) {
            return Self::Metrics(metrics);
        }
        if let Some(records) = JobRecordsPath::parse(path) {
            return Self::JobRecords(records);
        }
        if let Some(report) = ReportPath::parse(path) {
            return Self::Report(report);
        }
        if let Some(custom) = CustomPath::parse(path) {
            return Self::Custom(custom);
        }
        if let Some(proxy) = ProxyPath::parse(path) {
            return Self::Proxy(proxy);
        }
        if let Some(proxy) = NodeProxyPath::parse(path) {
            return Self::NodeProxy(proxy);
        }
        if path == prometheus::PATH {
            return Self::Prometheus;
        }
        ResourcePath::parse(path).map_or(Self::Description, Self::Objects)
    }

    /// A request as roles know it. `selected` is the name of the only object that its field selector selects, or empty. Source of
    /// the verbs: Kubernetes.
    pub(super) fn access<'r>(
        &'r self,
        path: &'r str,
        (method, query): (&Method, &Query),
        selected: &'r str,
    ) -> AccessRequest<'r> {
        let mut target = match self {
            Self::Description | Self::Page(_) | Self::Prometheus => AccessTarget::Path(path),
            Self::Review(review) => review.target(),
            Self::Absent(absent) => absent.target(),
            Self::Metrics(metrics) => metrics.target(),
            Self::JobRecords(records) => records.target(),
            Self::Proxy(proxy) => proxy.target(),
            Self::NodeProxy(proxy) => proxy.target(),
            Self::Report(report) => return report.access(),
            Self::Custom(custom) => custom.target(),
            Self::Objects(resource) => resource.target(),
        };
        let verb = match &mut target {
            // The answer is 404, by which programs find out what is served. Discovery tells the same.
            AccessTarget::Path(_) if path.starts_with("/apis/") && path.matches('/').count() > 3 => "get",
            AccessTarget::Path(_) => verb_for_path(method),
            AccessTarget::Object(_) if self.opens_stream() => "create",
            AccessTarget::Object(_) if matches!(self, Self::Proxy(_)) && *method == Method::HEAD => "get",
            AccessTarget::Object(object) => {
                let watches = query.flag("watch") && object.subresource.is_empty();
                let verb = verb_for_objects(method, object.name.is_empty(), watches);
                if object.name.is_empty() && matches!(verb, "list" | "watch") {
                    object.name = selected;
                }
                verb
            }
        };
        AccessRequest { verb, target }
    }

    /// Refuses a `timeout` that is no duration. Like Kubernetes, this spares requests that may last.
    pub(super) fn check_timeout(&self, query: &Query) -> Result<(), Refusal> {
        let timeout = query.text("timeout").trim_start_matches('-');
        let may_last = matches!(self, Self::Proxy(_))
            || self.opens_stream()
            || query.flag("watch")
            || query.flag("follow");
        if timeout.is_empty() || may_last {
            return Ok(());
        }
        cron::duration(timeout).map(drop).map_err(|problem| {
            Refusal::BadRequest(format!(
                "invalid timeout specified in the request URL: {problem}; write it like 30s"
            ))
        })
    }

    /// Clients open WebSockets with GET, which many roles allow for everything.
    fn opens_stream(&self) -> bool {
        let Self::Objects(resource) = self else {
            return false;
        };
        resource.subresource.and_then(Subresource::stream_kind).is_some()
    }
}

fn verb_for_objects(method: &Method, is_for_all: bool, watches: bool) -> &'static str {
    match *method {
        Method::GET if watches => "watch",
        Method::GET if is_for_all => "list",
        Method::GET => "get",
        Method::POST => "create",
        Method::PUT => "update",
        Method::PATCH => "patch",
        Method::DELETE if is_for_all => "deletecollection",
        Method::DELETE => "delete",
        _ => OTHER_METHOD,
    }
}

fn verb_for_path(method: &Method) -> &'static str {
    match *method {
        Method::GET => "get",
        Method::HEAD => "head",
        Method::POST => "post",
        Method::PUT => "put",
        Method::PATCH => "patch",
        Method::DELETE => "delete",
        Method::OPTIONS => "options",
        _ => OTHER_METHOD,
    }
}

/// The verb of all other methods. Only rules for all verbs allow it.
const OTHER_METHOD: &str = "";

#[cfg(test)]
mod tests {
    use bosun_proto::selector::FieldSelector;

    use super::*;
    use crate::api::list::selected_name;

    /// Requests, and the rights that they need in Kubernetes. The names of objects are in quotes.
    const REQUESTS: &str = r#"
GET /api/v1/pods => list pods
GET /api/v1/pods?watch=1 => watch pods
GET /api/v1/pods?fieldSelector=metadata.name%3Da => list pods "a"
GET /api/v1/namespaces/shop/pods/a => get pods "a"
GET /api/v1/namespaces/shop/pods/a?watch=true => watch pods "a"
DELETE /api/v1/namespaces/shop/pods/a => delete pods "a"
DELETE /api/v1/namespaces/shop/pods?fieldSelector=metadata.name%3Da => deletecollection pods
PATCH /apis/batch/v1/namespaces/shop/jobs/a/status => patch jobs.batch/status "a"
GET /api/v1/namespaces/shop/pods/a/log?watch=1 => get pods/log "a"
GET /api/v1/namespaces/shop/pods/a/exec => create pods/exec "a"
HEAD /api/v1/namespaces/shop/pods/a/proxy/b//c?watch=1 => get pods/proxy "a"
DELETE /api/v1/namespaces/shop/services/https:a%3Aweb/proxy => delete services/proxy "https:a:web"
PATCH /api/v1/namespaces/shop/pods/a/ephemeralcontainers => patch pods/ephemeralcontainers "a"
POST /api/v1/namespaces/shop/bindings => create bindings
GET /apis/events.k8s.io/v1/events => list events.events.k8s.io
PUT /api/v1/namespaces/a/finalize => update namespaces/finalize "a"
GET /apis/metrics.k8s.io/v1beta1/nodes/n => get nodes.metrics.k8s.io "n"
GET /apis/metrics.k8s.io/v1beta1/namespaces/shop/pods => list pods.metrics.k8s.io
GET /apis/bosun.dev/v1/namespaces/shop/jobrecords => list jobrecords.bosun.dev
GET /apis/apps/v1/namespaces/shop/deployments => list deployments.apps
GET /apis/networking.k8s.io/v1/namespaces/shop/ingresses => list ingresses.networking.k8s.io
POST /apis/authorization.k8s.io/v1/namespaces/shop/localsubjectaccessreviews => create localsubjectaccessreviews.authorization.k8s.io
GET /apis/bosun.dev/v1/queue => list pods
GET /apis/bosun.dev/v1/problems => list pods
GET /apis/bosun.dev/v1/claims => list persistentvolumeclaims
GET /apis/bosun.dev/v1/namespaces/shop/queue?fieldSelector=metadata.name%3Da => list pods
GET /apis/example.com/v1/widgets?watch=1 => watch widgets.example.com
PUT /apis/example.com/v2/namespaces/shop/widgets/a/scale => update widgets.example.com/scale "a"
DELETE /apis/example.com/v1/namespaces/shop/widgets => deletecollection widgets.example.com
GET /apis/example.com/v1 => get /apis/example.com/v1
GET /api/v1/nodes/n/proxy/metrics/cadvisor => get nodes/proxy "n"
GET /version => get /version
GET /metrics => get /metrics
POST /api/v1 => post /api/v1
"#;

    #[test]
    fn a_request_needs_the_right_that_it_needs_in_kubernetes() {
        for line in REQUESTS.trim().lines() {
            let (request, expected) = line.split_once(" => ").unwrap();
            let (method, address) = request.split_once(' ').unwrap();
            let (path, query) = address.split_once('?').unwrap_or((address, ""));
            let (method, query) = (method.parse().unwrap(), Query::parse(Some(query)));
            let fields: FieldSelector = query.text("fieldSelector").parse().unwrap();
            let route = Route::parse(path);
            let access = route.access(path, (&method, &query), selected_name(&fields));
            assert_eq!(access.to_string(), expected, "{request}");
            if let AccessTarget::Object(object) = access.target {
                let expected = if path.contains("/shop/") { "shop" } else { "" };
                assert_eq!(object.namespace, expected, "{request}");
            }
        }
    }
}
