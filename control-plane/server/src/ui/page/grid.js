// The grid of a pipeline: a row for each step, and a column for each run, also for runs whose Jobs are deleted.
// @ts-check

import {h} from './dom.js';
import {moment} from './format.js';
import {linkTo, pageOf, sign} from './parts.js';
import {jobOf, recordsOf} from './runs.js';
import {jobDuration, jobState} from './state.js';
import {pipelineRuns} from './steps.js';

const RUNS_SHOWN = 30;

/**
 * The latest run comes first, so that a phone shows it without scrolling.
 * @param {string} namespace
 * @param {Step[]} steps
 * @param {Job[]} jobs Those of the namespace.
 * @returns {View}
 */
export function grid(namespace, steps, jobs) {
  // Retries have records, too.
  const records = steps.flatMap(({name}) => recordsOf(namespace, name, 2 * RUNS_SHOWN));
  const present = new Set(jobs.map(({metadata}) => metadata.uid));
  const past = records.filter(({metadata}) => !present.has(metadata.uid)).map((record) => jobOf(record));
  const runs = pipelineRuns(steps, [...jobs, ...past]).slice(0, RUNS_SHOWN);
  if (runs.length < 2) return null;
  /** @type {(step: Step, run: PipelineRun) => View} */
  const cell = ({name}, run) => {
    const job = run.jobs.get(name);
    if (!job) return null;
    const state = jobState(job);
    const text = [name, moment(run.due), state.word, jobDuration(job)].filter(Boolean).join(', ');
    const props = {class: state.level, href: pageOf('job', {namespace, name: job.metadata.name})};
    return h('a', {...props, title: text, 'aria-label': text}, sign(state, ''));
  };
  return h(
    'div',
    {key: 'grid', class: 'grid scroll', style: {'--runs': runs.length}},
    h('small', {class: 'name'}, 'Runs, the latest first'),
    runs.map((run) => h('small', {key: run.name, class: 'due'}, moment(run.due))),
    steps.map((step) => [
      linkTo('cronjob', {namespace, name: step.name}),
      runs.map((run) => h('div', {class: 'cell'}, cell(step, run))),
    ])
  );
}
