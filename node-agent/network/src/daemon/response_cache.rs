//! Keeps the responses of the node's name servers for a short time. Pure.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use hickory_proto::op::{Message, ResponseCode};
use hickory_proto::rr::{RData, Record};

/// The longest time for which a response is kept, in seconds. Source: the Corefile of Kubernetes.
const TTL_MAX: u32 = 30;
/// How many responses are kept, and the most bytes of one together with its query.
const RESPONSES_MAX: usize = 4_096;
const BYTES_MAX: usize = 2_048;
/// A message begins with its id.
const ID_BYTES: usize = 2;

/// By the bytes of the query without its id. So a response goes only to a query with the same flags, size limit and letter case.
#[derive(Default)]
pub(super) struct ResponseCache(BTreeMap<Vec<u8>, Cached>);

struct Cached {
    response: Vec<u8>,
    stored_at: Instant,
    expires_at: Instant,
}

impl ResponseCache {
    /// The response to a query, with its id and the remaining TTLs.
    pub(super) fn get(&self, query: &[u8], now: Instant) -> Option<Vec<u8>> {
        let (id, question) = query.split_first_chunk::<ID_BYTES>()?;
        let cached = self.0.get(question).filter(|cached| now < cached.expires_at)?;
        let mut response = Message::from_vec(&cached.response).ok()?;
        response.metadata.id = u16::from_be_bytes(*id);
        let age = u32::try_from((now - cached.stored_at).as_secs()).ok()?;
        for records in [
            &mut response.answers,
            &mut response.authorities,
            &mut response.additionals,
        ] {
            for record in records {
                record.ttl = record.ttl.saturating_sub(age);
            }
        }
        // The server may have compressed its names better, to fit the client's limit.
        response
            .to_vec()
            .ok()
            .filter(|encoded| encoded.len() <= cached.response.len())
    }

    /// Keeps a response, if it may be kept.
    pub(super) fn put(&mut self, query: &[u8], response: &[u8], now: Instant) {
        let ttl = ttl_of(response).filter(|_| query.len() + response.len() <= BYTES_MAX);
        let (Some(ttl), Some(question)) = (ttl, query.get(ID_BYTES..)) else {
            return;
        };
        if self.0.len() >= RESPONSES_MAX {
            self.0.clear();
        }
        let cached = Cached {
            response: response.to_vec(),
            stored_at: now,
            expires_at: now + Duration::from_secs(ttl.min(TTL_MAX).into()),
        };
        self.0.insert(question.to_vec(), cached);
    }
}

/// A negative response may be kept only with a SOA record, and no longer than its field MINIMUM says. Source: RFC 2308, section 5.
fn ttl_of(response: &[u8]) -> Option<u32> {
    let response = Message::from_vec(response).ok()?;
    let is_final = matches!(
        response.metadata.response_code,
        ResponseCode::NoError | ResponseCode::NXDomain
    );
    let of_soa = |record: &Record| match &record.data {
        RData::SOA(soa) => Some(record.ttl.min(soa.minimum)),
        _ => None,
    };
    let of_answers = response.answers.iter().map(|record| record.ttl);
    let ttl = of_answers
        .chain(response.authorities.iter().filter_map(of_soa))
        .min();
    ttl.filter(|_| is_final && !response.metadata.truncation)
}

#[cfg(test)]
mod tests {
    use std::net::Ipv4Addr;

    use hickory_proto::op::OpCode;

    use super::*;
    use crate::zone::{TTL_SECONDS, absolute, start_of_authority};

    #[test]
    fn a_response_is_kept_for_its_shortest_ttl_and_only_if_it_is_final() {
        let response = |code, ttls: &[u32], has_soa: bool| {
            let mut response = Message::error_msg(1, OpCode::Query, code);
            let record = |ttl: &u32| {
                Record::from_rdata(
                    absolute("a.example").unwrap(),
                    *ttl,
                    RData::A(Ipv4Addr::LOCALHOST.into()),
                )
            };
            response.answers.extend(ttls.iter().map(record));
            response
                .authorities
                .extend(start_of_authority().filter(|_| has_soa));
            response.to_vec().unwrap()
        };
        for (response, kept_seconds) in [
            (response(ResponseCode::NoError, &[20, 9], false), 9),
            (response(ResponseCode::NoError, &[3_600], false), TTL_MAX),
            (response(ResponseCode::NoError, &[0], false), 0),
            (response(ResponseCode::NXDomain, &[], true), TTL_SECONDS),
            (response(ResponseCode::NXDomain, &[], false), 0),
            (response(ResponseCode::ServFail, &[20], false), 0),
        ] {
            let (mut cache, start) = (ResponseCache::default(), Instant::now());
            cache.put(b"\0\x01question", &response, start);
            assert_eq!(cache.get(b"\0\x01Question", start), None);
            let after =
                |seconds: u32| cache.get(b"\0\x07question", start + Duration::from_secs(seconds.into()));
            assert_eq!(after(kept_seconds), None);
            if let Some(last) = kept_seconds.checked_sub(1) {
                let [stored, served] =
                    [response, after(last).unwrap()].map(|bytes| Message::from_vec(&bytes).unwrap());
                assert_eq!(served.metadata.id, 7);
                assert!(
                    served
                        .answers
                        .iter()
                        .map(|record| record.ttl + last)
                        .eq(stored.answers.iter().map(|record| record.ttl))
                );
            }
        }
    }
}
