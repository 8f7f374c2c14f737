// Jobs: their progress, and each attempt with its output.

import {buttonsFor} from './actions.js';
import {exactSpan, memoryOf} from './charts.js';
import {h} from './dom.js';
import {eventsOf} from './events.js';
import {count, span, time} from './format.js';
import {live, redraw} from './live.js';
import {logView} from './log.js';
import {containersOf} from './manifest.js';
import {selectedNamespace} from './namespace.js';
import {one} from './one.js';
import {apiPath, facts, linkTo, NAMESPACE_COLUMN, note, searchable, section, sign, table, when} from './parts.js';
import {pipelineOf} from './pipeline.js';
import {outputOf, podDuration} from './pods.js';
import {lastRetry} from './retry.js';
import {nodeLink} from './rights.js';
import {jobOf, recordOf} from './runs.js';
import {jobDuration, jobFailure, jobState, jobTimes, ownedBy, owner, podState} from './state.js';
import {RUN} from './steps.js';

const INDEX = 'batch.kubernetes.io/job-completion-index';
/** Attempts that are listed. Those that need attention come first if there are more. */
const ATTEMPTS_SHOWN = 20;
/** More squares than this tell nobody anything. */
const SQUARES_MAX = 1000;

const index = (pod) => Number(pod.metadata.annotations?.[INDEX] ?? 0);
const created = (pod) => time(pod.metadata.creationTimestamp);

export function jobsTable(jobs, showsNamespace) {
  return table(
    [
      {title: 'Job', cell: ({metadata}) => linkTo('job', metadata)},
      showsNamespace && NAMESPACE_COLUMN,
      {title: 'State', cell: (job) => sign(jobState(job))},
      jobs.some(({spec}) => spec.completions > 1) && {
        title: 'Succeeded',
        class: 'number',
        cell: ({spec, status}) => (spec.completions > 1 ? `${status?.succeeded ?? 0} of ${spec.completions}` : '')
      },
      {title: 'Due', cell: (job) => when(jobTimes(job).due)},
      {title: 'Time', cell: jobDuration},
    ].filter(Boolean),
    jobs
  );
}

/** The same list in the order in which people look for a Job. */
const newestFirst = ({items, isLoaded, omitted, error}) =>
  ({isLoaded, omitted, error, items: [...items].sort((a, b) => jobTimes(b).due - jobTimes(a).due)});

export function jobsPage() {
  const namespace = selectedNamespace();
  const jobs = live(apiPath('job', {namespace}));
  const texts = (job) => [job.metadata.name, job.metadata.namespace, jobState(job).word];
  return [
    h('h1', {}, 'Jobs'),
    searchable(
      'jobs', newestFirst(jobs), 'There are no Jobs here.', texts, (items) => jobsTable(items, !namespace)
    )
  ];
}

/** The pod whose output is shown, by the uid of the Job. It stays when other pods come. */
const chosen = new Map();
/** How many attempts somebody wants to see, by the uid of the Job. */
const listed = new Map();

export const jobPage = (namespace, name) => one(
  'job',
  {namespace, name},
  (job) => {
    const pods = live(apiPath('pod', {namespace}), {labelSelector: `batch.kubernetes.io/job-name=${name}`});
    const jobs = live(apiPath('job', {namespace}));
    const own =
      [...ownedBy(job.metadata.uid, pods.items)].sort((a, b) => index(a) - index(b) || created(a) - created(b));
    const state = jobState(job, own);
    const by = owner(job);
    const shown = own.find(({metadata}) => metadata.uid === chosen.get(job.metadata.uid)) ?? mostTelling(own);
    if (shown) chosen.set(job.metadata.uid, shown.metadata.uid);
    const {due, start, end} = jobTimes(job);
    const output = shown && outputOf(shown, `Output of ${shown.metadata.name}`);
    const retry = lastRetry(job, jobs.items);
    return [
      h('div', {class: 'head'}, h('h1', {}, name), buttonsFor('job', job, {jobs: jobs.items})),
      h('p', {class: 'state'}, sign(state), ` ${state.detail}`),
      state.level === 'bad' && output,
      facts([
        ['Namespace', namespace],
        [by?.kind, by && linkTo('cronjob', {namespace, name: by.name})],
        [
          'Retried by',
          retry !== job && [linkTo('job', retry.metadata), ' ', sign(jobState(retry))]
        ],
        ['Due', when(due)],
        ['Started', when(start)],
        ['Ended', when(end)],
        ['Time', jobDuration(job)],
        ...measurements(end !== undefined && recordOf(namespace, name).value?.items[0], job),
      ]),
      by && job.metadata.labels?.[RUN] && pipelineOf(namespace, by.name, job.metadata.labels[RUN]),
      progress(job, own),
      section(
        'Attempts',
        own.length > 0 && h('small', {}, count(own.length, 'pod')),
        own.length ? attempts(job, own, shown) : note(pods.isLoaded ? 'There is no pod.' : 'Loading…')
      ),
      state.level !== 'bad' && output,
      containersOf(job.spec.template),
      eventsOf(job.metadata),
    ];
  },
  () => {
    const [record] = recordOf(namespace, name).value?.items ?? [];
    return record && pastJob(jobOf(record));
  }
);

/** What the servers still know of a Job that is deleted. */
function pastJob(job) {
  const {metadata: {namespace, name}, record} = job;
  const state = jobState(job);
  const {due, start, end} = jobTimes(job);
  return [
    h('h1', {}, name),
    h('p',
      {class: 'state'},
      sign(state),
      state.level === 'bad' && jobFailure(job),
      h('small', {}, 'This Job is deleted. The servers keep the end of its output.')),
    record.pod && section(`Output of ${record.pod}`, null, logView({namespace, pod: record.pod, isPast: true})),
    facts([
      ['Namespace', namespace],
      ['CronJob', record.cronJob && linkTo('cronjob', {namespace, name: record.cronJob})],
      ['Due', when(due)],
      ['Started', when(start)],
      ['Ended', when(end)],
      ['Time', jobDuration(job)],
      ['Node', record.node],
      ...measurements(record, job),
    ]),
  ];
}

/** The facts that only the record of a Job has. An earlier Job may have had the same name. */
function measurements(record, {metadata}) {
  if (record?.metadata?.uid !== metadata.uid) return [];
  const {usage, waitSeconds, attempts, parameters = {}} = record;
  return [
    ['Waited', waitSeconds !== undefined && span(waitSeconds * 1000)],
    ['Ran', usage && exactSpan(usage.durationMillis ?? 0)],
    ['Attempts', attempts],
    ['CPU time', usage?.peakMemoryBytes && exactSpan(usage.cpuMillis ?? 0)],
    ['Peak memory', memoryOf(record)],
    ['Parameters', Object.entries(parameters).map((entry) => entry.join('=')).join(', ')],
  ];
}

/** The pod that somebody most likely wants to read: one that failed, then one that runs. */
function mostTelling(pods) {
  const newest = (level) =>
    pods.filter((pod) => podState(pod).level === level).sort((a, b) => created(a) - created(b)).pop();
  return newest('bad') ?? pods.find(({status}) => status?.phase === 'Running') ?? pods.at(-1);
}

/** Each pod of a Job is an attempt: at the whole of it, or at one of its indexes. */
function attempts(job, pods, shown) {
  const isIndexed = job.spec.completionMode === 'Indexed';
  const attempt = (pod) =>
    pods.filter((other) => index(other) === index(pod) && created(other) <= created(pod) && other !== pod).length + 1;
  const show = (pod) => () => {
    chosen.set(job.metadata.uid, pod.metadata.uid);
    redraw();
    document.querySelector('.log')?.parentElement.scrollIntoView({block: 'nearest'});
  };
  const limit = listed.get(job.metadata.uid) ?? ATTEMPTS_SHOWN;
  const showMore = () => {
    listed.set(job.metadata.uid, limit + 10 * ATTEMPTS_SHOWN);
    redraw();
  };
  const more = pods.length > limit &&
    h('button', {type: 'button', onclick: showMore}, `Show more: there are ${pods.length - limit} others`);
  const rows = table(
    [
      isIndexed && {title: 'Index', class: 'number', cell: index},
      {title: 'Attempt', class: 'number', cell: attempt},
      {title: 'Pod', cell: ({metadata}) => linkTo('pod', metadata)},
      {title: 'State', cell: (pod) => sign(podState(pod))},
      {title: 'Detail', class: 'text', cell: (pod) => podState(pod).detail},
      {title: 'Node', class: 'minor', cell: ({spec}) => nodeLink(spec.nodeName)},
      {title: 'Started', class: 'minor', cell: (pod) => when(created(pod))},
      {title: 'Time', cell: podDuration},
      {
        title: '',
        class: 'act',
        cell: (pod) =>
          h('button', {type: 'button', 'aria-pressed': String(pod === shown), onclick: show(pod)}, 'Output')
      },
    ].filter(Boolean),
    pods.length > ATTEMPTS_SHOWN ? [...pods].sort((a, b) => rank(a) - rank(b)).slice(0, limit) : pods
  );
  return [rows, more];
}

const rank = (pod) => ['bad', 'warn', 'busy'].indexOf(podState(pod).level) + 1 || 4;

/** A square for each index, so that one failure of fifty is seen. */
function progress({spec, status = {}}, pods) {
  const {completions = 1} = spec;
  if (completions < 2) return null;
  const failed = runs(status.failedIndexes).reduce((sum, [first, last]) => sum + last - first + 1, 0);
  const pending = pods.filter((pod) => pod.status?.phase === 'Pending').length;
  const text = [
    `${status.succeeded ?? 0} of ${completions} succeeded`,
    status.active > pending && `${status.active - pending} running`,
    pending > 0 && `${pending} pending`,
    failed > 0 && `${failed} failed (${status.failedIndexes})`
  ];
  const isDrawn = spec.completionMode === 'Indexed' && completions <= SQUARES_MAX;
  const levels = new Map(isDrawn ? pods.map((pod) => [index(pod), podState(pod).level]) : []);
  for (const [indexes, level] of [[status.completedIndexes, 'good'], [status.failedIndexes, 'bad']]) {
    for (const [first, last] of isDrawn ? runs(indexes) : [])
      for (let at = first; at <= last; at += 1) levels.set(at, level);
  }
  return section(
    'Progress',
    h('small', {}, text.filter(Boolean).join(', ')),
    isDrawn &&
      h('div',
        {class: 'squares', 'aria-hidden': 'true'},
        Array.from(
          {length: completions}, (_, number) => h('i', {class: levels.get(number) ?? '', title: `Index ${number}`})
        ))
  );
}

/** The first and the last number of each run in a list such as `0-16,18`. */
const runs = (text = '') => text.split(',').filter(Boolean).map((run) => {
  const [first, last = first] = run.split('-').map(Number);
  return [first, last];
});
