//! Says which errors of the server and the agent are printed without their causes.

/// Whether an error's own message says everything, so that its causes would only repeat the message.
pub fn is_complete(error: &(dyn std::error::Error + 'static)) -> bool {
    error.is::<bosun_control_plane::ServerError>() || error.is::<bosun_node_agent::AgentError>()
}
