// What the fields of an object mean for somebody who looks after the cluster. Each state has a `level`, which decides
// colour and sign: good, bad, warn, busy (at work), or quiet (nothing to do).

import {count, MINUTE, now, span, time} from './format.js';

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

/** The state of a Job. Only `pods`, which may include those of others, tell why a Job does not start. */
export function jobState(job, pods = []) {
  const failed = condition(job, 'Failed');
  const waits = condition(job, 'bosun.dev/Waiting');
  if (job.record?.result === 'Deleted') return state('quiet', 'Deleted', 'while it ran');
  if (condition(job, 'Complete')) return state('good', 'Succeeded');
  if (failed?.reason === 'Skipped') return state('quiet', 'Skipped', failed.message);
  if (failed) return state('bad', 'Failed', failed.message);
  if (job.metadata.deletionTimestamp) return state('quiet', 'Being deleted');
  if (condition(job, 'Suspended')) return state('quiet', 'Suspended');
  if (waits) return state('quiet', 'Waiting', waits.message);
  if (job.status?.ready) return state('busy', 'Running');
  const active = ownedBy(job.metadata.uid, pods).filter((pod) => !hasEnded(pod));
  const obstacles = active.map(obstacleOf).filter(Boolean);
  // The caller may know only the pods that are pending.
  const isStuck = obstacles.length > 0 && obstacles.length >= Math.max(active.length, job.status?.active ?? 0);
  return isStuck ? obstacles[0] : state('busy', 'Starting', active.map(pullOf).find(Boolean));
}

/** How far the pull of one of a pod's images is; undefined if there is none. */
function pullOf(pod) {
  return containers(pod).map(({state}) => state?.waiting?.message).find((text) => text?.startsWith('pulling image'));
}

/** What keeps a pending pod from starting, as a state; undefined if it only needs time. */
function obstacleOf(pod) {
  if (pod.status?.phase !== 'Pending') return undefined;
  const scheduled = pod.status.conditions?.find(({type}) => type === 'PodScheduled');
  if (scheduled?.status === 'False') return state('warn', 'Unschedulable', scheduled.message);
  const {level, word, detail} = podState(pod);
  return level === 'bad' ? state('warn', 'Cannot start', [word, detail].filter(Boolean).join(': ')) : undefined;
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

/** Why a Job has failed, in one line. */
export function jobFailure(job, pods) {
  const failed = condition(job, 'Failed');
  if (job.record) return recordedFailure(job.record, failed);
  const last = pods.filter((pod) => pod.status?.phase === 'Failed').sort((a, b) => created(a) - created(b)).pop();
  const end = last && failureOf(last);
  const cause = end ? endOf(end) : last?.status.message || last?.status.reason;
  if (!cause || failed?.reason !== 'BackoffLimitExceeded') return [failed?.message, cause].filter(Boolean).join('; ');
  const attempts = job.status.failed > 1 ? `, in the last of ${job.status.failed} attempts` : '';
  const place = last.spec.nodeName ? ` on ${last.spec.nodeName}` : '';
  return `${cause}${place}${attempts}`;
}

function recordedFailure({exitCode, node, failed: attempts}, {reason, message}) {
  if (!exitCode || reason !== 'BackoffLimitExceeded') return message;
  return `exit code ${exitCode}${node ? ` on ${node}` : ''}${
    attempts > 1 ? `, in the last of ${attempts} attempts` : ''}`;
}

const created = ({metadata}) => time(metadata.creationTimestamp);

/** Whether a container waits for something that may never come. */
export const isTrouble = (waiting) =>
  Boolean(waiting?.reason) && !/^(ContainerCreating|PodInitializing)$/.test(waiting.reason);

/** The state of a pod, with the words of kubectl. */
export function podState(pod) {
  const {phase, reason, message} = pod.status ?? {};
  if (phase === 'Succeeded') return state('good', 'Completed');
  if (phase === 'Failed') {
    const end = failureOf(pod);
    return state('bad', reason || 'Failed', end ? endOf(end) : message);
  }
  if (pod.metadata.deletionTimestamp) return state('quiet', 'Terminating');
  if (pullOf(pod)) return state('busy', phase, pullOf(pod));
  const waiting = containers(pod).map(({state}) => state?.waiting).find(isTrouble);
  if (waiting) {
    const end = failureOf(pod);
    return state('bad', waiting.reason, end ? endOf(end) : waiting.message);
  }
  const scheduled = pod.status?.conditions?.find(({type}) => type === 'PodScheduled');
  if (phase !== 'Running') {
    const waits = now() - created(pod) > MINUTE;
    return state(
      waits ? 'warn' : 'busy', 'Pending', scheduled?.status === 'False' ? scheduled.message : 'starts its containers'
    );
  }
  return isReady(pod) ? state('good', 'Running') : state('busy', 'Running', 'not ready yet');
}

const isReady = (pod) => condition(pod, 'Ready') !== undefined;
export const restarts = (pod) => containers(pod).reduce((sum, {restartCount}) => sum + restartCount, 0);

/** What is wrong with one of the pods; undefined if nothing is. */
function troubleOf(pods) {
  const troubled = pods.map(podState).find(({level}) => level === 'bad' || level === 'warn');
  return troubled && [troubled.word, troubled.detail].filter(Boolean).join(': ');
}

/** The state of a ReplicaSet. `pods` are its own. */
export const replicaSetState = ({spec, status}, pods) =>
  readiness(status?.readyReplicas ?? 0, spec.replicas ?? 1, pods);

function readiness(ready, wanted, pods) {
  const text = `${ready} of ${wanted} ready`;
  if (wanted === 0) return state('quiet', 'Scaled to 0');
  if (ready >= wanted) return state('good', text);
  const trouble = troubleOf(pods);
  return trouble ? state(ready ? 'warn' : 'bad', text, trouble) : state('busy', text);
}

/** The pods of all revisions of a Deployment. */
export const podsOfDeployment = (deployment, replicaSets, pods) =>
  ownedBy(deployment.metadata.uid, replicaSets).flatMap(({metadata}) => ownedBy(metadata.uid, pods));

/** The condition that says why a rollout hangs; undefined if none does. */
export const hang = ({status}) =>
  status?.conditions?.find(({type, status: holds}) => type === 'Progressing' && holds === 'False');

/** The state of a Deployment. `pods` are those of all its revisions. */
export function deploymentState(deployment, pods) {
  const {metadata, spec, status = {}} = deployment;
  const {replicas = 0, updatedReplicas = 0} = status;
  const wanted = spec.replicas ?? 1;
  const hangs = hang(deployment);
  if (hangs) return state('bad', 'Rollout hangs', hangs.message);
  if (status.observedGeneration === metadata.generation && updatedReplicas === wanted && replicas === wanted)
    return replicaSetState(deployment, pods);
  const text = `${updatedReplicas} of ${count(wanted, 'pod')} new`;
  if (spec.paused) return state('quiet', 'Paused', text);
  const trouble = troubleOf(pods);
  return trouble ? state('warn', 'Rolling out', trouble) : state('busy', 'Rolling out', text);
}

/** The state of a StatefulSet. `pods` are its own. */
export function statefulSetState(set, pods) {
  const {replicas = 0, readyReplicas = 0, updatedReplicas = 0} = set.status ?? {};
  return setState(
    set, {wanted: set.spec.replicas ?? 1, present: replicas, ready: readyReplicas, updated: updatedReplicas}, pods
  );
}

/** The state of a DaemonSet. `pods` are its own. */
export function daemonSetState(set, pods) {
  const {desiredNumberScheduled: wanted = 0, currentNumberScheduled: present = 0} = set.status ?? {};
  const {numberReady: ready = 0, updatedNumberScheduled: updated = 0} = set.status ?? {};
  return wanted ? setState(set, {wanted, present, ready, updated}, pods) : state('quiet', 'No node matches');
}

function setState({spec: {updateStrategy}}, {wanted, present, ready, updated}, pods) {
  const old = present - updated;
  // With these strategies, old pods stay on purpose.
  const kept = updateStrategy?.type === 'OnDelete' ? old : updateStrategy?.rollingUpdate?.partition ?? 0;
  if (wanted > 0 && old > kept) {
    const trouble = troubleOf(pods);
    return state(trouble ? 'warn' : 'busy', 'Rolling out', trouble ?? `${updated} of ${count(wanted, 'pod')} new`);
  }
  const found = readiness(ready, wanted, pods);
  return old > 0 && !found.detail ? {...found, detail: `${count(old, 'pod')} of an earlier revision`} : found;
}

/** The names of the claims that a pod mounts. */
export const claimNames = ({spec}) =>
  spec.volumes?.flatMap((volume) => volume.persistentVolumeClaim?.claimName ?? []) ?? [];

/** The state of a PersistentVolumeClaim. `pods` are those that use it. */
export function claimState({metadata, status}, pods) {
  if (metadata.deletionTimestamp) return state('quiet', 'Being deleted', 'as soon as no pod uses it');
  if (status?.phase === 'Lost') return state('bad', 'Lost', 'its volume is gone');
  if (status?.phase === 'Bound') return state('good', 'Bound');
  if (!pods.length) return state('quiet', 'Pending', 'has no volume yet, and no pod uses it');
  const trouble = troubleOf(pods);
  return state(trouble ? 'warn' : 'busy', 'Pending', trouble);
}

const PRESSURES = {
  MemoryPressure: 'short of memory',
  DiskPressure: 'short of disk',
  PIDPressure: 'short of processes',
  ContainerRuntimeUnhealthy: 'its container engine does not answer',
};

/** The state of a Node. */
export function nodeState(node) {
  const ready = node.status?.conditions?.find(({type}) => type === 'Ready');
  const pressures = Object.keys(PRESSURES).filter((type) => condition(node, type)).map((type) => PRESSURES[type]);
  if (ready?.status !== 'True') return state('bad', 'Not ready', ready?.message);
  if (pressures.length) return state('warn', 'Ready', pressures.join(', '));
  return node.spec?.unschedulable ? state('quiet', 'Cordoned', 'takes no new pods') : state('good', 'Ready');
}

/** Since when a Node is in this state, if that is known. */
export function nodeSince(node) {
  const ready = node.status?.conditions?.find(({type}) => type === 'Ready');
  const pressures = Object.keys(PRESSURES).flatMap((type) => condition(node, type) ?? []);
  if (ready?.status !== 'True') return time(ready?.lastTransitionTime);
  if (pressures.length) return time(pressures.map((found) => found.lastTransitionTime).sort().at(-1));
  if (!node.spec?.unschedulable) return time(ready.lastTransitionTime);
  return time(node.spec.taints?.find(({key}) => key === 'node.kubernetes.io/unschedulable')?.timeAdded);
}

/** What is known of a CronJob's runs. `jobs` are its own. */
export function schedule(cronJob, jobs) {
  const runs = [...jobs].sort((a, b) => jobTimes(a).due - jobTimes(b).due);
  const ended = runs.filter((job) => jobTimes(job).end !== undefined).sort((a, b) => jobTimes(a).end - jobTimes(b).end);
  return {
    runs,
    last: ended.at(-1),
    running: runs.filter((job) => jobState(job).level === 'busy'),
    next: cronJob.spec.suspend ? undefined : time(cronJob.status?.nextScheduleTime),
  };
}

/** The state of a CronJob: how its last run has ended, unless it does not run any more. `pods` are as for a Job. */
export function cronJobState(cronJob, {last, running, runs}, pods = []) {
  const states = running.map((job) => jobState(job, pods));
  if (states.length && states.every(({level}) => level === 'warn')) return states[0];
  if (running.length) return state('busy', running.length > 1 ? count(running.length, 'run') : 'Running');
  if (runs.some((job) => condition(job, 'bosun.dev/Waiting'))) return state('quiet', 'Waiting');
  if (cronJob.spec.suspend) return state('quiet', 'Suspended');
  return last ? jobState(last) : state('quiet', 'No run yet');
}
