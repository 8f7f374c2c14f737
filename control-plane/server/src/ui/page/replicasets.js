// ReplicaSets: what shall always run.

import {buttonsFor} from './actions.js';
import {h} from './dom.js';
import {eventsOf} from './events.js';
import {changesOf} from './history.js';
import {live} from './live.js';
import {containersOf} from './manifest.js';
import {selectedNamespace} from './namespace.js';
import {one} from './one.js';
import {apiPath, facts, linkTo, NAMESPACE_COLUMN, rowsOf, section, sign, table, whenAgo} from './parts.js';
import {podsTable} from './pods.js';
import {deploymentRevisions, isRevision} from './revisions.js';
import {ownedBy, owner, replicaSetState, restarts} from './state.js';

export function replicaSetsTable(replicaSets, pods, showsNamespace) {
  return table(
    [
      {title: 'ReplicaSet', cell: ({metadata}) => linkTo('replicaset', metadata)},
      showsNamespace && NAMESPACE_COLUMN,
      {title: 'State', cell: (replicaSet) => sign(replicaSetState(replicaSet))},
      {
        title: 'Restarts',
        class: 'number',
        cell: ({metadata}) => ownedBy(metadata.uid, pods).reduce((sum, pod) => sum + restarts(pod), 0) || ''
      },
    ].filter(Boolean),
    replicaSets
  );
}

export function replicaSetsPage() {
  const namespace = selectedNamespace();
  const replicaSets = live(apiPath('replicaset', {namespace}));
  const pods = live(apiPath('pod', {namespace}), {fieldSelector: 'status.phase!=Succeeded'});
  return [
    h('h1', {}, 'ReplicaSets'),
    rowsOf(replicaSets, 'There are no ReplicaSets here.', (items) => replicaSetsTable(items, pods.items, !namespace))
  ];
}

export const replicaSetPage = (namespace, name) => one('replicaset', {namespace, name}, (replicaSet) => {
  const pods = live(apiPath('pod', {namespace}));
  const own = ownedBy(replicaSet.metadata.uid, pods.items);
  const state = replicaSetState(replicaSet);
  return [
    h('div', {class: 'head'}, h('h1', {}, name), buttonsFor('replicaset', replicaSet)),
    h('p', {class: 'state'}, sign(state), state.detail && ` ${state.detail}`),
    facts([
      ['Namespace', namespace],
      ['Deployment', isRevision(replicaSet) && linkTo('deployment', {namespace, name: owner(replicaSet).name})],
      ['Created', whenAgo(Date.parse(replicaSet.metadata.creationTimestamp))],
    ]),
    section('Pods', null, podsTable(own, {})),
    isRevision(replicaSet) && changesSection(replicaSet),
    containersOf(replicaSet.spec.template),
    eventsOf(replicaSet.metadata),
  ];
});

/** What the revision has changed that a ReplicaSet keeps for its Deployment. */
function changesSection(replicaSet) {
  const {namespace, uid} = replicaSet.metadata;
  const revisions = deploymentRevisions({metadata: owner(replicaSet)}, live(apiPath('replicaset', {namespace})).items);
  const revision = revisions.find(({metadata}) => metadata.uid === uid);
  return revision && section(`Changes in revision ${revision.number}`, null, changesOf(revision, revisions));
}
