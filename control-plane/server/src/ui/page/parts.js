// The pieces from which all pages are made.

import {h} from './dom.js';
import {ago, fullTime, moment} from './format.js';
import {redraw} from './live.js';
import {selectedNamespace, selectNamespace} from './namespace.js';

/** Signs differ in shape, so that nobody has to tell colours apart. */
const SIGNS = {
  good: 'M3.5 8.5l3 3 6-7',
  bad: 'M4 4l8 8M12 4l-8 8',
  warn: 'M8 3v6.2M8 12v.6',
  busy: 'M5 3.5l7 4.5-7 4.5z',
  quiet: 'M4 8h8',
};

/** The sign of a level, with or without a word behind it. */
export function sign({level, word}, text = word) {
  return h(
    'span',
    {class: `sign ${level}`},
    h('svg', {viewBox: '0 0 16 16', 'aria-hidden': 'true'}, h('path', {d: SIGNS[level]})),
    text && h('span', {}, text)
  );
}

/** The plural names of the kinds that have pages, with their place in the API. */
export const KINDS = {
  cronjob: {path: 'cronjobs', api: '/apis/batch/v1', group: 'batch', word: 'CronJob'},
  job: {path: 'jobs', api: '/apis/batch/v1', group: 'batch', word: 'Job'},
  deployment: {path: 'deployments', api: '/apis/apps/v1', group: 'apps', word: 'Deployment'},
  replicaset: {path: 'replicasets', api: '/apis/apps/v1', group: 'apps', word: 'ReplicaSet'},
  statefulset: {path: 'statefulsets', api: '/apis/apps/v1', group: 'apps', word: 'StatefulSet'},
  daemonset: {path: 'daemonsets', api: '/apis/apps/v1', group: 'apps', word: 'DaemonSet'},
  persistentvolumeclaim: {path: 'persistentvolumeclaims', api: '/api/v1', group: '', word: 'PersistentVolumeClaim'},
  pod: {path: 'pods', api: '/api/v1', group: '', word: 'Pod'},
  service: {path: 'services', api: '/api/v1', group: '', word: 'Service'},
  node: {path: 'nodes', api: '/api/v1', group: '', word: 'Node'},
};

/**
 * The path of an object in the API, or of a collection.
 * @param {string} kind
 * @param {{namespace?: string, name?: string}} object
 */
export function apiPath(kind, {namespace, name}) {
  const {api, path} = KINDS[kind];
  const place = namespace ? `/namespaces/${encodeURIComponent(namespace)}` : '';
  return `${api}${place}/${path}${name ? `/${encodeURIComponent(name)}` : ''}`;
}

/** The address of an object's page. */
export function pageOf(kind, {namespace, name}) {
  return `#/${[KINDS[kind].path, namespace, name].filter(Boolean).map(encodeURIComponent).join('/')}`;
}

/** A link to an object's page. */
export const linkTo = (kind, metadata, text = metadata.name) =>
  h('a', {class: 'name', href: pageOf(kind, metadata)}, text);

/** A time of day, with the full time as a tooltip. */
export const when = (at, text = moment(at)) =>
  (at === undefined ? null : h('time', {title: fullTime(at), datetime: new Date(at).toISOString()}, text));
export const whenAgo = (at) => when(at, ago(at));

/** A part of a page with a heading. `side` stands at the end of the line of the heading. */
export const section = (title, side, ...content) =>
  h('section', {key: title}, h('div', {class: 'head'}, h('h2', {}, title), side), content);

/** What stands where a list would be, if it is empty or cannot be shown. */
export const note = (...text) => h('p', {class: 'note'}, text);

/** A list as a table. Each column has a `title`, a `cell` for an object, and perhaps a `class`. */
export function table(columns, rows, key = (row) => row.metadata.uid) {
  return h(
    'div',
    {class: 'scroll', tabindex: rows.length ? null : '-1'},
    h('table',
      {},
      h('thead', {}, h('tr', {}, columns.map(({title, class: name}) => h('th', {scope: 'col', class: name}, title)))),
      h('tbody',
        {},
        rows.map(
          (row) =>
            h('tr',
              {key: key(row)},
              columns.map(({cell, class: name, title}) => h('td', {class: name, 'data-title': title}, cell(row))))
        )))
  );
}

/** For lists of all namespaces. Phones show it too: without it, objects of one name cannot be told apart. */
export const NAMESPACE_COLUMN = {
  title: 'Namespace',
  cell: ({metadata}) => metadata.namespace
};

/** The rows of a live list, or why there are none. */
export function rowsOf(list, empty, show) {
  if (list.isLoaded && list.items.length)
    return [
      show(list.items),
      list.omitted > 0 && note(`${list.omitted} more are not shown. Choose a namespace to see them.`)
    ];
  if (list.isLoaded) return note(empty);
  return list.error ? refusal(list.error) : note('Loading…');
}

/** Rows that a list shows at first. A button shows more. */
const ROWS_SHOWN = 200;

/** What somebody searches for in each list, and how many rows they see. It stays while they look at a single object. */
const searches = new Map();

/** The same for a long list, with a field that searches the texts of each object. */
export function searchable(name, list, empty, textsOf, show) {
  return rowsOf(list, empty, (items) => {
    const {query = '', shown = ROWS_SHOWN} = searches.get(name) ?? {};
    const words = query.toLowerCase().split(/\s+/);
    const found = query ?
      items.filter((item) => words.every((word) => textsOf(item).join(' ').toLowerCase().includes(word))) :
      items;
    const set = (change) => {
      searches.set(name, {query, shown, ...change});
      redraw();
    };
    return [
      h('div',
        {key: 'search', class: 'search'},
        h('input', {
          type: 'search',
          'data-search': true,
          placeholder: 'Search by name, state or node',
          'aria-label': `Search ${name}`,
          value: query,
          oninput: ({target}) => set({query: target.value})
        }),
        h('span', {role: 'status'}, query ? `${found.length} of ${items.length}` : items.length)),
      show(found.slice(0, shown)),
      found.length > shown &&
        h('button',
          {key: 'more', type: 'button', onclick: () => set({shown: shown + 5 * ROWS_SHOWN})},
          `Show more: there are ${found.length - shown} others`),
    ];
  });
}

/** A refusal names a namespace in which the request is allowed, if there is one. */
export const allowedNamespace = (error) => /allowed in the namespace "([^"]+)"/.exec(error.message)?.[1];

/** Why something cannot be shown. */
export function refusal(error) {
  const namespace = allowedNamespace(error);
  return h(
    'div',
    {class: 'note'},
    h('p', {class: 'message'}, error.message),
    namespace && namespace !== selectedNamespace() &&
      h('button',
        {type: 'button', class: 'main', onclick: () => selectNamespace(namespace)},
        `Show the namespace ${namespace}`)
  );
}

/** Names with their values. Those without a value are left out. */
export function facts(entries) {
  const known = entries.filter(([, value]) => value !== undefined && value !== null && value !== '' && value !== false);
  return h(
    'dl', {class: 'facts'}, known.map(([name, value]) => h('div', {key: name}, h('dt', {}, name), h('dd', {}, value)))
  );
}

/** How much of something is used, as a bar and in words. `used` is undefined until it is measured. */
export function meter(used, total, text) {
  if (used === undefined) return h('small', {}, 'not measured yet');
  const share = `${Math.min(100, (100 * used) / (total || 1)).toFixed(1)}%`;
  return h(
    'span',
    {class: `meter ${used > 0.9 * total ? 'full' : ''}`},
    h('span', {class: 'bar', 'aria-hidden': 'true', style: {'--used': share}}),
    h('span', {}, text)
  );
}
