// The revisions of a Deployment, a StatefulSet or a DaemonSet, and what each has changed.
// @ts-check

import {changes} from './changes.js';
import {h} from './dom.js';
import {time} from './format.js';
import {table, when} from './parts.js';
import {CAUSE} from './revisions.js';
import {yaml} from './yaml.js';

/**
 * @param {Revision[]} revisions The newest first.
 * @param {(revision: Revision) => View} title
 * @param {(revision: Revision) => View} goBackButton
 * @returns {View}
 */
export function revisionsTable(revisions, title, goBackButton) {
  /** @type {Column<Revision>[]} */
  const columns = [
    {title: 'Revision', cell: title},
    {title: 'Created', cell: ({metadata}) => when(time(metadata.creationTimestamp))},
    {title: 'Pods', class: 'number', cell: ({pods}) => pods || null},
    {title: 'Changes', class: 'text', cell: (revision) => changesOf(revision, revisions)},
    {title: 'Reason', class: 'text', cell: ({metadata}) => metadata.annotations?.[CAUSE]},
    {title: '', cell: (revision) => revision !== revisions[0] && goBackButton(revision)},
  ];
  return table(columns, revisions);
}

/**
 * How a revision differs from the one before it.
 * @param {Revision} revision
 * @param {Revision[]} revisions The newest first.
 * @returns {View}
 */
export function changesOf({number, template}, revisions) {
  const earlier = revisions.find((other) => other.number < number);
  if (!earlier) {
    const images = template.spec.containers.map(({image}) => image).join(', ');
    return h('small', {}, `The oldest revision that is kept, with ${images}`);
  }
  /** @type {(tag: string, value: unknown) => View} */
  const shown = (tag, value) => value !== undefined && h(tag, {}, yaml(value).trimEnd());
  return h(
    'ul',
    {class: 'changes'},
    // Going back renumbers a revision, which leaves a gap.
    earlier.number < number - 1 && h('li', {}, h('small', {}, `Since revision ${earlier.number}:`)),
    changes(
      earlier.template, template
    ).map(({path, before, after
          }) => h('li', {}, path.replace(/^spec\./, ''), shown('del', before), shown('ins', after)))
  );
}
