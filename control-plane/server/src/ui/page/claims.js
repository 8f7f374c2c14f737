// PersistentVolumeClaims: where their data is, and which pods use it.
// @ts-check

import {buttonsFor} from './actions.js';
import {h} from './dom.js';
import {eventsOf} from './events.js';
import {bytes} from './format.js';
import {live, polled} from './live.js';
import {selectedNamespace} from './namespace.js';
import {one} from './one.js';
import {apiPath, facts, linkTo, NAMESPACE_COLUMN, note, rowsOf, section, sign, table, whenAgo} from './parts.js';
import {podsTable} from './pods.js';
import {METRICS_INTERVAL} from './resources.js';
import {claimNames, claimState, hasEnded} from './state.js';

const KIND = 'persistentvolumeclaim';

/**
 * @typedef {object} ClaimFacts
 * @property {string} namespace
 * @property {string} name
 * @property {string | null} node
 * @property {number | null} usedBytes
 * @property {string | null} backupCronJob
 * @property {string | null} lastBackupTime
 */

/** @returns {View} */
export function claimsPage() {
  const namespace = selectedNamespace();
  /** @type {(claims: Claim[]) => View} */
  const show = (claims) => claimsTable(claims, namespace, namespace ? [] : [NAMESPACE_COLUMN]);
  return [h('h1', {}, 'Claims'), rowsOf(live(apiPath(KIND, {namespace})), 'There are no claims here.', show)];
}

/**
 * Some claims of a namespace, for the page of an object that uses them.
 * @param {string} namespace
 * @param {(claim: Claim) => boolean} isShown
 * @returns {View}
 */
export function claimsSection(namespace, isShown) {
  /** @type {(claims: Claim[]) => View} */
  const show = (claims) => claimsTable(claims.filter(isShown), namespace, []);
  return section('Claims', null, rowsOf(live(apiPath(KIND, {namespace})), 'There is no claim yet.', show));
}

/** @type {(namespace: string, name: string) => View} */
export const claimPage = (namespace, name) => one(KIND, {namespace, name}, (/** @type {Claim} */ claim) => {
  const {metadata, spec} = claim;
  const pods = podsByClaim(namespace).get(`${namespace}/${name}`) ?? [];
  const state = claimState(claim, pods);
  const known = factsByClaim(namespace).get(`${namespace}/${name}`);
  return [
    h('div', {class: 'head'}, h('h1', {}, name), buttonsFor(KIND, claim)),
    h('p', {class: 'state'}, sign(state), state.detail && ` ${state.detail}`),
    facts([
      ['Namespace', namespace],
      ['Created', whenAgo(Date.parse(metadata.creationTimestamp))],
      ['Size', size(claim)],
      ['Used', used(known)],
      ['Node', nodeLink(known)],
      ['Last backup', lastBackup(known)],
      ['Backed up by', known?.backupCronJob && linkTo('cronjob', {namespace, name: known.backupCronJob})],
      ['Access modes', spec.accessModes?.join(', ')],
      ['Storage class', spec.storageClassName],
      ['Volume', spec.volumeName],
      ...(spec.volumeName ? volumeFacts(spec.volumeName) : []),
    ]),
    section('Pods', null, pods.length ? podsTable(pods, {}) : note('No pod uses it.')),
    eventsOf(metadata),
  ];
});

/**
 * Where the data is. Empty for a person who may not read PersistentVolumes.
 * @param {string} name
 * @returns {[string, View][]}
 */
function volumeFacts(name) {
  const [volume] = live('/api/v1/persistentvolumes', {fieldSelector: `metadata.name=${name}`}).items;
  if (!volume) return [];
  const {local, hostPath, nfs, persistentVolumeReclaimPolicy} = volume.spec;
  return [
    ['Path', nfs ? `${nfs.server}:${nfs.path}` : (local ?? hostPath)?.path],
    ['If the claim is deleted', persistentVolumeReclaimPolicy === 'Delete' ? 'its data is deleted' : 'its data stays'],
  ];
}

/**
 * @param {Claim[]} claims
 * @param {string} namespace Empty for all.
 * @param {Column<Claim>[]} behindName
 * @returns {View}
 */
function claimsTable(claims, namespace, behindName) {
  const pods = podsByClaim(namespace);
  /** @type {(claim: Claim) => Pod[]} */
  const podsOf = ({metadata}) => pods.get(`${metadata.namespace}/${metadata.name}`) ?? [];
  const known = factsByClaim(namespace);
  /** @type {(claim: Claim) => ClaimFacts | undefined} */
  const factsOf = ({metadata}) => known.get(`${metadata.namespace}/${metadata.name}`);
  /** @type {Column<Claim>[]} */
  const columns = [
    {title: 'Claim', cell: ({metadata}) => linkTo(KIND, metadata)},
    ...behindName,
    {title: 'State', cell: (claim) => sign(claimState(claim, podsOf(claim)))},
    {title: 'Size', cell: size},
    {title: 'Used', cell: (claim) => used(factsOf(claim))},
    {title: 'Node', cell: (claim) => nodeLink(factsOf(claim))},
    {title: 'Last backup', cell: (claim) => lastBackup(factsOf(claim))},
    {
      title: 'Pods',
      class: 'text',
      cell: (claim) => podsOf(claim).map(({metadata}, index) => [index > 0 && ', ', linkTo('pod', metadata)])
    },
  ];
  return table(columns, claims);
}

/**
 * What the leader knows of each bound claim, by `NAMESPACE/NAME`.
 * @param {string} namespace Empty for all.
 * @returns {Map<string, ClaimFacts>}
 */
function factsByClaim(namespace) {
  const path = `/apis/bosun.dev/v1/${namespace ? `namespaces/${encodeURIComponent(namespace)}/` : ''}claims`;
  /** @type {ClaimFacts[]} */
  const items = polled(path, METRICS_INTERVAL).value?.items ?? [];
  return new Map(items.map((item) => [`${item.namespace}/${item.name}`, item]));
}

/** @type {(known?: ClaimFacts) => View} */
const used = (known) => typeof known?.usedBytes === 'number' && bytes(known.usedBytes);

/** @type {(known?: ClaimFacts) => View} */
const nodeLink = (known) => known?.node && linkTo('node', {name: known.node});

/** @type {(known?: ClaimFacts) => View} */
const lastBackup = (known) => known && (known.lastBackupTime ? whenAgo(Date.parse(known.lastBackupTime)) : 'never');

/**
 * The pods that use each claim, by `NAMESPACE/NAME` of the claim.
 * @param {string} namespace Empty for all.
 * @returns {Map<string, Pod[]>}
 */
function podsByClaim(namespace) {
  const found = new Map();
  for (const pod of live(apiPath('pod', {namespace}), {fieldSelector: 'status.phase!=Succeeded'}).items) {
    for (const name of hasEnded(pod) ? [] : new Set(claimNames(pod))) {
      const key = `${pod.metadata.namespace}/${name}`;
      found.set(key, [...(found.get(key) ?? []), pod]);
    }
  }
  return found;
}

/**
 * @param {Claim} claim
 * @returns {string | undefined}
 */
function size({spec, status}) {
  const wanted = spec.resources?.requests?.storage;
  const given = status?.capacity?.storage ?? wanted;
  return given === wanted ? given : `${given}, requests ${wanted}`;
}
