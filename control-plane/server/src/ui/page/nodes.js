// The machines of the cluster: their load, and the pods on each.

import {buttonsFor} from './actions.js';
import {h} from './dom.js';
import {drainButton, drainProgress} from './drain.js';
import {ago, bytesOf, cores, quantity} from './format.js';
import {live, polled} from './live.js';
import {lossSection} from './loss.js';
import {one} from './one.js';
import {apiPath, facts, linkTo, meter, rowsOf, section, sign, table, when} from './parts.js';
import {podsTable} from './pods.js';
import {METRICS_INTERVAL, requested} from './resources.js';
import {nodeSince, nodeState} from './state.js';

const METRICS = '/apis/metrics.k8s.io/v1beta1/nodes';

function usages() {
  const {value} = polled(METRICS, METRICS_INTERVAL);
  const amounts = ({cpu, memory}) => ({cpu: quantity(cpu), memory: quantity(memory)});
  return new Map(value?.items.map(({metadata, usage}) => [metadata.name, amounts(usage)]));
}

/** Meters that compare amounts with what a node has for pods. */
function load(node, {cpu: cpuUsed, memory: memoryUsed} = {}) {
  const {cpu, memory} = node.status?.allocatable ?? {};
  return {
    cpu: meter(cpuUsed, quantity(cpu), `${cores(cpuUsed ?? 0)} of ${cores(quantity(cpu))}`),
    memory: meter(memoryUsed, quantity(memory), bytesOf(memoryUsed ?? 0, quantity(memory))),
  };
}

export function nodesTable(nodes) {
  const known = usages();
  const loadOf = (node) => load(node, known.get(node.metadata.name));
  return table(
    [
      {title: 'Node', cell: ({metadata}) => linkTo('node', metadata)},
      {title: 'State', cell: (node) => sign(nodeState(node))},
      {title: 'Processors', class: 'wide', cell: (node) => loadOf(node).cpu},
      {title: 'Memory', class: 'wide', cell: (node) => loadOf(node).memory},
    ],
    nodes
  );
}

export function nodesPage() {
  const nodes = live(apiPath('node', {}));
  return [h('h1', {}, 'Nodes'), rowsOf(nodes, 'No machine has joined yet. To add one: bosun invite node', nodesTable)];
}

export const nodePage = (name) => one('node', {name}, (node) => {
  const pods = live(apiPath('pod', {}), {fieldSelector: `spec.nodeName=${name},status.phase!=Succeeded`});
  const {nodeInfo = {}, addresses = [], allocatable = {}} = node.status ?? {};
  const {cpu, memory} = load(node, usages().get(name));
  const requests = load(node, {cpu: requested(pods.items, 'cpu'), memory: requested(pods.items, 'memory')});
  const state = nodeState(node);
  const since = nodeSince(node);
  return [
    h('div', {class: 'head'}, h('h1', {}, name), buttonsFor('node', node, {drainButton: drainButton(name)})),
    h('p',
      {class: 'state'},
      sign(state),
      state.detail && ` ${state.detail}`,
      ' ',
      since !== undefined && h('small', {}, 'since ', when(since), `, ${ago(since)}`)),
    drainProgress(name),
    facts([
      ['Processors used', cpu],
      ['Processors requested', pods.isLoaded && requests.cpu],
      ['Memory used', memory],
      ['Memory requested', pods.isLoaded && requests.memory],
      ['Pods', `${pods.items.filter(({status}) => status?.phase !== 'Failed').length} of ${allocatable.pods ?? '?'}`],
      [
        'Address',
        addresses.map(({address}) => address).filter((address, index, all) => all.indexOf(address) === index).join(', ')
      ],
      ['System', [nodeInfo.osImage, nodeInfo.kernelVersion].filter(Boolean).join(', ')],
      ['Runtime', nodeInfo.containerRuntimeVersion],
      ['Agent', nodeInfo.kubeletVersion],
      [
        'Taints',
        node.spec?.taints?.map(({key, value, effect}) => `${key}${value ? `=${value}` : ''}:${effect}`).join(', ')
      ],
    ]),
    state.level !== 'bad' && lossSection(name),
    section(
      'Pods',
      null,
      rowsOf(pods, 'No pod is here.', (items) => podsTable(items, {showsNode: false, showsNamespace: true}))
    ),
  ];
});
