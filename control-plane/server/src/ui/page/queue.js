// What each namespace uses, and who waits, in which order and why. `bosun queue` shows the same.
// @ts-check

import {h} from './dom.js';
import {time} from './format.js';
import {polled} from './live.js';
import {selectedNamespace} from './namespace.js';
import {KINDS, linkTo, meter, note, refusal, section, table, whenAgo} from './parts.js';

/** Seconds between two requests. */
const INTERVAL = 3;

/** @type {Column<NamespaceShare>[]} */
const SHARE_COLUMNS = [
  {title: 'Namespace', cell: ({name}) => name},
  {title: 'Share', cell: (it) => meter(it.sharePercent, 100, `${it.sharePercent} % ${it.dominantResource}`)},
  {title: 'Weight', class: 'number', cell: ({weight}) => weight},
  {title: 'Running', class: 'number', cell: ({runningPods}) => runningPods},
  {title: 'Waiting', class: 'number', cell: ({waitingPods}) => waitingPods},
  {title: 'Requests', class: 'text', cell: requestsText},
];

/** @type {Column<QueueEntry>[]} */
const ENTRY_COLUMNS = [
  {title: 'Name', cell: (it) => Object.hasOwn(KINDS, it.kind.toLowerCase()) ? linkTo(it.kind.toLowerCase(), it) : it.name},
  {title: 'Turn', class: 'number', cell: ({position}) => position},
  {title: 'Namespace', cell: ({namespace}) => namespace},
  {title: 'Pods', class: 'number', cell: ({pods}) => pods || null},
  {title: 'Each', cell: requestsText},
  {title: 'Since', cell: ({since}) => whenAgo(time(since))},
  {title: 'Reason', class: 'text', cell: ({reason}) => reason},
];

/** @returns {View} */
export function queuePage() {
  const namespace = selectedNamespace();
  const place = namespace ? `namespaces/${encodeURIComponent(namespace)}/` : '';
  const {value, error} = polled(`/apis/bosun.dev/v1/${place}queue`, INTERVAL);
  const title = h('h1', {}, 'Queue');
  if (!value) return [title, error ? refusal(error) : note('Loading…')];
  /** @type {QueueReport} */
  const {namespaces, waiting, omitted} = value;
  /** @type {(row: any) => string} */
  const key = (row) => [row.namespace, row.kind, row.name, row.position === null, row.pods === 0].join('/');
  return [
    title,
    section('Shares', null, namespaces.length ? table(SHARE_COLUMNS, namespaces, key) : note('No pod runs.')),
    section(
      'Waiting',
      null,
      waiting.length ? table(ENTRY_COLUMNS, waiting, key) : note('Nothing waits.'),
      omitted > 0 && note(`${omitted} more wait behind these.`)
    ),
  ];
}

/** @param {{requests: Quantities}} row */
function requestsText({requests}) {
  return Object.entries(requests).map(([resource, amount]) => `${amount} ${resource}`).join(', ');
}
