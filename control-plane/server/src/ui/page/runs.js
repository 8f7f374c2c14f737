// The runs of CronJobs, also those whose Jobs are deleted. Servers keep a record of each Job that has ended.

import {DAY, HOUR, now, time} from './format.js';
import {polled} from './live.js';
import {jobTimes, owner} from './state.js';

/** Records that are asked for. More would slow down phones. */
const RECORDS_MAX = 500;
/** Only deletions of Jobs make new records interesting. In the meantime, the page remembers these Jobs by itself. */
const INTERVAL = 120;

/** How many failures of each CronJob the overview asks for. */
export const FAILURES_EACH_MAX = 20;
/** New failures and measurements matter sooner. */
const SHORT_INTERVAL = 10;

const path = (namespace, query) => `/apis/bosun.dev/v1/${
  namespace ? `namespaces/${encodeURIComponent(namespace)}/` : ''}jobrecords?${new URLSearchParams(query)}`;

/** The records of one CronJob, the latest first. */
export const recordsOf = (namespace, cronJob, limit = RECORDS_MAX) =>
  polled(path(namespace, {limit, fieldSelector: `cronJob=${cronJob}`}), SHORT_INTERVAL).value?.items ?? [];

/** The latest records of each CronJob that has run in the last eight days, by `NAMESPACE/NAME`. */
export function recentRecords(namespace) {
  const records = polled(path(namespace, {since: since(8 * DAY), limitPerCronJob: 7}), INTERVAL).value?.items ?? [];
  const groups = new Map();
  for (const record of records) {
    const key = `${record.metadata.namespace}/${record.cronJob}`;
    groups.set(key, [...(groups.get(key) ?? []), record]);
  }
  return groups;
}

/** The runs that have failed in the last 24 hours, or were replaced, the latest first. */
export function failedRecords(namespace) {
  const withResult = (result) => {
    const query = {fieldSelector: `result=${result}`, since: since(DAY), limitPerCronJob: FAILURES_EACH_MAX};
    return polled(path(namespace, query), SHORT_INTERVAL).value?.items ?? [];
  };
  return [...withResult('Failed'), ...withResult('Unknown'), ...withResult('Deleted').filter(({cronJob}) => cronJob)]
    .filter(({endTime}) => time(endTime) >= now() - DAY)
    .sort((a, b) => time(b.endTime) - time(a.endTime));
}

/** A full hour at least this long ago, so that the request stays the same for a while. */
const since = (span) => new Date(Math.floor((now() - span) / HOUR) * HOUR).toISOString();

let last = {};
/** Ended Jobs that were seen and have no record yet, by their uid. */
const seen = new Map();

/**
 * All known runs of these CronJobs as Jobs, together with `jobs`, and the time `since` which no run is missing.
 * It is undefined if the server keeps no records. `cronJob` limits the records to those of one.
 */
export function allRuns(namespace, cronJobs, jobs, cronJob) {
  const query = {limit: RECORDS_MAX, ...(cronJob && {fieldSelector: `cronJob=${cronJob}`})};
  const source = polled(path(namespace, query), cronJob ? SHORT_INTERVAL : INTERVAL);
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
  const known = records && (records.length < RECORDS_MAX ? 0 : time(records.at(-1).endTime));
  last = {cronJobs, jobs, records, runs: {jobs: [...runs.values()], since: known}};
  return last.runs;
}

/** The record of a Job that has ended. */
export const recordOf = (namespace, name) =>
  polled(path(namespace, {fieldSelector: `metadata.name=${name}`, limit: 1}), INTERVAL);

/** A record in the form of its Job, as far as it is known. */
export function jobOf(record, uid) {
  const {metadata, cronJob, dueTime, startTime, endTime, result, reason, message, succeeded, failed} = record;
  const isComplete = result === 'Complete';
  return {
    metadata: {
      ...metadata,
      annotations: {...metadata.annotations, ...(dueTime && {'batch.kubernetes.io/cronjob-scheduled-timestamp': dueTime})},
      ownerReferences: cronJob ? [{kind: 'CronJob', name: cronJob, uid, controller: true}] : [],
    },
    spec: {},
    status: {
      startTime,
      succeeded,
      failed,
      lostWork: record.lostWork,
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
