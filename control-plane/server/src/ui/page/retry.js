// A new Job from one that has failed, as `bosun retry` makes it. Pure.

/** The annotation of a retry: the uid of the Job that it retries. */
export const RETRY_OF = 'bosun.dev/retry-of';
/** Annotations that only hold for the old Job: what has applied it, its due time, and what it has waited for. */
const OF_OLD_JOB = [
  'kubectl.kubernetes.io/last-applied-configuration',
  'batch.kubernetes.io/cronjob-scheduled-timestamp',
  'bosun.dev/after',
  RETRY_OF,
  'bosun.dev/only-indexes',
];
const GENERATED_LABELS =
  ['batch.kubernetes.io/controller-uid', 'controller-uid', 'batch.kubernetes.io/job-name', 'job-name'];
const MANUAL = {
  'cronjob.kubernetes.io/instantiate': 'manual'
};
/** The longest name of a Job whose pods can have it as their host name, with room for an index. */
const NAME_MAX = 57;

const without = (fields, names) =>
  Object.fromEntries(Object.entries(fields ?? {}).filter(([name]) => !names.includes(name)));

/** The last retry of a Job, or the Job itself if there is none. `jobs` are all that may be one. */
export function lastRetry(job, jobs) {
  const others = new Set(jobs);
  let last = job;
  for (;;) {
    const next = [...others].find(({metadata}) => metadata.annotations?.[RETRY_OF] === last.metadata.uid);
    if (!next) return last;
    // Anybody can write annotations that lead in a circle.
    others.delete(next);
    last = next;
  }
}

/**
 * A Job that runs what a failed one has not completed: the other indexes or, without indexes, as many pods as are
 * missing.
 */
export function retryOf(job, names) {
  const {metadata, spec, status = {}} = structuredClone(job);
  const isOfCronJob = metadata.ownerReferences?.some(({kind, controller}) => controller && kind === 'CronJob');
  const annotations =
    {...without(metadata.annotations, OF_OLD_JOB), ...(isOfCronJob && MANUAL), [RETRY_OF]: metadata.uid};
  delete spec.suspend;
  if (!spec.manualSelector) {
    delete spec.selector;
    for (const described of [metadata, spec.template.metadata ?? {}])
      described.labels = without(described.labels, GENERATED_LABELS);
  }
  if (spec.completions !== undefined) {
    if (spec.completionMode === 'Indexed')
      annotations['bosun.dev/only-indexes'] = missingIndexes(status.completedIndexes, spec.completions);
    else
      spec.completions = Math.max(1, spec.completions - (status.succeeded ?? 0));
  }
  return {
    apiVersion: 'batch/v1',
    kind: 'Job',
    metadata: {
      name: retryName(metadata.name, names),
      namespace: metadata.namespace,
      labels: metadata.labels,
      annotations,
      ownerReferences: metadata.ownerReferences,
    },
    spec,
  };
}

/** The indexes below `count` that are not in a list such as `0-16,18`, in the same form. */
export function missingIndexes(completed, count) {
  const missing = [];
  let next = 0;
  for (const run of (completed ?? '').split(',').filter(Boolean)) {
    const [first, last = first] = run.split('-').map(Number);
    if (next < first) missing.push([next, first - 1]);
    next = last + 1;
  }
  if (next < count) missing.push([next, count - 1]);
  return missing.map(([first, last]) => (first === last ? first : `${first}-${last}`)).join(',');
}

/** The name of the next retry, which no other Job has. */
function retryName(name, names) {
  const [, first, number = 0] = /^(.*?)(?:-retry-(\d+))?$/.exec(name);
  for (let next = Number(number) + 1;; next += 1) {
    const retry = shortened(first, `-retry-${next}`);
    if (!names.includes(retry)) return retry;
  }
}

/** A long name keeps its end, which tells the runs of a CronJob apart. */
function shortened(name, end) {
  const room = NAME_MAX - end.length;
  return (name.length <= room ? name : name.slice(0, room - 12).replace(/[-.]+$/, '') + name.slice(-12)) + end;
}
