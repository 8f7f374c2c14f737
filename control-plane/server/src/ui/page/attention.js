// The words of the overview for what needs attention. Servers are no objects, so the report of problems has none. Pure.

import {ago, count, moment, now, time} from './format.js';
import {outputOfProblem, stateOfProblem} from './problems.js';
import {cronJobState, jobFailure, jobTimes, ownedBy, schedule} from './state.js';

/**
 * The things that need attention, the worst first. Each has a `level`, the `object` with its `kind`, a `text`, the time
 * `at` which it began, and perhaps the failed `job` and the `output` that explains it.
 */
export const attention = ({servers, problems, cronJobs, jobs}) => [
  ...troubledServers(servers),
  ...problems.filter(({needsAttention}) => needsAttention).map((problem) => entryOf(problem, cronJobs, jobs)),
];

function entryOf(problem, cronJobs, jobs) {
  const {kind, namespace, name, uid, since} = problem;
  const {level, word, detail} = stateOfProblem(problem);
  const job = jobs.find(({metadata}) => metadata.namespace === namespace && metadata.name === problem.job);
  const cronJob = cronJobs.find(({metadata}) => metadata.uid === uid);
  const down = problem.isDown ? 'is down. ' : '';
  return {
    level,
    kind: kind.toLowerCase(),
    object: cronJob ?? {metadata: {namespace, name}},
    at: time(since),
    text: `${down}${problem.job ? 'failed' : word}: ${job?.record ? jobFailure(job) : detail}`,
    job,
    // Servers keep the end of the output when the Job is deleted.
    output: job?.record?.pod ? {namespace, pod: job.record.pod} : outputOfProblem(problem),
    ...(cronJob && otherRuns(cronJob, jobs)),
  };
}

function otherRuns(cronJob, jobs) {
  const {running} = schedule(cronJob, ownedBy(cronJob.metadata.uid, jobs));
  const success = time(cronJob.status?.lastSuccessfulTime);
  const before = success === undefined ? 'it has never succeeded' : `last success ${ago(success)}`;
  const again = running.length ? `; runs again since ${moment(jobTimes(running.at(-1)).due)}` : '';
  return {more: before + again, isRetried: running.length > 0};
}

/** `known` is the answer of the server; undefined until it has come. */
function troubledServers(known) {
  if (known?.outage) {
    const text = `can change nothing, and starts nothing new: ${known.outage}`;
    return [{level: 'bad', kind: '', object: {metadata: {name: 'The cluster'}}, text}];
  }
  // An election takes a moment, and needs nobody's attention. No server has a problem meanwhile.
  return known?.servers.filter(({problem}) => problem).map((server) => troubledServer(server, known.servers)) ?? [];
}

function troubledServer({name, address, answeredMsAgo, problem}, servers) {
  const voters = servers.filter(({voter}) => voter);
  const answering = voters.filter((server) => !server.problem).length;
  const needed = Math.floor(voters.length / 2) + 1;
  const at = answeredMsAgo === null ? undefined : now() - answeredMsAgo;
  const more = answering > needed ?
    undefined :
    `${answering} of ${voters.length} answer, and ${needed} are needed. ${
      answering < needed ? 'Nothing can be changed now' : 'If another one fails, nothing can be changed'}`;
  const text = problem.reason === 'Silent' ? `${problem.text} at ${address}` : problem.text;
  return {level: 'bad', kind: 'server', object: {metadata: {name}}, at, text, more};
}

/** How the CronJobs stand, in words. Each counts once, by the state in its row, so the numbers add up. */
export function lastRuns(cronJobs, jobs) {
  const words = cronJobs.map((cronJob) => {
    const found = schedule(cronJob, ownedBy(cronJob.metadata.uid, jobs));
    const {level} = cronJobState(cronJob, found);
    if (level !== 'quiet') return RESULTS[level];
    if (cronJob.spec.suspend) return RESULTS.suspended;
    return found.runs.length || cronJob.status?.lastScheduleTime ? RESULTS.unknown : RESULTS.none;
  });
  const parts = Object.values(RESULTS).map((word) => [words.filter((other) => other === word).length, word]);
  return `${count(cronJobs.length, 'CronJob')}: ${
    parts.filter(([amount]) => amount).map((part) => part.join(' ')).join(', ')}`;
}

const RESULTS = {
  good: 'succeeded last time',
  bad: 'failed',
  busy: 'running',
  warn: 'held up',
  suspended: 'suspended',
  none: 'not run yet',
  unknown: 'without a result',
};
