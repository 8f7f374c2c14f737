//! A person who is let in for a while, and asks all the time: before, meanwhile and afterwards. Notes which requests the servers
//! have carried out.

use std::sync::Arc;
use std::time::Duration;

use bosun_client::{ApiError, Client, RetryTimeout};
use bosun_host::PeerIdentity;
use bosun_proto::{Key, Kind};
use tokio::time::{sleep, timeout};

use super::client::REGISTERS;
use super::manifests;
use crate::evidence::Evidence;
use crate::world::{Machine, elapsed, key_of};

/// How long an answer is waited for.
const ANSWER_MAX: Duration = Duration::from_millis(500);
/// The pause between two requests.
const PAUSE: Duration = Duration::from_millis(80);
/// Requests to one server before the guest asks the next one.
const PER_SERVER: usize = 6;
/// How long the guest goes on after the deletion.
const AFTERWARDS: Duration = Duration::from_millis(2_500);

/// Asks until a while after the guest was deleted.
pub(crate) async fn visit(machine: Machine, evidence: Arc<Evidence>) -> turmoil::Result {
    let host = machine.host();
    let mut servers = evidence.shape.addresses();
    while !is_over(&evidence) {
        let is_invited = evidence.notes().guest.is_invited;
        if is_invited {
            let key = key_of(&machine.name);
            machine.identify_as(move || PeerIdentity::Key(key));
        }
        let client = Client::new(&host, &servers[..1]).expect("an address");
        let client = client.with_retry_timeout(RetryTimeout(Duration::ZERO));
        for request in 0..PER_SERVER {
            let called = elapsed();
            let Ok(answer) = timeout(ANSWER_MAX, ask(&client, request)).await else {
                break;
            };
            if is_carried_out(&answer) {
                let mut notes = evidence.notes();
                if is_invited {
                    notes.guest.last_served = Some(called);
                } else {
                    notes.guest.was_served_uninvited = true;
                }
            }
            sleep(PAUSE).await;
        }
        servers.rotate_left(1);
    }
    evidence.notes().at_work -= 1;
    Ok(())
}

fn is_over(evidence: &Evidence) -> bool {
    let deleted = evidence.notes().guest.deleted;
    deleted.is_some_and(|deleted| elapsed() > deleted + AFTERWARDS)
}

/// Reads or writes something.
async fn ask(client: &Client, request: usize) -> Result<(), ApiError> {
    if request.is_multiple_of(2) {
        let register = Key::new(Kind::ConfigMap, "default", REGISTERS[0]);
        client.get(&register).await.map(drop)
    } else {
        let mark = manifests::mark(manifests::GUEST_MARK);
        client.create(&mark, false).await.map(drop)
    }
}

/// Whether a server has told or done something. To say that an object does not exist also tells something.
fn is_carried_out(answer: &Result<(), ApiError>) -> bool {
    answer.as_ref().map_or_else(ApiError::is_not_found, |()| true)
}
