// Custom resources: the kinds that discovery lists, their objects with the server's columns, and one object.
// @ts-check

import {h} from './dom.js';
import {eventsOf} from './events.js';
import {live, polled} from './live.js';
import {foldedManifest} from './manifest.js';
import {selectedNamespace} from './namespace.js';
import {facts, note, rowsOf, searchable, section, table, whenAgo} from './parts.js';
import {yaml} from './yaml.js';

const DISCOVERY = 'application/json;g=apidiscovery.k8s.io;v=v2;as=APIGroupDiscoveryList';
const TABLE = 'application/json;as=Table;v=v1;g=meta.k8s.io';
/** The label by which discovery marks the groups of CustomResourceDefinitions. */
const CUSTOM_GROUP = 'bosun.dev/custom';
/** In seconds. Tables are polled, because the server computes the ages in their cells. */
const DISCOVERY_INTERVAL = 30;
const TABLE_INTERVAL = 5;
const ROWS_MAX = 1000;

/** @returns {{items: CustomKind[], isLoaded: boolean, error: unknown}} Each kind in its preferred version. */
export function customKinds() {
  const {value, isLoaded, error} = polled('/apis', DISCOVERY_INTERVAL, DISCOVERY);
  const kinds = new Map();
  for (const {metadata, versions} of value?.items ?? []) {
    for (const {version, resources} of metadata.labels?.[CUSTOM_GROUP] ? versions : []) {
      for (const {resource: plural, responseKind: {kind}, scope} of resources) {
        const name = `${plural}.${metadata.name}`;
        if (!kinds.has(name)) kinds.set(name, {name, plural, kind, scope, apiVersion: `${metadata.name}/${version}`});
      }
    }
  }
  return {items: [...kinds.values()], isLoaded, error};
}

/** @returns {View} */
export function customKindsPage() {
  /** @type {Column<CustomKind>[]} */
  const columns = [
    {title: 'Kind', cell: ({name, kind}) => link([name], kind)},
    {title: 'API version', cell: ({apiVersion}) => apiVersion},
    {title: 'Scope', cell: ({scope}) => scope},
  ];
  /** @type {(kinds: CustomKind[]) => View} */
  const show = (kinds) => table(columns, kinds, (/** @type {any} */ {name}) => name);
  return [h('h1', {}, 'Custom resources'), rowsOf(customKinds(), 'There are no CustomResourceDefinitions.', show)];
}

/**
 * @param {string[]} names A definition; or a namespace, which may be empty, a definition and an object.
 * @returns {View}
 */
export function customPage(...names) {
  const [namespace, definition, name] = names.length > 1 ? names : [selectedNamespace(), names[0]];
  const missing = `There is no CustomResourceDefinition ${definition}.`;
  return rowsOf(customKinds(), missing, (/** @type {CustomKind[]} */ kinds) => {
    const kind = kinds.find((known) => known.name === definition);
    if (!kind) return note(missing);
    return name ? objectPage(kind, namespace, name) : listPage(kind, namespace);
  });
}

/** @type {(names: string[], text: string) => View} */
const link = (names, text) =>
  h('a', {class: 'name', href: `#/custom/${names.map(encodeURIComponent).join('/')}`}, text);

/** @type {(kind: CustomKind, namespace: string) => string} */
function collection({apiVersion, plural, scope}, namespace) {
  const place = namespace && scope === 'Namespaced' ? `/namespaces/${encodeURIComponent(namespace)}` : '';
  return `/apis/${apiVersion}${place}/${plural}`;
}

/** @type {(kind: CustomKind, namespace: string) => View} */
function listPage(kind, namespace) {
  const path = `${collection(kind, namespace)}?resourceVersion=0&limit=${ROWS_MAX}`;
  const {value, isLoaded, error} = polled(path, TABLE_INTERVAL, TABLE);
  /** @type {Column<TableRow>[]} */
  const columns = [{
    title: 'Name',
    cell: ({object: {metadata}}) => link([metadata.namespace ?? '', kind.name, metadata.name], metadata.name)
  }];
  if (!namespace && kind.scope === 'Namespaced')
    columns.push({title: 'Namespace', cell: ({object}) => object.metadata.namespace});
  for (const [index, {name, priority}] of (value?.columnDefinitions ?? []).entries()) {
    if (index > 0 && !priority) columns.push({title: name, cell: ({cells}) => String(cells[index] ?? '')});
  }
  const rows = {isLoaded, error, items: value?.rows, omitted: value?.metadata.remainingItemCount};
  /** @type {(shown: TableRow[]) => View} */
  const show = (shown) => table(columns, shown, (/** @type {any} */ {object}) => object.metadata.uid);
  return [
    h('h1', {}, kind.kind),
    searchable(kind.name, rows, `There are no ${kind.plural} here.`, (/** @type {TableRow} */ {cells}) => cells, show),
  ];
}

/** @type {(kind: CustomKind, namespace: string, name: string) => View} */
function objectPage(kind, namespace, name) {
  /** @type {(objects: (ApiObject & {status?: unknown})[]) => View} */
  const show = ([{status, ...object}]) => [
    h('h1', {}, name),
    facts([
      ['Kind', link([kind.name], kind.kind)],
      ['Namespace', namespace],
      ['Created', whenAgo(Date.parse(object.metadata.creationTimestamp))],
      ['Being deleted', object.metadata.deletionTimestamp && whenAgo(Date.parse(object.metadata.deletionTimestamp))],
    ]),
    status !== undefined && section('Status', null, h('div', {class: 'manifest'}, h('pre', {tabindex: 0}, yaml(status)))),
    eventsOf(object.metadata),
    foldedManifest(kind.name, object),
  ];
  const found = live(collection(kind, namespace), {fieldSelector: `metadata.name=${name}`});
  return rowsOf(found, `There is no ${kind.kind} ${name}. It may have been deleted.`, show);
}
