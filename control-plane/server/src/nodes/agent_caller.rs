//! For which node the sender of a request speaks. All services for agents get their messages through this.

use bosun_core::access::{AgentMessage, check_message};
use bosun_core::state::Snapshot;
use tonic::{Request, Status};

use crate::caller::{Caller, caller_of};
use crate::registration::unknown_agent;
use crate::replica::Replica;

/// Somebody who may send the messages of agents.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum AgentCaller {
    /// A caller who may do everything, and so speaks for any node. Without keys, nothing tells agents from other clients.
    AnyNode,
    /// The agent of this node, known by its key.
    Agent(String),
}

impl AgentCaller {
    /// The sender of a request. Refuses callers that are no agents.
    pub(crate) fn of<T>(request: &Request<T>) -> Result<Self, Status> {
        Self::of_caller(caller_of(request)?)
    }

    /// The same for a caller who has sent several messages.
    pub(super) fn of_caller(caller: &Caller) -> Result<Self, Status> {
        match caller {
            Caller::Owner | Caller::Anybody | Caller::Server(_) => Ok(Self::AnyNode),
            Caller::Node { name, key: _ } => Ok(Self::Agent(name.clone())),
            Caller::User { .. } | Caller::ServiceAccount(_) | Caller::UnknownKey(_) => Err(unknown_agent()),
        }
    }

    /// Refuses a message that is about another node.
    pub(crate) fn check(&self, snapshot: &Snapshot, message: &dyn AgentMessage) -> Result<(), Status> {
        match self {
            Self::AnyNode => Ok(()),
            Self::Agent(node) => check_message(snapshot, node, message).map_err(Status::permission_denied),
        }
    }
}

/// The message of a request, and who sends it. Refused if it is about another node than the sender's.
pub(crate) fn receive<T: AgentMessage>(
    request: Request<T>,
    replica: &Replica,
) -> Result<(AgentCaller, T), Status> {
    let agent_caller = AgentCaller::of(&request)?;
    let message = request.into_inner();
    agent_caller.check(&replica.snapshot(), &message)?;
    Ok((agent_caller, message))
}

#[cfg(test)]
mod tests {
    use bosun_host::KeyDigest;
    use bosun_proto::node::LastingSessionRequest;
    use tonic::Code;

    use super::*;

    /// Whether this caller may open the session of node n2.
    fn check(caller: Caller) -> Result<(), Code> {
        let mut request = Request::new(LastingSessionRequest {
            node_name: "n2".to_owned(),
            ..LastingSessionRequest::default()
        });
        request.extensions_mut().insert(caller);
        let agent_caller = AgentCaller::of(&request).map_err(|status| status.code())?;
        let checked = agent_caller.check(&Snapshot::default(), request.get_ref());
        checked.map_err(|status| status.code())
    }

    #[test]
    fn callers_who_may_do_everything_speak_for_any_node() {
        let key = KeyDigest([0; 32]);
        let node = |name: &str| Caller::Node {
            name: name.to_owned(),
            key,
        };
        let user = Caller::User {
            name: "n2".to_owned(),
            key,
        };
        for (caller, expected) in [
            (Caller::Owner, Ok(())),
            (Caller::Anybody, Ok(())),
            (Caller::Server(1), Ok(())),
            (node("n2"), Ok(())),
            (node("n1"), Err(Code::PermissionDenied)),
            (user, Err(Code::Unauthenticated)),
            (Caller::UnknownKey(key), Err(Code::Unauthenticated)),
        ] {
            assert_eq!(check(caller.clone()), expected, "{caller:?}");
        }
    }
}
