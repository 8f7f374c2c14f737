//! Passes the choice of a runtime and the options about images on to the agents of a cluster of processes.

use super::images::RegistryOptions;
use bosun_commands::environment::Environment;
use bosun_local_cluster::Layout;
use bosun_proto::pod_runtime::TRIAL_NODE;
use bosun_runtime::RuntimeKind;

/// Replaces the options and variables of the agents.
pub(crate) fn configure(
    layout: &mut Layout,
    runtime: &RuntimeKind,
    registries: &RegistryOptions,
    environment: &Environment,
) {
    layout.agent_options = vec![format!("--runtime={runtime}"), format!("--declare={TRIAL_NODE}")];
    layout.agent_options.extend(registries.words());
    // The agents have homes of their own, without the user's logins. They inherit BOSUN_REGISTRY_MIRROR.
    let logins = environment.docker_config.iter().filter_map(|file| file.parent());
    layout.variables = logins.map(|folder| ("DOCKER_CONFIG", folder.into())).collect();
}
