// StatefulSets and DaemonSets. Both own their pods directly, and keep their revisions in ControllerRevisions.
// @ts-check

import {buttonsFor, goBackButton} from './actions.js';
import {claimsSection} from './claims.js';
import {h} from './dom.js';
import {eventsOf} from './events.js';
import {revisionsTable} from './history.js';
import {live} from './live.js';
import {containersOf} from './manifest.js';
import {selectedNamespace} from './namespace.js';
import {one} from './one.js';
import {apiPath, facts, KINDS, linkTo, NAMESPACE_COLUMN, rowsOf, section, sign, table, whenAgo} from './parts.js';
import {podsTable} from './pods.js';
import {setRevisions} from './revisions.js';
import {daemonSetState, ownedBy, statefulSetState} from './state.js';

/** @typedef {'statefulset' | 'daemonset'} SetKind */

const STATES = {
  statefulset: statefulSetState,
  daemonset: daemonSetState
};

/**
 * @param {SetKind} kind
 * @param {Workload[]} sets
 * @param {boolean} showsNamespace
 * @returns {View}
 */
export function setsTable(kind, sets, showsNamespace) {
  /** @type {Column<Workload>[]} */
  const columns = [
    {title: KINDS[kind].word, cell: ({metadata}) => linkTo(kind, metadata)},
    ...(showsNamespace ? [NAMESPACE_COLUMN] : []),
    {title: 'State', cell: (set) => sign(STATES[kind](set))},
    {
      title: 'Images',
      class: 'minor',
      cell: ({spec}) => spec.template.spec.containers.map(({image}) => image).join(', ')
    },
  ];
  return table(columns, sets);
}

/** @type {(kind: SetKind) => () => View} */
export const setsPage = (kind) => () => {
  const namespace = selectedNamespace();
  return [
    h('h1', {}, `${KINDS[kind].word}s`),
    rowsOf(
      live(apiPath(kind, {namespace})),
      `There are no ${KINDS[kind].word}s here.`,
      (/** @type {Workload[]} */ sets) => setsTable(kind, sets, !namespace)
    ),
  ];
};

/** @type {(kind: SetKind) => (namespace: string, name: string) => View} */
export const setPage = (kind) => (namespace, name) => one(kind, {namespace, name}, (/** @type {Workload} */ set) => {
  const {metadata, spec} = set;
  const own = ownedBy(metadata.uid, live(apiPath('pod', {namespace})).items);
  const state = STATES[kind](set);
  const kept = live(`/apis/apps/v1/namespaces/${encodeURIComponent(namespace)}/controllerrevisions`);
  /** @type {(items: ApiObject[]) => View} */
  const revisions = (items) => revisionsTable(
    setRevisions(set, items, own), ({number}) => number, (revision) => goBackButton(kind, set, revision)
  );
  return [
    h('div', {class: 'head'}, h('h1', {}, name), buttonsFor(kind, set)),
    h('p', {class: 'state'}, sign(state), state.detail && ` ${state.detail}`),
    facts([['Namespace', namespace], ['Created', whenAgo(Date.parse(metadata.creationTimestamp))]]),
    section('Pods', null, podsTable(own, {})),
    Boolean(spec.volumeClaimTemplates?.length) && claimsSection(namespace, (claim) => isClaimOf(set, claim)),
    containersOf(spec.template),
    section('Revisions', null, rowsOf(kept, 'There is no revision yet.', revisions)),
    eventsOf(metadata),
  ];
});

/**
 * Whether a StatefulSet has made this claim. The name tells it, also after the pod is gone: TEMPLATE-SET-ORDINAL.
 * @type {(set: Workload, claim: Claim) => boolean}
 */
const isClaimOf = ({metadata, spec: {volumeClaimTemplates = []}}, claim) => volumeClaimTemplates.some(
  (template) => /^(.*)-\d+$/.exec(claim.metadata.name)?.[1] === `${template.metadata.name}-${metadata.name}`
);
