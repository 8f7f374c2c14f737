// The graph of a pipeline with the state of one run, on the pages of its CronJobs and Jobs.
// @ts-check

import {retryButton} from './actions.js';
import {h} from './dom.js';
import {count} from './format.js';
import {grid} from './grid.js';
import {live, redraw} from './live.js';
import {lastOutput} from './log.js';
import {apiPath, linkTo, note, pageOf, section, sign, table, when} from './parts.js';
import {outputOfProblem, problemOf} from './problems.js';
import {jobDuration, jobFailure, jobState, owner} from './state.js';
import {pipelineRuns, resultOf, stepsOf, triggersOf} from './steps.js';

/** The size of a step's box, and the room between boxes, in pixels. */
const WIDTH = 180;
const HEIGHT = 72;
const COLUMN_GAP = 56;
const ROW_GAP = 20;
const RUNS_SHOWN = 20;

/** @type {Map<string, string>} The run that somebody has chosen, by pipeline. */
const chosen = new Map();

/**
 * Nothing for a CronJob that is no step.
 * @param {string} namespace
 * @param {string} name The CronJob.
 * @param {string} [only] The run to show. Without it, people choose one.
 * @returns {View}
 */
export function pipelineOf(namespace, name, only) {
  /** @type {CronJob[]} */
  const cronJobs = live(apiPath('cronjob', {namespace})).items;
  const steps = stepsOf(name, cronJobs);
  if (steps.length < 2) return null;
  const jobs = live(apiPath('job', {namespace})).items;
  const key = `${namespace}/${steps[0].name}`;
  const runs = pipelineRuns(steps, jobs);
  const run = runs.find((found) => found.name === (only ?? chosen.get(key))) ?? runs.at(0);
  const own = cronJobs.filter(({metadata}) => steps.some((step) => step.name === metadata.name));
  const waiting = own.flatMap(triggersOf).length;
  const suspended = own.find(({spec}) => spec.suspend);
  /** @param {Job} job */
  const failure = (job) => {
    // The page of a Job has its whole output.
    const output = !(only && owner(job).name === name) && outputOfProblem(problemOf(job));
    return [h('p', {}, linkTo('job', job.metadata, owner(job).name), ` failed: ${jobFailure(job)}`), output && lastOutput(output)];
  };
  return section(
    `Pipeline ${steps[0].name}`,
    run?.failed[0] && retryButton(run.failed[0], jobs, 'Retry the failed and later steps'),
    run && h('p', {class: 'state'}, sign(run.state), h('span', {}, `Run ${run.name}, due `, when(run.due))),
    run?.failed.map(failure),
    graph(steps, (step) => box(namespace, step, run)),
    waiting > 0 && note(`${count(waiting, 'triggered run')} still to start.`),
    suspended && note('The schedule is suspended by the step ', linkTo('cronjob', suspended.metadata), '.'),
    !only && grid(namespace, steps, jobs),
    !only && runs.length > 1 && runsTable(runs, run, key)
  );
}

/** @param {Step} step */
const left = ({column}) => column * (WIDTH + COLUMN_GAP);
/** @param {Step} step */
const top = ({row}) => row * (HEIGHT + ROW_GAP);

/** @type {(steps: Step[], show: (step: Step) => View) => View} */
function graph(steps, show) {
  const size = {width: Math.max(...steps.map(left)) + WIDTH, height: Math.max(...steps.map(top)) + HEIGHT + ROW_GAP};
  const arrows = steps.flatMap((to) => to.after.map(([name, end = 'succeeded']) => {
    const from = steps.find((step) => step.name === name) ?? to;
    return h('path', {class: end, d: arrow(from, to)}, h('title', {}, `${to.name} starts when ${name} has ${end}`));
  }));
  const picture = h('svg', {...size, 'aria-hidden': 'true'}, arrows);
  return h('div', {key: 'graph', class: 'graph'}, picture, steps.map(show));
}

/** @type {(from: Step, to: Step) => string} An arrow that passes other columns runs between their rows. */
function arrow(from, to) {
  /** @param {number} down */
  const bend = (down) => `c${COLUMN_GAP / 2} 0 ${COLUMN_GAP / 4} ${down} ${COLUMN_GAP} ${down}`;
  const down = top(to) - top(from);
  const passed = left(to) - left(from) - WIDTH - 2 * COLUMN_GAP;
  const lane = (HEIGHT + ROW_GAP) / 2;
  const line = passed > 0 ? `${bend(lane)}h${passed}${bend(down - lane)}` : bend(down);
  return `M${left(from) + WIDTH} ${top(from) + HEIGHT / 2}${line}m-6 -4l6 4m-6 4l6 -4`;
}

/** @type {(namespace: string, step: Step, run: PipelineRun | undefined) => View} */
function box(namespace, step, run) {
  const {name, after} = step;
  const job = run?.jobs.get(name);
  const absence = run?.jobs.has(name) ? 'Deleted' : 'Not in this run';
  const state = job ? jobState(job) : {level: 'quiet', word: run ? absence : 'No run is kept'};
  const result = resultOf(job, name);
  const order = after.length ? `after ${after.map((words) => words.join(' has ')).join(', ')}` : '';
  const detail = result ? `Result: ${result}` : order;
  return h(
    'a',
    {
      key: name,
      class: `step ${state.level}`,
      href: job ? pageOf('job', {namespace, name: job.metadata.name}) : pageOf('cronjob', {namespace, name}),
      title: `${name}\n${detail}`,
      style: {'--left': `${left(step)}px`, '--top': `${top(step)}px`, '--width': `${WIDTH}px`, '--height': `${HEIGHT}px`},
    },
    h('b', {}, name),
    h('div', {}, sign(state), job && state.level !== 'quiet' && h('small', {}, ` ${jobDuration(job)}`)),
    h('small', {}, detail)
  );
}

/** @type {(runs: PipelineRun[], shown: PipelineRun | undefined, key: string) => View} */
function runsTable(runs, shown, key) {
  /** @param {PipelineRun} run */
  const button = (run) => {
    const onclick = () => {
      chosen.set(key, run.name);
      redraw();
    };
    return h('button', {type: 'button', 'aria-pressed': String(run.name === shown?.name), onclick}, 'Graph');
  };
  /** @type {Column<PipelineRun>[]} */
  const columns = [
    {title: 'Due', cell: ({due}) => when(due)},
    {title: 'State', cell: ({state}) => sign(state)},
    {title: 'Steps', class: 'text', cell: ({state}) => state.detail},
    {title: 'Retries', class: 'number', cell: ({retries}) => retries || null},
    {title: '', class: 'act', cell: button},
  ];
  return table(columns, runs.slice(0, RUNS_SHOWN).map((run) => ({...run, metadata: {uid: run.name}})));
}
