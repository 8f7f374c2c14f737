// The failures of the last 24 hours, by CronJob. They have a request of their own, so that frequent runs cannot push them out.
// @ts-check

import {h} from './dom.js';
import {count, time} from './format.js';
import {lastOutput} from './log.js';
import {linkTo, note, section, sign, when} from './parts.js';
import {FAILURES_EACH_MAX} from './runs.js';

/** How many CronJobs and Jobs are listed. */
const GROUPS_SHOWN = 50;

/**
 * Nothing if no run has failed.
 * @param {JobRecord[]} records The latest first.
 * @param {boolean} showsNamespace
 * @returns {View}
 */
export function night(records, showsNamespace) {
  /** @type {Map<string, JobRecord[]>} */
  const groups = new Map();
  for (const record of records) {
    const {namespace, name} = record.metadata;
    const key = `${namespace}/${record.cronJob ?? `job/${name}`}`;
    groups.set(key, [...(groups.get(key) ?? []), record]);
  }
  if (!groups.size) return null;
  return section(
    'Failed in the last 24 hours',
    null,
    h('ul', {class: 'attention night'}, [...groups].slice(0, GROUPS_SHOWN).map(([key, own]) => entry(key, own, showsNamespace))),
    groups.size > GROUPS_SHOWN &&
      note(`${groups.size - GROUPS_SHOWN} more are not shown. To see all: bosun history --failed --since 24h -A`)
  );
}

/** @type {(key: string, records: JobRecord[], showsNamespace: boolean) => View} */
function entry(key, records, showsNamespace) {
  const [{metadata, cronJob, message, pod, result}] = records;
  const {namespace} = metadata;
  const amount = records.length < FAILURES_EACH_MAX ? count(records.length, 'run') : `${records.length} or more runs`;
  /** @param {JobRecord} record */
  const link = (record) => linkTo('job', record.metadata, when(time(record.endTime)));
  return h(
    'li',
    {key},
    sign({level: 'bad', word: ''}),
    h('div',
      {class: 'what'},
      h('p',
        {},
        cronJob ? linkTo('cronjob', {namespace, name: cronJob}) : linkTo('job', metadata),
        ' ',
        h('small', {}, amount, showsNamespace && ` in ${namespace}`),
        ' ',
        result === 'Deleted' ? 'was replaced or deleted before it ended' : message),
      h('p', {class: 'times'}, records.map(link))),
    pod && lastOutput({namespace, pod}, 1)
  );
}
