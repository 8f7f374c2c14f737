// What the cluster has done with an object, and what went wrong.

import {time} from './format.js';
import {live} from './live.js';
import {rowsOf, section, sign, table, when} from './parts.js';

const latest = ({eventTime, firstTimestamp, lastTimestamp, series, metadata}) =>
  time(series?.lastObservedTime ?? lastTimestamp ?? eventTime ?? firstTimestamp ?? metadata.creationTimestamp);

/** The Events about an object, the newest first. */
export function eventsOf({namespace = 'default', uid}) {
  const events =
    live(`/api/v1/namespaces/${encodeURIComponent(namespace)}/events`, {fieldSelector: `involvedObject.uid=${uid}`});
  return section(
    'Events',
    null,
    rowsOf(
      events,
      'None. Events are kept for an hour.',
      (items) => table(
        [
          {title: 'Time', cell: (event) => when(latest(event))},
          {
            title: 'Reason',
            cell: ({type, reason}) => sign({level: type === 'Warning' ? 'warn' : 'quiet', word: reason})
          },
          {
            title: 'Message',
            class: 'text',
            cell: ({message, count}) => `${message}${count > 1 ? ` (${count} times)` : ''}`
          },
        ],
        [...items].sort((a, b) => latest(b) - latest(a))
      )
    )
  );
}
