// The runs of CronJobs, also those whose Jobs are deleted. Servers keep a record of each Job that has ended.

import {time} from './format.js';
import {polled} from './live.js';
import {jobTimes, owner} from './state.js';

/** Records that are asked for. More would slow down phones. */
const RECORDS_MAX = 500;
/** Only deletions of Jobs make new records interesting. In the meantime, the page remembers these Jobs by itself. */
const INTERVAL = 120;

const path = (namespace, query) => `/apis/bosun.dev/v1/${
  namespace ? `namespaces/${encodeURIComponent(namespace)}/` : ''}jobrecords?${new URLSearchParams(query)}`;

let last = {};
/** Ended Jobs that were seen and have no record yet, by their uid. */
const seen = new Map();

/**
 * All known runs of these CronJobs as Jobs, together with `jobs`, and the time `since` which no run is missing.
 * It is undefined if the server keeps no records. `cronJob` limits the records to those of one.
 */
export function allRuns(namespace, cronJobs, jobs, cronJob) {
  const source =
    polled(path(namespace, {limit: RECORDS_MAX, ...(cronJob && {fieldSelector: `cronJob=${cronJob}`})}), INTERVAL);
  const records = source.value?.items;
  if (last.cronJobs === cronJobs && last.jobs === jobs && last.records === records) return last.runs;
  const uids = new Map(cronJobs.map(({metadata}) => [`${metadata.namespace}/${metadata.name}`, metadata.uid]));
  const runs = new Map(jobs.map((job) => [job.metadata.uid, job]));
  for (const record of records ?? []) {
    const uid = uids.get(`${record.metadata.namespace}/${record.cronJob}`);
    if (uid && !runs.has(record.metadata.uid)) runs.set(record.metadata.uid, jobOf(record, uid));
  }
  for (const record of records ?? []) seen.delete(record.metadata.uid);
  for (const [uid, job] of seen)
    if (!runs.has(uid)) runs.set(uid, job);
  const recorded = new Set(records?.map(({metadata}) => metadata.uid));
  for (const job of jobs) {
    const {uid} = job.metadata;
    if (owner(job)?.kind === 'CronJob' && jobTimes(job).end !== undefined && !recorded.has(uid)) seen.set(uid, job);
  }
  const since = records && (records.length < RECORDS_MAX ? 0 : time(records.at(-1).endTime));
  last = {cronJobs, jobs, records, runs: {jobs: [...runs.values()], since}};
  return last.runs;
}

/** The record of a Job that is deleted. */
export const recordOf = (namespace, name) =>
  polled(path(namespace, {fieldSelector: `metadata.name=${name}`, limit: 1}), INTERVAL);

/** A record in the form of its Job, as far as it is known. */
export function jobOf(record, uid) {
  const {metadata, cronJob, dueTime, startTime, endTime, result, reason, message, succeeded, failed} = record;
  const isComplete = result === 'Complete';
  return {
    metadata: {
      ...metadata,
      annotations: dueTime ? {'batch.kubernetes.io/cronjob-scheduled-timestamp': dueTime} : {},
      ownerReferences: cronJob ? [{kind: 'CronJob', name: cronJob, uid, controller: true}] : [],
    },
    spec: {},
    status: {
      startTime,
      succeeded,
      failed,
      completionTime: isComplete ? endTime : undefined,
      conditions: [{
        type: isComplete ? 'Complete' : 'Failed',
        status: 'True',
        reason: reason || result,
        message,
        lastTransitionTime: endTime
      }],
    },
    record,
  };
}
