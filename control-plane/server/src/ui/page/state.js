// What the fields of an object mean for somebody who looks after the cluster. Each state has a `level`, which decides
// colour and sign: good, bad, warn, busy (at work), or quiet (nothing to do). The server says what is wrong: see
// problems.js.

import {count, now, span, time} from './format.js';
import {problemOf, stateOfProblem} from './problems.js';

const condition = (object, type) =>
  object.status?.conditions?.find((found) => found.type === type && found.status === 'True');
export const owner = ({metadata}) => metadata.ownerReferences?.find((reference) => reference.controller);

const indexes = new WeakMap();

/** Those of the objects that the one with this uid controls. */
export function ownedBy(uid, objects) {
  let index = indexes.get(objects);
  if (!index) {
    index = new Map();
    for (const object of objects) {
      const known = owner(object)?.uid;
      if (index.has(known))
        index.get(known).push(object);
      else
        index.set(known, [object]);
    }
    indexes.set(objects, index);
  }
  return index.get(uid) ?? [];
}

const state = (level, word, detail = '') => ({level, word, detail});

/** The problem of an object as a state; undefined if it has none. */
const trouble = (object) => problemOf(object) && stateOfProblem(problemOf(object));

/** The state of a Job. Only its `pods` tell how far the pull of an image is. */
export function jobState(job, pods = []) {
  const failed = condition(job, 'Failed');
  const waits = condition(job, 'bosun.dev/Waiting');
  const lost = job.status?.lostWork;
  if (lost?.result === 'Unknown') return state('bad', 'Unknown', lost.message);
  if (lost?.twice && (lost.result === 'Complete' || condition(job, 'Complete'))) return state('warn', 'Ran twice', lost.message);
  if (lost?.result === 'Complete') return state('good', 'Succeeded', lost.message);
  if (job.record?.result === 'Deleted') return state('quiet', 'Deleted', 'while it ran');
  if (condition(job, 'Complete')) return state('good', 'Succeeded');
  if (failed?.reason === 'Skipped') return state('quiet', 'Skipped', failed.message);
  if (failed) return state('bad', failed.reason === 'Stopped' ? 'Stopped' : 'Failed', jobFailure(job));
  if (job.metadata.deletionTimestamp) return state('quiet', 'Being deleted');
  if (condition(job, 'Suspended')) return state('quiet', 'Suspended');
  const wrong = trouble(job);
  if (wrong) return wrong;
  if (waits) return state('quiet', 'Waiting', waits.message);
  if (job.status?.ready) return state('busy', 'Running');
  return state('busy', 'Starting', pods.map(pullOf).find(Boolean));
}

/** How far the pull of one of a pod's images is; undefined if there is none. */
function pullOf(pod) {
  return containers(pod).map(({state}) => state?.waiting?.message).find((text) => text?.startsWith('pulling image'));
}

/** Whether a pod has ended for good, and takes nothing from its node any more. */
export const hasEnded = ({status}) => status?.phase === 'Succeeded' || status?.phase === 'Failed';

/** When a Job was due or created, when it started, and when it ended. */
export function jobTimes(job) {
  const {annotations, creationTimestamp} = job.metadata;
  const created = time(creationTimestamp);
  return {
    due: time(annotations?.['batch.kubernetes.io/cronjob-scheduled-timestamp']) ?? created,
    start: time(job.status?.startTime),
    end: time(job.status?.completionTime ?? condition(job, 'Failed')?.lastTransitionTime),
  };
}

/** How long a Job has run, as text. */
export function jobDuration(job) {
  const {start, end} = jobTimes(job);
  return start === undefined ? '' : span((end ?? now()) - start);
}

/** How a container has ended. */
export function endOf({exitCode, signal, reason, message}) {
  const what = reason === 'OOMKilled' ? 'ran out of memory' :
    signal                            ? `killed by signal ${signal}` :
                                        `exit code ${exitCode}`;
  const isTold = !reason || ['Error', 'Completed', 'OOMKilled'].includes(reason);
  return [isTold ? what : `${reason}, ${what}`, message].filter(Boolean).join(': ');
}

/** The status of each container of a pod, in the order in which they start. */
export const containers =
  (pod) => [...(pod.status?.initContainerStatuses ?? []), ...(pod.status?.containerStatuses ?? [])];

/** How the last container of a pod failed that has; undefined if none has. */
export function failureOf(pod) {
  const ends = containers(pod).flatMap(({state, lastState}) => [state?.terminated, lastState?.terminated]);
  const failed = ends.filter((end) => end && end.exitCode !== 0);
  return failed.sort((a, b) => (time(a.finishedAt) ?? 0) - (time(b.finishedAt) ?? 0)).pop();
}

/** Where to read why a pod has failed: the container that has, or the first one. */
export function telling(pod) {
  const all = containers(pod);
  const failed =
    all.find(({state, lastState}) => state?.terminated?.exitCode || lastState?.terminated?.exitCode) ?? all[0];
  return failed &&
    {namespace: pod.metadata.namespace, pod: pod.metadata.name, container: failed.name, run: failed.restartCount};
}

/** Why a Job has failed, in one line. The server knows no problem of a Job that is deleted. */
export function jobFailure(job) {
  if (trouble(job)?.level === 'bad') return trouble(job).detail;
  // The message of a record with a cause names the exit code already.
  const exit = job.record?.exitCode && !job.record.cause ? ` (exit code ${job.record.exitCode})` : '';
  return `${condition(job, 'Failed')?.message ?? ''}${exit}`;
}

/** Whether a container waits for something that may never come. */
export const isTrouble = (waiting) =>
  Boolean(waiting?.reason) && !/^(ContainerCreating|PodInitializing)$/.test(waiting.reason);

/** The state of a pod, with the words of kubectl. */
export function podState(pod) {
  const {phase, reason, message} = pod.status ?? {};
  if (phase === 'Succeeded') return state('good', 'Completed');
  if (phase === 'Failed') {
    // The exit codes of a lost pod are made up.
    const end = reason !== 'NodeLost' && failureOf(pod);
    return state('bad', reason || 'Failed', end ? endOf(end) : message);
  }
  const silence = pod.status?.conditions?.find((found) => found.type === 'Ready' && found.reason === 'NodeNotReady');
  if (pod.metadata.deletionTimestamp) return state('quiet', 'Terminating', silence?.message);
  if (silence) return state('bad', silence.reason, silence.message);
  if (pullOf(pod)) return state('busy', phase, pullOf(pod));
  const waiting = containers(pod).map(({state}) => state?.waiting).find(isTrouble);
  if (waiting) {
    const end = failureOf(pod);
    return state('bad', waiting.reason, end ? endOf(end) : waiting.message);
  }
  const scheduled = pod.status?.conditions?.find(({type}) => type === 'PodScheduled');
  if (scheduled?.status === 'False') return state('warn', 'Pending', scheduled.message);
  if (phase !== 'Running') return state('busy', 'Pending', 'starts its containers');
  return isReady(pod) ? state('good', 'Running') : state('busy', 'Running', 'not ready yet');
}

const isReady = (pod) => condition(pod, 'Ready') !== undefined;
export const restarts = (pod) => containers(pod).reduce((sum, {restartCount}) => sum + restartCount, 0);

/** The state of a ReplicaSet. */
export const replicaSetState = (set) => trouble(set) ?? readiness(set.status?.readyReplicas ?? 0, set.spec.replicas ?? 1);

const readiness = (ready, wanted) =>
  (wanted ? state(ready >= wanted ? 'good' : 'busy', `${ready} of ${wanted} ready`) : state('quiet', 'Scaled to 0'));

/** The pods of all revisions of a Deployment. */
export const podsOfDeployment = (deployment, replicaSets, pods) =>
  ownedBy(deployment.metadata.uid, replicaSets).flatMap(({metadata}) => ownedBy(metadata.uid, pods));

/** The state of a Deployment. */
export function deploymentState(deployment) {
  const {metadata, spec, status = {}} = deployment;
  const {replicas = 0, updatedReplicas = 0} = status;
  const wanted = spec.replicas ?? 1;
  const wrong = trouble(deployment);
  if (wrong) return wrong;
  if (status.observedGeneration === metadata.generation && updatedReplicas === wanted && replicas === wanted)
    return replicaSetState(deployment);
  const text = `${updatedReplicas} of ${count(wanted, 'pod')} new`;
  return spec.paused ? state('quiet', 'Paused', text) : state('busy', 'Rolling out', text);
}

/** The state of a StatefulSet. */
export function statefulSetState(set) {
  const {replicas = 0, readyReplicas = 0, updatedReplicas = 0} = set.status ?? {};
  return setState(
    set, {wanted: set.spec.replicas ?? 1, present: replicas, ready: readyReplicas, updated: updatedReplicas}
  );
}

/** The state of a DaemonSet. */
export function daemonSetState(set) {
  const {desiredNumberScheduled: wanted = 0, currentNumberScheduled: present = 0} = set.status ?? {};
  const {numberReady: ready = 0, updatedNumberScheduled: updated = 0} = set.status ?? {};
  return wanted ? setState(set, {wanted, present, ready, updated}) : state('quiet', 'No node matches');
}

function setState(set, {wanted, present, ready, updated}) {
  const wrong = trouble(set);
  if (wrong) return wrong;
  const {updateStrategy} = set.spec;
  const old = present - updated;
  // With these strategies, old pods stay on purpose.
  const kept = updateStrategy?.type === 'OnDelete' ? old : updateStrategy?.rollingUpdate?.partition ?? 0;
  if (wanted > 0 && old > kept) return state('busy', 'Rolling out', `${updated} of ${count(wanted, 'pod')} new`);
  const found = readiness(ready, wanted);
  return old > 0 ? {...found, detail: `${count(old, 'pod')} of an earlier revision`} : found;
}

/** The names of the claims that a pod mounts. */
export const claimNames = ({spec}) =>
  spec.volumes?.flatMap((volume) => volume.persistentVolumeClaim?.claimName ?? []) ?? [];

/** The state of a PersistentVolumeClaim. `pods` are those that use it. */
export function claimState(claim, pods) {
  const {metadata, status} = claim;
  if (metadata.deletionTimestamp) return state('quiet', 'Being deleted', 'as soon as no pod uses it');
  if (status?.phase === 'Bound') return state('good', 'Bound');
  const wrong = trouble(claim);
  if (wrong) return wrong;
  return pods.length ? state('busy', status?.phase) : state('quiet', status?.phase, 'has no volume, and no pod uses it');
}

/** The state of a Node. */
export function nodeState(node) {
  const wrong = trouble(node);
  if (wrong) return wrong;
  if (!condition(node, 'Ready')) return state('bad', 'NotReady');
  return node.spec?.unschedulable ? state('quiet', 'Cordoned', 'takes no new pods') : state('good', 'Ready');
}

/** Since when a Node is in this state, if that is known. */
export function nodeSince(node) {
  if (problemOf(node)) return time(problemOf(node).since);
  if (!node.spec?.unschedulable) return time(condition(node, 'Ready')?.lastTransitionTime);
  return time(node.spec.taints?.find(({key}) => key === 'node.kubernetes.io/unschedulable')?.timeAdded);
}

/** What is known of a CronJob's runs. `jobs` are its own. */
export function schedule(cronJob, jobs) {
  const runs = [...jobs].sort((a, b) => jobTimes(a).due - jobTimes(b).due);
  const ended = runs.filter((job) => jobTimes(job).end !== undefined).sort((a, b) => jobTimes(a).end - jobTimes(b).end);
  return {
    runs,
    last: ended.at(-1),
    running: runs.filter((job) => ['busy', 'warn'].includes(jobState(job).level)),
    next: cronJob.spec.suspend ? undefined : time(cronJob.status?.nextScheduleTime),
  };
}

/** The state of a CronJob: how its last run has ended, unless it does not run any more. */
export function cronJobState(cronJob, {last, running, runs}) {
  if (trouble(cronJob)?.level === 'warn') return trouble(cronJob);
  const states = running.map((job) => jobState(job));
  if (states.length && states.every(({level}) => level === 'warn')) return states[0];
  if (running.length) return state('busy', running.length > 1 ? count(running.length, 'run') : 'Running');
  if (runs.some((job) => condition(job, 'bosun.dev/Waiting'))) return state('quiet', 'Waiting');
  if (cronJob.spec.suspend) return state('quiet', 'Suspended');
  return last ? jobState(last) : state('quiet', 'No run yet');
}
