// What somebody should look at now, and nothing else. Pure.

import {ago, count, DAY, MINUTE, moment, now, time} from './format.js';
import {RETRY_OF} from './retry.js';
import {isRevision} from './revisions.js';
import {
  cronJobState,
  deploymentState,
  hang,
  jobFailure,
  jobState,
  jobTimes,
  nodeSince,
  nodeState,
  ownedBy,
  owner,
  podsOfDeployment,
  podState,
  replicaSetState,
  schedule,
  telling,
} from './state.js';

/** How late a run may start before it counts as missed: time for a change of leader. */
const LATE_AFTER = 2 * MINUTE;
/** How long a ReplicaSet or Deployment may lack pods, for example while it is updated. */
const UNREADY_AFTER = MINUTE;
/** The owners that say themselves what is wrong with their pods. */
const SPEAKERS = ['Job', 'ReplicaSet'];

/**
 * The things that need attention, the worst first. Each has a `level`, the `object` with its `kind`, a `text`, the time
 * `at` which it began, and perhaps the failed `job` and the `output` that explains it.
 */
export function attention({servers, nodes, cronJobs, jobs, deployments, replicaSets, pods}) {
  const lone = replicaSets.filter((replicaSet) => !isRevision(replicaSet));
  const found = [
    ...troubledServers(servers),
    ...nodes.flatMap(troubledNode),
    ...cronJobs.flatMap((cronJob) => troubledSchedule(cronJob, jobs, pods)),
    ...jobs.flatMap((job) => troubledJob(job, jobs, pods)),
    ...deployments.flatMap((deployment) => troubledDeployment(deployment, replicaSets, pods)),
    ...lone.flatMap((replicaSet) => troubledReplicaSet(replicaSet, pods)),
    ...pods.filter((pod) => !SPEAKERS.includes(owner(pod)?.kind)).flatMap(troubledPod),
  ];
  const rank = ({level}) => (level === 'bad' ? 0 : 1);
  return found.sort((a, b) => rank(a) - rank(b) || (b.at ?? 0) - (a.at ?? 0));
}

/** `known` is the answer of the server; undefined until it has come. */
function troubledServers(known) {
  if (known?.outage) {
    const text = `can change nothing, and starts nothing new: ${known.outage}`;
    return [{level: 'bad', kind: '', object: {metadata: {name: 'The cluster'}}, text}];
  }
  // Only a leader knows which servers answer. An election takes a moment, and needs nobody's attention.
  if (!known?.hasLeader) return [];
  return known.servers.filter(isSilent).map((server) => silentServer(server, known.servers));
}

/** Servers answer the leader several times a second. */
export const isSilent = ({leader, answeredMsAgo}) => !leader && (answeredMsAgo === null || answeredMsAgo > 5000);

function silentServer({name, address, answeredMsAgo}, servers) {
  const voters = servers.filter(({voter}) => voter);
  const answering = voters.filter((server) => !isSilent(server)).length;
  const needed = Math.floor(voters.length / 2) + 1;
  const at = answeredMsAgo === null ? undefined : now() - answeredMsAgo;
  const more = answering > needed ?
    undefined :
    `${answering} of ${voters.length} answer, and ${needed} are needed. ${
      answering < needed ? 'Nothing can be changed now' : 'If another one fails, nothing can be changed'}`;
  return {level: 'bad', kind: 'server', object: {metadata: {name}}, at, text: `does not answer at ${address}`, more};
}

function troubledNode(node) {
  const {level, word, detail} = nodeState(node);
  if (level !== 'bad' && level !== 'warn') return [];
  return [{
    level,
    kind: 'node',
    object: node,
    at: nodeSince(node),
    text: word === 'Ready' ? detail : ['is not ready', detail].filter(Boolean).join(': ')
  }];
}

function troubledSchedule(cronJob, jobs, pods) {
  const found = schedule(cronJob, ownedBy(cronJob.metadata.uid, jobs));
  const {last, running, next} = found;
  const base = {kind: 'cronjob', object: cronJob};
  const entries = [];
  if (last && jobState(last).level === 'bad') {
    const success = time(cronJob.status?.lastSuccessfulTime);
    const since = success === undefined ? 'it has never succeeded' : `last success ${ago(success)}`;
    const now = running.length ? `; runs again since ${moment(jobTimes(running.at(-1)).due)}` : '';
    const own = ownedBy(last.metadata.uid, pods);
    entries.push({
      ...base,
      level: 'bad',
      at: jobTimes(last).end,
      text: `failed: ${jobFailure(last, own)}`,
      more: since + now,
      job: last,
      isRetried: running.length > 0,
      output: outputOf(last, own)
    });
  }
  if (next !== undefined && now() - next > LATE_AFTER && !running.length) {
    entries.push({...base, level: 'bad', at: next, text: `should have started at ${moment(next)}, and has not`});
  }
  return entries;
}

/** The output of the last pod that has failed. Servers keep its end when the Job is deleted. */
function outputOf({metadata, record}, pods) {
  if (record) return record.pod && {namespace: metadata.namespace, pod: record.pod};
  const failed = pods.filter(
                       ({status}) => status?.phase === 'Failed'
  ).sort((a, b) => time(a.metadata.creationTimestamp) - time(b.metadata.creationTimestamp));
  return failed.length ? telling(failed.at(-1)) : undefined;
}

const isRetried = (job, jobs) => jobs.some(({metadata}) => metadata.annotations?.[RETRY_OF] === job.metadata.uid);

function troubledJob(job, jobs, pods) {
  const {level} = jobState(job);
  const own = ownedBy(job.metadata.uid, pods);
  const {end} = jobTimes(job);
  const base = {kind: 'job', object: job, job};
  if (level === 'bad') {
    // Those of a CronJob count only as its last run.
    if (owner(job)?.kind === 'CronJob' || now() - end > DAY || isRetried(job, jobs)) return [];
    return [{...base, level, at: end, text: `failed: ${jobFailure(job, own)}`, output: outputOf(job, own)}];
  }
  const stuck = level === 'busy' ? own.filter((pod) => pod.status?.phase === 'Pending' && isTroubled(pod)) : [];
  if (!stuck.length) return [];
  const at = Math.min(...stuck.map((pod) => time(pod.metadata.creationTimestamp)));
  return [{
    ...base,
    job: undefined,
    level: 'warn',
    at,
    text: `${count(stuck.length, 'pod')} cannot start: ${podState(stuck[0]).detail}`
  }];
}

const unreadySince = ({metadata, status}) =>
  time(status?.conditions?.find(({type}) => type === 'Ready')?.lastTransitionTime ?? metadata.creationTimestamp);

const isTroubled = (pod) => ['bad', 'warn'].includes(podState(pod).level) && pod.status?.phase !== 'Failed';

function troubledReplicaSet(replicaSet, pods) {
  const own = ownedBy(replicaSet.metadata.uid, pods);
  return lackOfPods('replicaset', replicaSet, replicaSetState(replicaSet, own), own);
}

function troubledDeployment(deployment, replicaSets, pods) {
  const own = podsOfDeployment(deployment, replicaSets, pods);
  const state = deploymentState(deployment, own);
  const hangs = hang(deployment);
  if (!hangs) return lackOfPods('deployment', deployment, state, own);
  const troubled = own.find(isTroubled);
  return [{
    level: state.level,
    kind: 'deployment',
    object: deployment,
    at: time(hangs.lastTransitionTime),
    text: `does not get its new version: ${hangs.message}`,
    output: troubled && telling(troubled)
  }];
}

/** `pods` are those of the object. */
function lackOfPods(kind, object, {level, word, detail}, pods) {
  if (level !== 'bad' && level !== 'warn') return [];
  const troubled = pods.filter(isTroubled);
  const at = Math.min(...troubled.map(unreadySince));
  if (!troubled.length || now() - at < UNREADY_AFTER) return [];
  return [{level, kind, object, at, text: `${word}: ${detail}`, output: telling(troubled[0])}];
}

function troubledPod(pod) {
  const {level, word, detail} = podState(pod);
  const at = time(pod.metadata.creationTimestamp);
  if ((level !== 'bad' && level !== 'warn') || (pod.status?.phase === 'Failed' && now() - at > DAY)) return [];
  return [{level, kind: 'pod', object: pod, at, text: [word, detail].filter(Boolean).join(': '), output: telling(pod)}];
}

/** How the CronJobs stand, in words. Each counts once, by the state in its row, so the numbers add up. */
export function lastRuns(cronJobs, jobs, pods) {
  const words = cronJobs.map((cronJob) => {
    const found = schedule(cronJob, ownedBy(cronJob.metadata.uid, jobs));
    const {level} = cronJobState(cronJob, found, pods);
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
  warn: 'cannot start',
  suspended: 'suspended',
  none: 'not run yet',
  unknown: 'without a result',
};
