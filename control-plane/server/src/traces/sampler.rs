//! Decides which traces are sent.

/// The number of values of the random bits that decide.
const RANDOM_VALUES: f64 = 4_294_967_296.0;

/// Which traces a server sends. The decision follows from the id of a trace, so all servers make the same one.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct TraceSampler {
    /// A client that sends the header `traceparent` decides whether its request is traced.
    pub follows_clients: bool,
    /// The share of all other traces, from 0 to 1.
    pub share: f64,
}

impl TraceSampler {
    /// Whether to send the trace with this id. `wanted` is what the client says, if it says anything.
    pub(super) fn takes(self, trace_id: u128, wanted: Option<bool>) -> bool {
        if self.follows_clients
            && let Some(wanted) = wanted
        {
            return wanted;
        }
        // The last seven bytes are random, in the ids of clients as well as in uids. Programs with the same share take the same traces if they
        // compare these bytes like this. The first four are exact enough. Source: OpenTelemetry's probability sampling.
        let [.., first, second, third, fourth, _, _, _] = trace_id.to_be_bytes();
        let random = f64::from(u32::from_be_bytes([first, second, third, fourth])) / RANDOM_VALUES;
        random >= 1.0 - self.share
    }
}

#[cfg(test)]
mod tests {
    use bosun_host::Entropy;
    use bosun_host_testing::SeededEntropy;

    use super::*;

    /// How many of 1,000 uids are taken.
    fn taken(share: f64) -> usize {
        let entropy = SeededEntropy::new(1);
        let sampler = TraceSampler {
            follows_clients: true,
            share,
        };
        let uids = std::iter::repeat_with(|| entropy.uuid().as_u128()).take(1_000);
        uids.filter(|uid| sampler.takes(*uid, None)).count()
    }

    #[test]
    fn a_share_of_all_uids_is_taken_and_clients_may_decide() {
        assert_eq!((taken(0.0), taken(1.0)), (0, 1_000));
        assert!((200..300).contains(&taken(0.25)), "{}", taken(0.25));
        for follows_clients in [true, false] {
            let sampler = TraceSampler {
                follows_clients,
                share: 0.0,
            };
            assert_eq!(sampler.takes(1, Some(true)), follows_clients);
        }
    }
}
