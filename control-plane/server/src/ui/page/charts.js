// How long the runs of a CronJob took and how much memory they used, and which of them are unusual.
// @ts-check

import {h} from './dom.js';
import {bytes, count, moment, span, time} from './format.js';
import {note, pageOf, section, sign} from './parts.js';

/** How many runs a chart has. More would be too narrow for a finger. */
const RUNS_DRAWN = 60;
/** With fewer good runs, none is usual. */
const USUAL_RUNS_MIN = 5;
/** A good run is far shorter than usual if it takes less than this share of the median, and at least a second less. */
const SHORT_SHARE = 0.1;

/** @param {JobRecord} record In milliseconds. Older releases have recorded only whole seconds. */
const durationOf = ({usage, startTime, endTime}) =>
  usage ? usage.durationMillis ?? 0 : (time(endTime) ?? 0) - (time(startTime ?? endTime) ?? 0);

/** @param {JobRecord} record */
const wasRetried = ({result, attempts = 0, succeeded = 0}) => result === 'Complete' && attempts > succeeded;

/**
 * The good runs that were far shorter than usual, and whether all recent ones needed a retry.
 * @param {JobRecord[]} records Those of one CronJob, the latest first.
 * @returns {{short: JobRecord[], alwaysRetries: boolean}}
 */
export function unusual(records) {
  const good = records.filter(({result, parameters}) => result === 'Complete' && !parameters).slice(0, RUNS_DRAWN);
  if (good.length < USUAL_RUNS_MIN) return {short: [], alwaysRetries: false};
  const usual = good.map(durationOf).sort((a, b) => a - b)[Math.floor(good.length / 2)];
  return {
    short: good.filter((record) => durationOf(record) < Math.min(SHORT_SHARE * usual, usual - 1000)),
    alwaysRetries: good.slice(0, USUAL_RUNS_MIN).every(wasRetried),
  };
}

/** @type {(records: JobRecord[]) => View} The marks of a CronJob whose latest runs are unusual. */
export function marks(records) {
  const {short, alwaysRetries} = unusual(records);
  return [
    alwaysRetries && sign({level: 'warn', word: 'Needs a retry every time'}),
    short.includes(records[0]) && sign({level: 'warn', word: 'Far shorter than usual'}),
  ];
}

/** @param {number} milliseconds */
export const exactSpan = (milliseconds) =>
  milliseconds < 1000 ? `${milliseconds} ms` : milliseconds < 10_000 ? `${(milliseconds / 1000).toFixed(1)} s` : span(milliseconds);

/** @param {JobRecord} record */
export function memoryOf({usage, unmeasuredPods}) {
  if (!usage?.peakMemoryBytes) return '';
  const bound = usage.sampled || unmeasuredPods ? 'at least ' : usage.memoryIsUpperBound ? 'at most ' : '';
  return bound + bytes(usage.peakMemoryBytes);
}

/**
 * @param {JobRecord[]} records Those of one CronJob, the latest first.
 * @param {number} requestedBytes
 * @returns {View}
 */
export function charts(records, requestedBytes) {
  const runs = records.filter(({result}) => result !== 'Skipped').slice(0, RUNS_DRAWN).reverse();
  if (!runs.length) return null;
  const {short} = unusual(records);
  const isSampled = runs.some(({usage}) => usage?.sampled);
  /** @param {JobRecord} run */
  const peak = ({usage}) => usage?.peakMemoryBytes ?? 0;
  const remark = [requestedBytes && `requests ${bytes(requestedBytes)}`, isSampled && 'by samples every 15 s'];
  return h(
    'div',
    {class: 'pair'},
    section(
      'Duration',
      h('small', {}, count(runs.length, 'run'), short.length > 0 && `, ${short.length} far shorter than usual`),
      chart(runs, durationOf, exactSpan, short)
    ),
    section(
      'Peak memory',
      h('small', {}, remark.filter(Boolean).join(', ')),
      runs.some(peak) ? chart(runs, peak, bytes, []) : note('No run was measured. An engine is sampled only every 15 s.')
    )
  );
}

/** @type {(runs: JobRecord[], amountOf: (run: JobRecord) => number, inWords: (amount: number) => string, short: JobRecord[]) => View} */
function chart(runs, amountOf, inWords, short) {
  const most = Math.max(...runs.map(amountOf));
  /** @param {JobRecord} run */
  const bar = (run) => {
    const oddity = short.includes(run) ? 'far shorter than usual' : wasRetried(run) && count(run.attempts ?? 0, 'attempt');
    const text = [moment(time(run.endTime)), run.cause ?? run.result, inWords(amountOf(run)), oddity].filter(Boolean).join(', ');
    return h('a', {
      key: run.metadata.uid,
      class: run.result !== 'Complete' ? 'bad' : oddity ? 'warn' : 'good',
      href: pageOf('job', {namespace: run.metadata.namespace, name: run.metadata.name}),
      title: text,
      'aria-label': text,
      tabindex: run.result === 'Complete' && !oddity ? -1 : null,
      style: {'--high': `${((100 * amountOf(run)) / (most || 1)).toFixed(1)}%`},
    });
  };
  const [first, last] = [runs[0], runs[runs.length - 1]];
  return h(
    'div',
    {class: 'chart'},
    h('small', {}, inWords(most)),
    h('div', {class: 'bars'}, runs.map(bar)),
    h('div', {class: 'ends'}, [first, last].map((run) => h('small', {}, `${moment(time(run.endTime))}: ${inWords(amountOf(run))}`)))
  );
}
