// CronJobs: when they run, and how their runs went.

import {buttonsFor, retryButton} from './actions.js';
import {charts, marks} from './charts.js';
import {h} from './dom.js';
import {eventsOf} from './events.js';
import {until} from './format.js';
import {jobsTable} from './jobs.js';
import {live} from './live.js';
import {lastOutput} from './log.js';
import {containersOf} from './manifest.js';
import {selectedNamespace} from './namespace.js';
import {one} from './one.js';
import {
  apiPath,
  facts,
  linkTo,
  NAMESPACE_COLUMN,
  note,
  searchable,
  section,
  sign,
  table,
  when,
  whenAgo
} from './parts.js';
import {pipelineOf} from './pipeline.js';
import {outputOfProblem, problemOf} from './problems.js';
import {requested} from './resources.js';
import {allRuns, recordsOf} from './runs.js';
import {cronJobState, jobFailure, jobState, jobTimes, ownedBy, schedule} from './state.js';
import {pipelineName} from './steps.js';
import {rangeChoice, runsOf} from './timeline.js';

/** How many runs are listed. */
const RUNS_SHOWN = 30;

const choice = rangeChoice('week');

export function cronJobsPage() {
  const namespace = selectedNamespace();
  const cronJobs = live(apiPath('cronjob', {namespace}));
  const {jobs} = allRuns(namespace, cronJobs.items, live(apiPath('job', {namespace})).items);
  const runs = (cronJob) => schedule(cronJob, ownedBy(cronJob.metadata.uid, jobs));
  const state = (cronJob) => cronJobState(cronJob, runs(cronJob));
  const columns = [
    {title: 'CronJob', cell: ({metadata}) => linkTo('cronjob', metadata)},
    !namespace && NAMESPACE_COLUMN,
    {title: 'State', cell: (cronJob) => sign(state(cronJob))},
    {title: 'Schedule', cell: ({spec}) => [h('code', {}, spec.schedule), spec.timeZone && ` ${spec.timeZone}`]},
    {title: 'Last run', cell: (cronJob) => runs(cronJob).runs.slice(-1).map((job) => when(jobTimes(job).due))},
    {title: 'Next run', cell: (cronJob) => when(runs(cronJob).next)},
  ].filter(Boolean);
  const texts = (cronJob) => [cronJob.metadata.name, cronJob.metadata.namespace, state(cronJob).word];
  return [
    h('h1', {}, 'CronJobs'),
    searchable('CronJobs', cronJobs, 'There are no CronJobs here.', texts, (items) => table(columns, items)),
  ];
}

export const cronJobPage = (namespace, name) => one('cronjob', {namespace, name}, (cronJob) => {
  const {metadata, spec, status = {}} = cronJob;
  const jobs = live(apiPath('job', {namespace}));
  const {jobs: all, since} = allRuns(namespace, [cronJob], jobs.items, name);
  const found = schedule(cronJob, ownedBy(metadata.uid, all));
  const state = cronJobState(cronJob, found);
  const {last, next, runs} = found;
  const pipeline = pipelineOf(namespace, name);
  // The graph of a pipeline shows the failures of its steps.
  const hasFailed = last && jobState(last).level === 'bad' && !(pipeline && !last.record && pipelineName(last));
  const output = outputOfProblem(problemOf(cronJob));
  const records = recordsOf(namespace, name);
  return [
    h('div', {class: 'head'}, h('h1', {}, name), buttonsFor('cronjob', cronJob, {running: found.running})),
    h('p',
      {class: 'state'},
      pipeline && 'This step:',
      sign(state),
      state.level === 'warn' && ` ${state.detail}`,
      marks(records),
      hasFailed &&
        [
          state.level !== 'bad' && ' Last run:',
          ` ${jobFailure(last)} `,
          !last.record && retryButton(last, jobs.items)
        ]
    ),
    pipeline ?? (output && lastOutput(output)),
    facts([
      ['Namespace', namespace],
      ['Schedule', h('code', {}, spec.schedule)],
      ['Time zone', spec.timeZone ?? 'UTC'],
      ['Next run', next !== undefined && [when(next), `, ${until(next)}`]],
      ['Last success', status.lastSuccessfulTime ? whenAgo(Date.parse(status.lastSuccessfulTime)) : 'never'],
      [
        'If a run takes too long',
        {Forbid: 'the next one waits', Replace: 'the next one replaces it'}[spec.concurrencyPolicy] ??
          // Another step may have the policy of a pipeline.
          (!pipeline && 'the next one runs beside it')
      ],
    ]),
    section('Timeline', choice.buttons(), runsOf(cronJob, found, since, choice.range())),
    charts(records, requested([{spec: spec.jobTemplate.spec.template.spec, status: {}}], 'memory')),
    containersOf(spec.jobTemplate.spec.template),
    section(
      'Runs',
      null,
      runs.length ? jobsTable([...runs].reverse().slice(0, RUNS_SHOWN), false) :
                    note(jobs.isLoaded ? 'No run is kept.' : 'Loading…')
    ),
    eventsOf(metadata),
  ];
});
