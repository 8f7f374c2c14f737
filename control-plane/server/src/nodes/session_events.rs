//! The events of a session's stream: the full set of assignments, then changes, and requests to the agent in between.

use std::collections::BTreeSet;

use bosun_core::kinds::{loaded_image, pod};
use bosun_core::state::Snapshot;
use bosun_core::volumes;
use bosun_proto::core_v1::Pod;
use bosun_proto::node::session_event::Event;
use bosun_proto::node::{ReleaseVolumes, RemoveVolumes, SessionEvent, Settings, WantedImages};
use bosun_proto::{Key, Kind};
use futures::stream::BoxStream;
use futures::{StreamExt, stream};
use tonic::Status;

use super::assignments;
use super::claimed_volumes::SentVolumes;
use super::node_changes::{NodeChanges, Subscription, Unsent};
use super::pod_tokens::{SentTokens, has_tokens};
use super::session_streams::Requests;
use super::settings::SentSettings;
use super::wanted_images::SentImages;

/// The stream of one session.
pub(super) struct SessionEvents {
    node: String,
    changes: Subscription,
    requests: Requests,
    /// The ConfigMaps and Secrets that the agent has.
    sent_settings: SentSettings,
    sent_volumes: SentVolumes,
    sent_releases: ReleaseVolumes,
    sent_images: SentImages,
    sent_tokens: SentTokens,
    sequence: u64,
}

impl SessionEvents {
    pub(super) fn new(
        node: String,
        changes: &NodeChanges,
        requests: Requests,
        sent_tokens: SentTokens,
    ) -> Self {
        Self {
            changes: changes.subscribe(&node),
            node,
            requests,
            sent_settings: SentSettings::default(),
            sent_volumes: SentVolumes::default(),
            sent_releases: ReleaseVolumes::default(),
            sent_images: SentImages::default(),
            sent_tokens,
            sequence: 0,
        }
    }

    /// See [`Subscription::follow_network`].
    pub(super) fn follow_network(&self) {
        self.changes.follow_network();
    }

    /// The events as the response to a call. It keeps `held` for as long as it is open.
    pub(super) fn into_stream(
        self,
        held: impl Send + 'static,
    ) -> BoxStream<'static, Result<SessionEvent, Status>> {
        let events = stream::unfold((self, held), |(mut this, held)| async move {
            let events = this.next().await?;
            Some((stream::iter(events), (this, held)))
        });
        events.flatten().map(Ok).boxed()
    }

    /// The next events, perhaps none; `None` when the stream has been ended, or the server stops.
    pub(super) async fn next(&mut self) -> Option<Vec<SessionEvent>> {
        let mut are_tokens_due = false;
        // The full set comes before any request.
        if self.sequence > 0 {
            tokio::select! {
                () = self.changes.changed() => {}
                request = self.requests.recv() => {
                    let event = self.event(*request?, 0);
                    return Some(vec![event]);
                }
                () = self.sent_tokens.renewal() => are_tokens_due = true,
            }
        }
        let (snapshot, unsent, network) = self.changes.take()?;
        let images = self.unsent_images(&snapshot, &unsent);
        let releases = self.unsent_releases(&snapshot, &unsent);
        let (assignments, may_need_settings, may_remove_volumes): (Vec<Event>, bool, bool) = match unsent {
            Unsent::FullSet => {
                let parts = assignments::full_set(&snapshot, &self.node);
                (parts.into_iter().map(Event::FullSet).collect(), true, true)
            }
            Unsent::Changes(changes) => {
                let (has_followed, has_removals) = (changes.has_followed, changes.has_removals);
                let parts = assignments::increments(&snapshot, &self.node, changes);
                let mut pods = parts.iter().flat_map(|part| &part.pods);
                let may_need_settings = are_tokens_due || has_followed || pods.any(needs_settings);
                (
                    parts.into_iter().map(Event::Assignments).collect(),
                    may_need_settings,
                    has_removals,
                )
            }
        };
        let settings = if may_need_settings || images.is_some() {
            self.unsent_settings(&snapshot)
        } else {
            Vec::new()
        };
        let removals = if may_remove_volumes {
            volumes::removals(&snapshot, &self.node)
        } else {
            Vec::new()
        };
        let removals = (!removals.is_empty()).then_some(RemoveVolumes { volumes: removals });
        // Pods come after what they need.
        let events = network.into_iter().map(Event::Network);
        let events = events
            .chain(settings.into_iter().map(Event::Settings))
            .chain(images.map(Event::Images))
            .chain(assignments)
            .chain(releases.map(Event::ReleaseVolumes));
        let events = events.chain(removals.map(Event::RemoveVolumes));
        Some(
            events
                .map(|event| self.event(event, snapshot.version()))
                .collect(),
        )
    }

    fn unsent_releases(&mut self, snapshot: &Snapshot, unsent: &Unsent) -> Option<ReleaseVolumes> {
        if matches!(unsent, Unsent::Changes(changes) if !changes.has_releases) {
            return None;
        }
        let orders = volumes::holders::orders(snapshot, &self.node);
        (orders != self.sent_releases.orders).then(|| {
            self.sent_releases = ReleaseVolumes { orders };
            self.sent_releases.clone()
        })
    }

    fn unsent_images(&mut self, snapshot: &Snapshot, unsent: &Unsent) -> Option<WantedImages> {
        let Unsent::Changes(changes) = unsent else {
            return self.sent_images.all(snapshot, &self.node);
        };
        let pods = changes
            .pods
            .iter()
            .filter_map(|key| snapshot.find_key::<Pod>(key));
        let mut named = pods.flat_map(|pod| loaded_image::keys_named_by(pod));
        let is_unsent = |key: Key| snapshot.get(&key).is_some() && !self.sent_images.has_sent(&key);
        let may_differ = changes.has_followed
            || !changes.images.is_empty()
            || (snapshot.count(Kind::LoadedImage) > 0 && named.any(is_unsent));
        let changed = may_differ.then(|| changes.images.iter().cloned())?;
        self.sent_images.unsent(snapshot, &self.node, changed)
    }

    /// The ConfigMaps, Secrets, claims and tokens that the agent needs and does not have.
    fn unsent_settings(&mut self, snapshot: &Snapshot) -> Vec<Settings> {
        let mut settings = self.sent_settings.unsent(snapshot, &self.node);
        settings.extend(self.sent_volumes.unsent(snapshot, &self.node));
        settings.extend(self.sent_tokens.unsent(snapshot, &self.node));
        let needed = self.sent_settings.objects().chain(self.sent_volumes.objects());
        let needed = needed
            .chain(self.sent_tokens.accounts())
            .chain(self.sent_images.objects());
        let needed: BTreeSet<Key> = needed.cloned().collect();
        self.changes.follow(needed, snapshot);
        settings
    }

    fn event(&mut self, event: Event, state_version: u64) -> SessionEvent {
        self.sequence += 1;
        SessionEvent {
            sequence: self.sequence,
            event: Some(event),
            state_version,
        }
    }
}

fn needs_settings(pod: &Pod) -> bool {
    has_tokens(pod) || !pod::settings_named_by(pod).is_empty() || !pod::claims_named_by(pod).is_empty()
}
