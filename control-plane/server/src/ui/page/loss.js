// What the death of a node would do. The server computes it for each request, so the page asks rarely.
// @ts-check

import {h} from './dom.js';
import {count} from './format.js';
import {polled} from './live.js';
import {KINDS, linkTo, note, section, sign, table} from './parts.js';

/** Seconds between two requests. */
const INTERVAL = 60;
/** How many nodes the overview names. */
const NODES_NAMED = 5;

/** @type {(namespace: string, query?: string) => {value?: NodeLossReport, error?: Error}} */
const report = (namespace, query = '') =>
  polled(`/apis/bosun.dev/v1/${namespace ? `namespaces/${encodeURIComponent(namespace)}/` : ''}nodeloss${query}`, INTERVAL);

/** @type {(effect: NodeLossEffect) => View} */
function subject({kind, namespace, name}) {
  const word = kind.toLowerCase();
  if (!name) return 'the servers';
  return [word in KINDS ? linkTo(word, {namespace, name}) : name, ' ', h('small', {}, `${kind} in ${namespace}`)];
}

/**
 * The part of a node's page.
 * @param {string} node
 * @returns {View}
 */
export function lossSection(node) {
  const {value, error} = report('', `?node=${encodeURIComponent(node)}`);
  const {effects = [], assumptions = [], omittedEffects = 0} = value?.losses?.[0] ?? {};
  /** @type {Column<NodeLossEffect>[]} */
  const columns = [
    {title: 'What', cell: subject},
    {title: 'Outcome', cell: ({survives, outcome}) => sign({level: survives ? 'good' : 'bad', word: outcome})},
    {title: 'Details', cell: ({message, seconds}) => (seconds === undefined ? message : `After ${seconds} s: ${message}`)},
  ];
  /** @type {(effect: NodeLossEffect) => string} */
  const key = ({kind, namespace, name}) => `${kind}/${namespace}/${name}`;
  return section(
    'If this node dies',
    null,
    effects.length ? table(columns, effects, key) : note(value ? 'No workload has to move.' : error?.message ?? 'Computing…'),
    omittedEffects > 0 && note(`${omittedEffects} more are not shown.`),
    assumptions.length > 0 && note(`Assumed: ${assumptions.join(' ')}`)
  );
}

/**
 * The overview's line. It is advice, and does not count as a problem.
 * @param {string} namespace Empty for all.
 * @returns {View}
 */
export function survival(namespace) {
  const {losses = [], checkedNodes = 0, totalNodes = 0} = report(namespace).value ?? {};
  if (!checkedNodes) return null;
  const scope = `${checkedNodes} of ${count(totalNodes, 'node')} checked`;
  if (!losses.length) return note(`Everything survives the loss of any ${checkedNodes < totalNodes ? 'checked' : 'one'} node (${scope}).`);
  /** @type {(loss: NodeLoss) => View} */
  const describe = ({nodes: [name], effects = []}) =>
    [' ', linkTo('node', {name}), ' would stop ', subject(effects[0]), effects.length > 1 && ` and ${effects.length - 1} more`, '.'];
  return note(
    `Not everything survives the loss of a node (${scope}).`,
    losses.slice(0, NODES_NAMED).map(describe),
    losses.length > NODES_NAMED && ' For the other nodes, run: bosun what-if'
  );
}
