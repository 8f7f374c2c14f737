// What pods request of processors and memory, and what they use.
// @ts-check

import {h} from './dom.js';
import {bytes, cores, quantity} from './format.js';
import {polled} from './live.js';
import {meter} from './parts.js';
import {hasEnded} from './state.js';

/** @typedef {'cpu' | 'memory'} Resource */

/** Seconds between two requests for measurements. Agents measure every 15 s. */
export const METRICS_INTERVAL = 10;

const FORMATS = {
  cpu: cores,
  memory: bytes
};

/** @type {(amounts: number[]) => number} */
const sum = (amounts) => amounts.reduce((total, amount) => total + amount, 0);

/**
 * What the scheduler has reserved for these pods.
 * @type {(pods: Pod[], resource: Resource) => number}
 */
export const requested = (pods, resource) =>
  sum(pods.filter((pod) => !hasEnded(pod)).map(({spec}) => effective(spec, 'requests', resource)));

/**
 * The request or limit of a whole pod. Init containers run one after the other, beside the sidecars that have started
 * before them. Source: Kubernetes' effective request of a pod.
 * @param {PodSpec} spec
 * @param {keyof Resources} bound
 * @param {Resource} resource
 * @returns {number}
 */
function effective(spec, bound, resource) {
  /** @type {(part: {resources?: Resources}) => number} */
  const amount = ({resources}) => quantity(resources?.[bound]?.[resource]);
  let sidecars = 0;
  let peak = 0;
  for (const container of spec.initContainers ?? []) {
    peak = Math.max(peak, sidecars + amount(container));
    if (container.restartPolicy === 'Always') sidecars += amount(container);
  }
  const ofContainers = Math.max(peak, sidecars + sum(spec.containers.map(amount)));
  return (amount(spec) || ofContainers) + quantity(spec.overhead?.[resource]);
}

/**
 * What a pod uses now, beside its request and its limit, as entries for `facts`.
 * @param {Pod} pod
 * @returns {[string, View][]}
 */
export function usageFacts({metadata: {namespace, name}, spec, status}) {
  if (status?.phase !== 'Running') return [];
  // A list, because a pod that is not measured yet would be a 404, after which the page pauses for minutes.
  const {value, error} = polled(
    `/apis/metrics.k8s.io/v1beta1/namespaces/${namespace}/pods?fieldSelector=metadata.name%3D${name}`, METRICS_INTERVAL
  );
  if (error?.code === 403) return [];
  /** @type {{usage: Quantities}[] | undefined} */
  const measured = value?.items[0]?.containers;
  /** @type {(resource: Resource) => View} */
  const shown = (resource) => {
    const format = FORMATS[resource];
    const used = measured && sum(measured.map(({usage}) => quantity(usage[resource])));
    const request = effective(spec, 'requests', resource);
    // One container without a limit can take everything.
    const isLimited =
      spec.resources?.limits?.[resource] || spec.containers.every(({resources}) => resources?.limits?.[resource]);
    const limit = isLimited ? effective(spec, 'limits', resource) : 0;
    const bounds =
      [request ? `requests ${format(request)}` : 'no request', limit ? `limit ${format(limit)}` : 'no limit'];
    return [
      limit || used === undefined ? meter(used, limit, format(used ?? 0)) : format(used),
      h('div', {}, h('small', {}, bounds.join(', '))),
    ];
  };
  return [['Processors', shown('cpu')], ['Memory', shown('memory')]];
}
