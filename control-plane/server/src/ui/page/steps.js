// The steps of a pipeline, their places in its graph, and the state of its runs. Pure.
// @ts-check

import {jobState, jobTimes, owner} from './state.js';

/** The label of a step's Job, with the name of its run. */
export const RUN = 'bosun.dev/pipeline-run';
const STEPS = 'bosun.dev/pipeline-steps';
const TRIGGER = 'bosun.dev/trigger';
const PARAMETERS = 'bosun.dev/trigger-parameters';

/** @type {(text?: string) => string[][]} Splits a list such as `a, b=c`. */
const entries = (text = '') => text.split(',').filter(Boolean).map((part) => part.split('=').map((word) => word.trim()));

/** @param {CronJob} cronJob */
const after = ({spec}) => entries(spec.jobTemplate.metadata?.annotations?.['bosun.dev/after']);

/**
 * The CronJobs that are linked with the one of this name, each in a column behind those that it waits for.
 * @param {string} name
 * @param {CronJob[]} cronJobs Those of one namespace.
 * @returns {Step[]}
 */
export function stepsOf(name, cronJobs) {
  const known = new Set(cronJobs.map(({metadata}) => metadata.name));
  const all = cronJobs.map((cronJob) => ({name: cronJob.metadata.name, after: after(cronJob).filter(([other]) => known.has(other))}));
  const links = all.flatMap((step) => step.after.map(([other]) => [step.name, other]));
  const linked = new Set([name]);
  for (const found of linked)
    for (const other of links.filter((link) => link.includes(found)).flat()) linked.add(other);
  /** @type {Step[]} */
  const steps = [];
  let rest = all.filter((step) => linked.has(step.name));
  for (let column = 0; rest.length; column += 1) {
    const ready = rest.filter((step) => step.after.every(([other]) => steps.some((placed) => placed.name === other)));
    // An older release may have stored a cycle.
    const next = ready.length ? ready : rest;
    // The steps for failures go below the others.
    next.sort((a, b) => Number(isForFailure(a)) - Number(isForFailure(b)));
    steps.push(...next.map((step, row) => ({...step, column, row})));
    rest = rest.filter((step) => !next.includes(step));
  }
  return steps;
}

/**
 * The CronJobs with the steps of each pipeline together and in order, and with the place of each step in words.
 * @param {CronJob[]} cronJobs
 * @returns {Map<CronJob, string>}
 */
export function byPipeline(cronJobs) {
  const linked = new Set(cronJobs.flatMap((step) => after(step).flatMap(([other]) => [step.metadata.name, other])));
  const places = new Map();
  for (const cronJob of cronJobs) {
    if (places.has(cronJob)) continue;
    const {name, namespace} = cronJob.metadata;
    const near = linked.has(name) ? cronJobs.filter(({metadata}) => metadata.namespace === namespace) : [cronJob];
    const steps = stepsOf(name, near);
    for (const [index, step] of steps.entries()) {
      const place = steps.length > 1 ? `pipeline ${steps[0].name}, step ${index + 1} of ${steps.length}` : '';
      places.set(near.find(({metadata}) => metadata.name === step.name), place);
    }
  }
  return places;
}

/** @param {{after: string[][]}} step */
const isForFailure = (step) => step.after.some(([, end]) => end === 'failed');

/**
 * The runs that still have a Job of one of these steps, the latest first.
 * @param {Step[]} steps
 * @param {Job[]} jobs Those of one namespace.
 * @returns {PipelineRun[]}
 */
export function pipelineRuns(steps, jobs) {
  /** @type {Map<string, Job[]>} */
  const runs = new Map();
  for (const job of jobs) {
    const name = job.metadata.labels?.[RUN];
    if (name) runs.set(name, [...(runs.get(name) ?? []), job]);
  }
  return [...runs]
    .filter(([, own]) => own.some((job) => steps.some(({name}) => name === owner(job)?.name)))
    .map(([name, own]) => runOf(name, own))
    .sort((a, b) => b.created - a.created || b.due - a.due);
}

/** @param {Job} job */
const listedSteps = ({metadata}) =>
  entries(metadata.annotations?.[STEPS]).map(([step, retry]) => ({step, retry: Number(retry ?? 0)}));
/** @param {Job} job A pipeline has the name of its first step. */
export const pipelineName = (job) => listedSteps(job).at(0)?.step;
/** @param {Job} job */
const retryNumber = (job) => Math.max(0, ...listedSteps(job).map(({retry}) => retry));
/** @type {(job: Job | undefined, type: string) => JobCondition | undefined} */
const condition = (job, type) => job?.status?.conditions?.find((found) => found.type === type);

/** @type {(job: Job | undefined, step: string) => string | undefined} What a step has passed on. */
export const resultOf = (job, step) => condition(job, `bosun.dev/result.${step}`)?.message;

/** @type {Record<string, State>} By the reason of the condition `bosun.dev/RunEnded`. */
const ENDS = {
  Complete: {level: 'good', word: 'Succeeded'},
  Failed: {level: 'bad', word: 'Failed'},
  Unknown: {level: 'bad', word: 'Unknown'},
  Stopped: {level: 'warn', word: 'Stopped'},
};

/** @type {(name: string, all: Job[]) => PipelineRun} */
function runOf(name, all) {
  const newest = all.reduce((a, b) => (retryNumber(b) > retryNumber(a) ? b : a));
  const jobs = new Map(listedSteps(newest).map(
    ({step, retry}) => [step, all.find((job) => owner(job)?.name === step && retryNumber(job) === retry)]
  ));
  const end = condition(newest, 'bosun.dev/RunEnded');
  const created = Math.min(...all.map(({metadata}) => Date.parse(metadata.creationTimestamp)));
  return {
    name,
    jobs,
    created,
    due: jobTimes(newest).due ?? created,
    retries: retryNumber(newest),
    failed: [...jobs.values()].filter((job) => job !== undefined).filter((job) => jobState(job).level === 'bad'),
    state: {...(ENDS[end?.reason ?? ''] ?? {level: 'busy', word: 'Running'}), detail: end?.message},
  };
}

/** @param {CronJob} cronJob The runs that were asked for and have not started. */
export const triggersOf = ({metadata}) => metadata.annotations?.[TRIGGER]?.split(' ').filter(Boolean) ?? [];

/** These set up a process, and are no parameters of its work. */
const OF_SYSTEM = ['PATH', 'TZ', 'LANG', 'LC_ALL', 'HOME', 'SHELL', 'USER', 'LOGNAME', 'BOSUN_BACKGROUND_SECONDS'];

/**
 * The variables that a run of these CronJobs may set, with their values in the templates.
 * @param {CronJob[]} cronJobs
 * @returns {Map<string, string>}
 */
export function variablesOf(cronJobs) {
  const pods = cronJobs.map(({spec}) => spec.jobTemplate.spec.template.spec);
  const all = pods.flatMap((pod) => [...(pod.initContainers ?? []), ...pod.containers]).flatMap(({env}) => env ?? []);
  const settable = all.filter(({name}) => !OF_SYSTEM.includes(name) && !all.some((other) => other.name === name && other.valueFrom));
  return new Map(settable.map(({name, value}) => [name, value ?? '']));
}

/**
 * The merge patch that asks for a run, as `bosun trigger` does.
 * @type {(cronJob: CronJob, now: number, env?: Record<string, string>) => object}
 */
export function triggered(cronJob, now, env = {}) {
  const entry = `${new Date(now).toISOString()}/t${Math.floor(now).toString(36)}`;
  /** @type {Record<string, string>} */
  const annotations = {[TRIGGER]: [...triggersOf(cronJob), entry].join(' ')};
  const earlier = JSON.parse(cronJob.metadata.annotations?.[PARAMETERS] ?? '[]');
  if (Object.keys(env).length) annotations[PARAMETERS] = JSON.stringify([...earlier, {runs: entry, env}]);
  return {metadata: {resourceVersion: cronJob.metadata.resourceVersion, annotations}};
}
