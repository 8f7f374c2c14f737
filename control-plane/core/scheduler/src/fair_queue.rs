//! The order of waiting pods: by priority, then by their standing, then by the weighted dominant share of their namespace, then by age.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BinaryHeap};
use std::iter::Peekable;
use std::sync::Arc;

use bosun_core::kinds::pod;
use bosun_core::resource_amounts::ResourceAmounts;
use bosun_core::state::{BacklogPart, Snapshot};
use bosun_proto::Resource;
use bosun_proto::core_v1::Pod;
use bosun_proto::scalars::Time;

use super::candidate::{self, Candidate};
use super::dominant_share;
use super::standing::{Standing, Standings};

/// A namespace keeps its turn until its share has grown by this much. In a large cluster, neighbouring pods then mostly belong to one
/// Job, so they share their group, their chunk and the branches of the state that they change.
const TURN_SHARE: i128 = dominant_share::WHOLE / 1_000;

/// After each so many pods without a node, the queue asks whether the other pods of their namespace are worth trying.
const MISSES_PER_CHECK: usize = 16;

/// Yields the pod whose turn it is. The caller says what each pod has got, because that decides which pod is next.
pub(crate) struct FairQueue<'a> {
    lines: Vec<Line<'a>>,
    /// The lines that have pods, except for the one whose turn it is.
    waiting: BinaryHeap<Reverse<Turn>>,
    turn: Option<Turn>,
    /// Empty with a single line, whose share does not matter.
    capacity: ResourceAmounts,
    misses_max: usize,
}

/// How far the queue reads pods that the caller has not named.
#[derive(Clone, Copy)]
pub(crate) struct Lookahead {
    /// The position of the key that gets the plans for these pods.
    pub(crate) asked_by: usize,
    /// It ends in a namespace after this many pods that have got no node.
    pub(crate) misses_max: usize,
}

/// A line at the beginning of its turn. Compared in this order; the lowest goes first.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Turn {
    priority: Reverse<i32>,
    standing: Standing,
    weighted_share: i128,
    arrival: (Option<Time>, u64),
    line: usize,
    share: i128,
}

type Source<'a> = Peekable<Box<dyn Iterator<Item = Candidate<'a>> + 'a>>;

/// The pods of one namespace.
struct Line<'a> {
    head: Option<Candidate<'a>>,
    /// Sorted lists of the pods behind the head. The first has the named pods, and those that go before others.
    sources: Vec<Source<'a>>,
    misses: usize,
    usage: ResourceAmounts,
    share: i128,
    weight: u16,
}

impl<'a> FairQueue<'a> {
    pub(crate) fn new(
        snapshot: &'a Snapshot,
        standings: &Standings<'a>,
        mut named: Vec<Candidate<'a>>,
        lookahead: Lookahead,
    ) -> Self {
        let first = standings.pods().map(|pod| (lookahead.asked_by, pod));
        named.extend(candidate::with_priorities(snapshot, standings.clone(), first));
        candidate::sort(&mut named);
        let mut by_namespace: BTreeMap<&str, Vec<Candidate<'a>>> = BTreeMap::new();
        for candidate in named {
            by_namespace
                .entry(&candidate.pod.metadata().namespace)
                .or_default()
                .push(candidate);
        }
        let mut queue = Self {
            lines: Vec::new(),
            waiting: BinaryHeap::new(),
            turn: None,
            capacity: ResourceAmounts::default(),
            misses_max: lookahead.misses_max,
        };
        if snapshot.backlogs().len() > 1 {
            queue.capacity = dominant_share::capacity(snapshot);
        }
        for (namespace, backlog) in snapshot.backlogs() {
            let named = by_namespace.remove(&**namespace).unwrap_or_default();
            let mut sources = vec![source(named.into_iter())];
            if lookahead.misses_max > 0 {
                for part in [BacklogPart::WithClass, BacklogPart::WithoutClass] {
                    let pods = backlog.pods(part).map(move |pod| (lookahead.asked_by, pod));
                    let pods = candidate::with_priorities(snapshot, standings.clone(), pods);
                    sources.push(source(pods.filter(|it| it.standing == Standing::ORDINARY)));
                }
            }
            let usage = snapshot
                .namespace_requests()
                .get(namespace)
                .cloned()
                .unwrap_or_default();
            let mut line = Line {
                head: None,
                sources,
                misses: 0,
                share: dominant_share::of(&usage, &queue.capacity).0,
                usage,
                weight: dominant_share::weight(snapshot, namespace),
            };
            line.advance();
            queue.waiting.extend(line.turn(queue.lines.len()).map(Reverse));
            queue.lines.push(line);
        }
        queue
    }

    /// Adds the requests of a pod that has got a node to the namespace whose turn it is.
    pub(crate) fn charge(&mut self, pod: &Pod) {
        if let Some(turn) = self.turn.filter(|_| !self.waiting.is_empty()) {
            let line = &mut self.lines[turn.line];
            line.usage.add(&ResourceAmounts::of_pod(pod::spec(pod)));
            line.share = dominant_share::of(&line.usage, &self.capacity).0;
        }
    }

    /// Notes that the last pod has got no node, which ends the turn. If `is_rest_futile`, its namespace goes on only with named pods.
    pub(crate) fn miss(&mut self, is_rest_futile: impl FnOnce() -> bool) {
        if let Some(turn) = self.turn.take() {
            let line = &mut self.lines[turn.line];
            line.misses += 1;
            let may_ask = line.sources.len() > 1 && line.misses.is_multiple_of(MISSES_PER_CHECK);
            if line.misses >= self.misses_max || (may_ask && is_rest_futile()) {
                line.sources.truncate(1);
            }
            self.waiting.extend(line.turn(turn.line).map(Reverse));
        }
    }

    /// The positions of the keys that stand for the remaining pods.
    pub(crate) fn keys_left(self) -> impl Iterator<Item = usize> {
        let left = self.lines.into_iter().flat_map(|mut line| {
            let named = line.sources.remove(0);
            let others = line.sources.into_iter().filter_map(|mut source| source.next());
            named.chain(line.head).chain(others)
        });
        left.map(|candidate| candidate.asked_by)
    }
}

impl<'a> Iterator for FairQueue<'a> {
    type Item = Candidate<'a>;

    fn next(&mut self) -> Option<Candidate<'a>> {
        if let Some(turn) = self.turn {
            let line = &mut self.lines[turn.line];
            let is_alike = line.head.is_some_and(|head| {
                head.priority.cluster == turn.priority.0 && head.standing == turn.standing
            });
            if is_alike && line.share - turn.share < TURN_SHARE {
                return line.advance();
            }
            self.waiting.extend(line.turn(turn.line).map(Reverse));
        }
        self.turn = self.waiting.pop().map(|Reverse(turn)| turn);
        self.lines[self.turn?.line].advance()
    }
}

impl<'a> Line<'a> {
    /// Returns the head, and finds the next one. If a pod is in two sources, its own key counts.
    fn advance(&mut self) -> Option<Candidate<'a>> {
        let heads = self
            .sources
            .iter_mut()
            .filter_map(|source| source.peek().copied());
        let next = heads.min_by_key(Candidate::rank);
        if let Some(next) = next {
            for source in &mut self.sources {
                source.next_if(|head| Arc::ptr_eq(head.pod, next.pod));
            }
        }
        std::mem::replace(&mut self.head, next)
    }

    fn turn(&self, line: usize) -> Option<Turn> {
        Some(Turn {
            priority: Reverse(self.head?.priority.cluster),
            standing: self.head?.standing,
            weighted_share: self.share / i128::from(self.weight),
            arrival: self.head?.arrival,
            line,
            share: self.share,
        })
    }
}

fn source<'a>(candidates: impl Iterator<Item = Candidate<'a>> + 'a) -> Source<'a> {
    let boxed: Box<dyn Iterator<Item = Candidate<'a>> + 'a> = Box::new(candidates);
    boxed.peekable()
}
