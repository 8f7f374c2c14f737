// Drains a node: cordons it, and evicts its pods. The browser does the work, so a drain stops when its tab is closed.
// For that reason it does not wait for Jobs as `bosun drain` does, but asks before it evicts their pods.
// @ts-check

import {ask, tell} from './actions.js';
import {ApiError, get, patch, post} from './api.js';
import {h} from './dom.js';
import {count} from './format.js';
import {redraw} from './live.js';
import {apiPath, sign} from './parts.js';
import {may} from './rights.js';
import {hasEnded, owner} from './state.js';

/** The pause between two rounds of evictions, in milliseconds. */
const PAUSE = 1000;
/** How many pods a message names. */
const NAMES_MAX = 8;

/** @typedef {{text: string, isStopped: boolean}} Drain */

/**
 * The drains that this tab runs, by the name of the node.
 * @type {Map<string, Drain>}
 */
const drains = new Map();

/**
 * @param {string} node
 * @returns {View}
 */
export function drainButton(node) {
  const drain = drains.get(node);
  if (drain) return h('button', {key: 'stop', type: 'button', onclick: () => stop(node, drain)}, 'Stop draining');
  const onclick = () => askToDrain(node).catch((error) => failed(node, error));
  return may('patch', 'node') && may('create', 'pod', '', 'eviction') &&
    h('button', {key: 'drain', type: 'button', onclick}, 'Drain…');
}

/**
 * How far the drain of a node is, if this tab runs one.
 * @param {string} node
 * @returns {View}
 */
export function drainProgress(node) {
  const drain = drains.get(node);
  return drain && h('p', {class: 'state', role: 'status'}, sign({level: 'busy', word: 'Draining'}), drain.text);
}

/**
 * The pods that a drain evicts, and those among them that are lost, lose data, or may fail their Job.
 * @param {Pod[]} pods
 * @returns {{evicted: Pod[], unowned: Pod[], withData: Pod[], ofJobs: Pod[]}}
 */
export function drainPlan(pods) {
  const evicted = pods.filter((pod) => hasEnded(pod) || owner(pod)?.kind !== 'DaemonSet');
  const active = evicted.filter((pod) => !hasEnded(pod));
  return {
    evicted,
    unowned: active.filter((pod) => !owner(pod)),
    withData: active.filter(({spec}) => spec.volumes?.some(({emptyDir}) => emptyDir)),
    ofJobs: active.filter((pod) => owner(pod)?.kind === 'Job'),
  };
}

/** @param {string} node */
async function askToDrain(node) {
  const {evicted, unowned, withData, ofJobs} = drainPlan(await podsOn(node));
  /** @type {(pods: Pod[], text: string) => View} */
  const consent = (pods, text) =>
    pods.length > 0 && h('label', {}, h('input', {type: 'checkbox', required: true}), `${text}: ${names(pods)}`);
  const ended = evicted.filter(hasEnded).length;
  const text = [
    h('p',
      {},
      `The node is cordoned, and ${count(evicted.length - ended, 'pod is', 'pods are')} evicted. `,
      ended > 0 && `${count(ended, 'pod that has ended is', 'pods that have ended are')} deleted. `,
      'Pods of DaemonSets stay. Keep this tab open until the drain is done.'),
    consent(unowned, 'Delete the pods that no controller recreates'),
    consent(withData, 'Delete the data in emptyDir volumes of'),
    consent(ofJobs, 'Stop the pods of Jobs, which fail unless they have a retry left (bosun drain would wait)'),
  ];
  ask(`Drain ${node}?`, text, 'Drain', () => run(node, [...unowned, ...withData, ...ofJobs]));
}

/**
 * @param {string} node
 * @param {Pod[]} accepted The pods whose loss the person has agreed to.
 */
async function run(node, accepted) {
  const drain = {text: '', isStopped: false};
  drains.set(node, drain);
  try {
    await patch(apiPath('node', {name: node}), {spec: {unschedulable: true}});
    const {evicted, unowned, withData, ofJobs} = drainPlan(await podsOn(node));
    const unasked = [...new Set([...unowned, ...withData, ...ofJobs])].filter((pod) => !isAmong(pod, accepted));
    if (unasked.length) throw new Error(`${names(unasked)} came while you were asked. Drain the cordoned node again`);
    await evictAll(node, evicted, drain);
  } catch (error) {
    failed(node, /** @type {Error} */ (error));
  }
  if (!drain.isStopped) drains.delete(node);
  redraw();
}

/**
 * Evicts pods until they are gone, or the person stops the drain.
 * @param {string} node
 * @param {Pod[]} pods
 * @param {Drain} drain
 */
async function evictAll(node, pods, drain) {
  while (!drain.isStopped) {
    // If the server does not answer, the next round asks again.
    const present = await podsOn(node).catch((error) => (isTemporary(error) ? pods : Promise.reject(error)));
    const left = present.filter((pod) => isAmong(pod, pods));
    if (!left.length) return tell({level: 'good', text: `${node} is drained`});
    let reason = '';
    for (const pod of left.filter(({metadata}) => !metadata.deletionTimestamp))
      if (!drain.isStopped) reason = (await evict(pod)) || reason;
    drain.text = `${count(left.length, 'pod')} left: ${names(left)}. ${reason}`;
    redraw();
    await new Promise((resolve) => setTimeout(resolve, PAUSE));
  }
}

/**
 * @param {Pod} pod
 * @returns {Promise<string>} Why the pod has to stay for now; empty if it goes.
 */
async function evict({metadata: {namespace, name, uid}}) {
  const eviction =
    {apiVersion: 'policy/v1', kind: 'Eviction', metadata: {namespace, name}, deleteOptions: {preconditions: {uid}}};
  try {
    await post(`${apiPath('pod', {namespace, name})}/eviction`, eviction);
  } catch (error) {
    if (!(error instanceof ApiError)) throw error;
    if (isTemporary(error)) return error.message;
    // With these codes, the pod is gone, or another pod has its name.
    if (error.code !== 404 && error.code !== 409) throw error;
  }
  return '';
}

/**
 * @param {string} node
 * @param {Drain} drain
 */
function stop(node, drain) {
  drain.isStopped = true;
  drains.delete(node);
  tell({level: 'good', text: `The drain is stopped. ${node} stays cordoned`});
  redraw();
}

/**
 * 429 is the answer while a PodDisruptionBudget allows no eviction.
 * @type {(error: ApiError) => boolean}
 */
const isTemporary = ({code}) => [0, 429, 503, 504].includes(code);

/** @type {(node: string) => Promise<Pod[]>} */
const podsOn = async (node) => (await get(`/api/v1/pods?fieldSelector=spec.nodeName%3D${node}`)).items;

/** @type {(pod: Pod, pods: Pod[]) => boolean} */
const isAmong = (pod, pods) => pods.some(({metadata}) => metadata.uid === pod.metadata.uid);

/** @type {(pods: Pod[]) => string} */
const names = (pods) =>
  pods.slice(0, NAMES_MAX).map(({metadata}) => `${metadata.namespace}/${metadata.name}`).join(', ') +
  (pods.length > NAMES_MAX ? ` and ${pods.length - NAMES_MAX} more` : '');

/** @type {(node: string, error: Error) => void} */
const failed = (node, error) => tell({level: 'bad', text: `Cannot drain ${node}: ${error.message}`});
