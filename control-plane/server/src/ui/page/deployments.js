// Deployments: what shall always run, and how new versions replace old ones.

import {buttonsFor, goBackButton} from './actions.js';
import {h} from './dom.js';
import {eventsOf} from './events.js';
import {revisionsTable} from './history.js';
import {live} from './live.js';
import {containersOf} from './manifest.js';
import {selectedNamespace} from './namespace.js';
import {one} from './one.js';
import {apiPath, facts, linkTo, NAMESPACE_COLUMN, rowsOf, section, sign, table, whenAgo} from './parts.js';
import {outputOf, podsTable} from './pods.js';
import {usageFacts} from './resources.js';
import {deploymentRevisions} from './revisions.js';
import {addressFacts} from './services.js';
import {deploymentState, podsOfDeployment} from './state.js';

const images = ({spec}) => spec.template.spec.containers.map(({image}) => image).join(', ');

export function deploymentsTable(deployments, showsNamespace) {
  return table(
    [
      {title: 'Deployment', cell: ({metadata}) => linkTo('deployment', metadata)},
      showsNamespace && NAMESPACE_COLUMN,
      {title: 'State', cell: (deployment) => sign(deploymentState(deployment))},
      {title: 'Images', class: 'minor', cell: images},
    ].filter(Boolean),
    deployments
  );
}

export function deploymentsPage() {
  const namespace = selectedNamespace();
  const deployments = live(apiPath('deployment', {namespace}));
  return [
    h('h1', {}, 'Deployments'),
    rowsOf(
      deployments,
      'There are no Deployments here.',
      (items) => deploymentsTable(items, !namespace)
    )
  ];
}

export const deploymentPage = (namespace, name) => one('deployment', {namespace, name}, (deployment) => {
  const replicaSets = live(apiPath('replicaset', {namespace}));
  const pods = live(apiPath('pod', {namespace}));
  const own = podsOfDeployment(deployment, replicaSets.items, pods.items);
  const state = deploymentState(deployment);
  const newest = own.toSorted((a, b) => a.metadata.creationTimestamp.localeCompare(b.metadata.creationTimestamp)).at(-1);
  const ofWhich = own.length > 1 ? ', newest pod' : '';
  return [
    h('div', {class: 'head'}, h('h1', {}, name), buttonsFor('deployment', deployment)),
    h('p', {class: 'state'}, sign(state), state.detail && ` ${state.detail}`),
    facts([
      ['Namespace', namespace],
      ['Created', whenAgo(Date.parse(deployment.metadata.creationTimestamp))],
      ...addressFacts(namespace, deployment.spec.template.metadata.labels),
      ...(newest ? usageFacts(newest) : []).map(([title, view]) => [title + ofWhich, view]),
    ]),
    section('Pods', null, podsTable(own, {})),
    newest && outputOf(newest, `Output of ${newest.metadata.name}`),
    containersOf(deployment.spec.template),
    section(
      'Revisions',
      null,
      revisionsTable(
        deploymentRevisions(deployment, replicaSets.items),
        ({metadata, number}) => linkTo('replicaset', metadata, number),
        (revision) => goBackButton('deployment', deployment, revision)
      )
    ),
    eventsOf(deployment.metadata),
  ];
});
