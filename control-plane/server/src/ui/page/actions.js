// The buttons that change something. What cannot be undone asks first.

import {get, operate, patch, post, remove} from './api.js';
import {h, render} from './dom.js';
import {count, now} from './format.js';
import {live} from './live.js';
import {apiPath, KINDS, pageOf} from './parts.js';
import {lastRetry, retryOf} from './retry.js';
import {goingBack} from './revisions.js';
import {may} from './rights.js';
import {jobState, jobTimes} from './state.js';
import {stepsOf, triggered, variablesOf} from './steps.js';

const OUT_OF_SERVICE = 'node.kubernetes.io/out-of-service';

/** A button that is there only if the person may do this. Dots at the end say that it asks first. */
const button = (isAllowed, text, act, props) =>
  isAllowed && h('button', {key: text, type: 'button', onclick: act, ...props}, text);

/** Everything that can be done with an object. */
export function buttonsFor(kind, object, context = {}) {
  const {metadata, spec} = object;
  const {namespace} = metadata;
  const mayPatch = may('patch', kind, namespace);
  const change = (text, done, body) => () =>
    attempt(`${metadata.name} ${done}`, () => patch(apiPath(kind, metadata), {spec: body}), text);
  const restart = button(mayPatch, 'Restart', change('restart', 'gets new pods, step by step', restarted(now())));
  // With the strategy OnDelete, a new template replaces no pod.
  const restartSet = spec?.updateStrategy?.type !== 'OnDelete' && restart;
  const found = {
    cronjob: () =>
      [runButton(object),
       context.running?.map((job) => stopButton(job, context.running.length > 1 ? `Stop ${job.metadata.name}…` : 'Stop run…')),
       spec.suspend ? button(mayPatch, 'Resume', change('resume', 'runs again by its schedule', {suspend: false})) :
                      button(mayPatch, 'Suspend', change('suspend', 'is suspended. A run that has started goes on', {
                               suspend: true
                             })),
  ],
    job: () =>
      [retryButton(object, context.jobs ?? []),
       stopButton(object),
       jobTimes(object).end === undefined &&
         (spec.suspend ?
            button(mayPatch, 'Resume', change('resume', 'goes on', {suspend: false})) :
            button(
              mayPatch,
              'Suspend',
              change('suspend', 'is suspended. Its pods end, and start again when it is resumed', {suspend: true})
            )),
  ],
    deployment: () =>
      [spec.paused ? button(mayPatch, 'Resume', change('resume', 'gets what has waited', {paused: false})) : restart,
       scaleButton(kind, object),
  ],
    replicaset: () => [scaleButton(kind, object)],
    statefulset: () => [restartSet, scaleButton(kind, object)],
    daemonset: () => [restartSet],
    persistentvolumeclaim: () => [],
    pod: () => [],
    service: () => [],
    node: () =>
      [spec?.unschedulable ?
         button(mayPatch, 'Uncordon', change('uncordon', 'takes new pods again', {unschedulable: null})) :
         button(
           mayPatch, 'Cordon', change('cordon', 'takes no new pods. Those that run there stay', {unschedulable: true})
         ),
       context.drainButton,
       declareOffButton(object),
  ],
  }[kind]();
  return h(
    'div',
    {class: 'buttons'},
    found,
    button(may('delete', kind, namespace), 'Delete…', () => askToDelete(kind, object), {class: 'danger'})
  );
}

/** For a Job that has not ended. `bosun stop` does the same. */
function stopButton(job, text = 'Stop…') {
  const {metadata} = job;
  const stop = () => patch(apiPath('job', metadata), {metadata: {annotations: {'bosun.dev/stop': 'true'}}});
  const consequence = 'Its pods are ended, and it counts as failed. It stays, with its output.';
  return jobTimes(job).end === undefined &&
    button(may('patch', 'job', metadata.namespace), text, () =>
      ask(`Stop ${metadata.name}?`, consequence, 'Stop', () => attempt(`${metadata.name} is being stopped`, stop, 'stop')));
}

const scaleButton = (kind, object) =>
  button(may('patch', kind, object.metadata.namespace, 'scale'), 'Scale…', () => askForSize(kind, object));

/** The template of pods that differ from those before by this time. kubectl does the same. */
const restarted = (at) =>
  ({template: {metadata: {annotations: {'kubectl.kubernetes.io/restartedAt': new Date(at).toISOString()}}}});

/** For an earlier revision of a workload. While a Deployment is paused, nothing would happen. */
export function goBackButton(kind, workload, revision) {
  const {namespace, name} = workload.metadata;
  const undo = () => operate(apiPath(kind, {namespace, name}), goingBack(workload, revision));
  return button(
    !workload.spec.paused && may('patch', kind, namespace),
    'Go back',
    () => attempt(`${name} goes back to revision ${revision.number}`, undo, 'go back')
  );
}

export function runButton(cronJob) {
  const {namespace, name} = cronJob.metadata;
  const cronJobs = live(apiPath('cronjob', {namespace}));
  if (!cronJobs.isLoaded && !cronJobs.error) return false;
  const steps = stepsOf(name, cronJobs.items).map((step) => step.name);
  const variables = variablesOf(cronJobs.items.filter(({metadata}) => steps.includes(metadata.name)));
  const text = steps.length > 1 ? 'Run all steps' : 'Run now';
  const run = (env) => attempt(`A run of ${name} is triggered`, () => trigger(cronJob.metadata, env), 'start');
  const mayRun = may('patch', 'cronjob', namespace);
  if (!variables.size) return button(mayRun, text, () => run({}));
  return button(mayRun, `${text}…`, () => askForVariables(name, variables, run));
}

/** How often a trigger is sent, because the controller changes the CronJob, too. */
const TRIGGER_ATTEMPTS_MAX = 20;

async function trigger(metadata, env) {
  const path = apiPath('cronjob', metadata);
  for (let attempts = 1;; attempts += 1) {
    try {
      return await patch(path, triggered(await get(path), now(), env));
    } catch (error) {
      if (error.code !== 409 || attempts === TRIGGER_ATTEMPTS_MAX) throw error;
    }
  }
}

/** Only the values that somebody changes become parameters. The others keep their meaning, such as `$(NAME)`. */
function askForVariables(name, variables, run) {
  const field = ([variable, value]) => h('label', {class: 'field'}, variable, h('input', {name: variable, value}));
  ask(`Run ${name}`, [...variables].map(field), 'Run', (form) => {
    // A field of one line drops the line breaks of its value.
    const isChanged = ([variable, value]) => value !== variables.get(variable).replace(/[\r\n]/g, '');
    run(Object.fromEntries([...form].filter(isChanged)));
  });
}

/** For a node that is silent. */
function declareOffButton({metadata, spec = {}, status}) {
  const {taints = []} = spec;
  const isSilent = status?.conditions?.some((found) => found.type === 'Ready' && found.status !== 'True');
  const taint = {key: OUT_OF_SERVICE, value: 'declared-off', effect: 'NoSchedule'};
  // With the version, the patch fails if the node has come back meanwhile.
  const body = {metadata: {resourceVersion: metadata.resourceVersion}, spec: {taints: [...taints, taint]}};
  const declare = () => attempt(`${metadata.name} is declared off`, () => patch(apiPath('node', metadata), body), 'declare it off');
  const text = 'All its pods are replaced. Make sure first that the machine is off: otherwise they may run twice.';
  return button(
    isSilent && !taints.some(({key}) => key === OUT_OF_SERVICE) && may('patch', 'node'),
    'Declare off…',
    () => ask(`Is ${metadata.name} off?`, text, 'Declare off', declare)
  );
}

/**
 * For a Job that has failed, and whose last retry, if there is one, has failed, too. `jobs` are the others, whose names
 * are taken.
 */
export function retryButton(job, jobs, text = 'Retry') {
  const {namespace} = job.metadata;
  const others = jobs.filter(({metadata}) => metadata.namespace === namespace);
  const last = lastRetry(job, others);
  const names = others.map(({metadata}) => metadata.name);
  return jobState(last).level === 'bad' &&
    button(may('create', 'job', namespace),
           text,
           () => create(retryOf(last, names), `${last.metadata.name} is tried again`));
}

const create = (job, done) => attempt(
  done, () => post(apiPath('job', {namespace: job.metadata.namespace}), job), 'start', pageOf('job', job.metadata)
);

/** What a deletion takes along. */
const CONSEQUENCES = {
  cronjob: 'Its Jobs and their pods are deleted, too.',
  job: 'Its pods are ended and deleted. The servers keep the end of their output.',
  deployment: 'All its pods are ended, and its revisions are deleted.',
  replicaset: 'All its pods are ended.',
  statefulset: 'All its pods are ended. Its claims stay, unless its persistentVolumeClaimRetentionPolicy says Delete.',
  daemonset: 'Its pods on all nodes are ended.',
  persistentvolumeclaim:
    'It goes as soon as no pod uses it. Local data stays in the bin for 7 days. Other data is deleted, unless its volume has the reclaim policy Retain.',
  pod: 'It is ended. If it has a controller that still needs it, a new pod takes its place.',
  service: 'Its name and address stop working. Its pods go on running.',
  node: 'The cluster forgets this machine, and its agent has to be invited again.',
};

function askToDelete(kind, {metadata}) {
  const page = location.hash;
  const deleted = async () => {
    await remove(apiPath(kind, metadata));
    // The page of an object that is gone has nothing to show.
    if (location.hash === page && page === pageOf(kind, metadata)) history.back();
  };
  ask(
    `Delete ${KINDS[kind].word} ${metadata.name}${metadata.namespace ? ` in ${metadata.namespace}` : ''}?`,
    CONSEQUENCES[kind],
    'Delete',
    () => attempt(`${metadata.name} is deleted`, deleted, 'delete')
  );
}

function askForSize(kind, {metadata, spec}) {
  const input = h(
    'input',
    {name: 'replicas', type: 'number', min: 0, max: 100_000, required: true, value: spec.replicas ?? 1, autofocus: true}
  );
  ask(`Scale ${metadata.name}`, h('label', {}, 'Pods', input), 'Scale', (form) => {
    const replicas = Number(form.get('replicas'));
    attempt(
      `${metadata.name} gets ${count(replicas, 'pod')}`,
      () => patch(`${apiPath(kind, metadata)}/scale`, {spec: {replicas}}),
      'scale'
    );
  });
}

/** Asks before something is done. Escape closes the dialog, and the browser gives the focus back. */
export function ask(title, text, yes, act) {
  const isDestructive = ['Delete', 'Stop', 'Drain', 'Declare off'].includes(yes);
  const dialog = document.body.appendChild(document.createElement('dialog'));
  const submit = (event) => {
    event.preventDefault();
    const form = new FormData(event.target);
    dialog.close();
    act(form);
  };
  render(
    dialog,
    h('form',
      {onsubmit: submit},
      h('h2', {}, title),
      h('div', {class: 'text'}, text),
      h('div',
        {class: 'buttons'},
        h('button', {type: 'submit', class: isDestructive ? 'danger' : 'main'}, yes),
        // Nobody deletes something by pressing Enter once too often.
        h('button', {type: 'button', autofocus: isDestructive, onclick: () => dialog.close()}, 'Cancel')))
  );
  dialog.onclose = () => dialog.remove();
  dialog.showModal();
}

const notices = [];
/** How long a success is shown, in milliseconds. A failure stays until somebody has read it. */
const SUCCESS_SHOWN = 8000;

async function attempt(done, act, what, link) {
  try {
    await act();
    tell({level: 'good', text: done, link});
  } catch (error) {
    tell({level: 'bad', text: `Cannot ${what}: ${error.message}`});
  }
}

/** Shows a notice with a `level`, a `text`, and perhaps a `link`. */
export function tell(notice) {
  notices.push(notice);
  if (notice.level === 'good') setTimeout(() => dismiss(notice), SUCCESS_SHOWN);
  showNotices();
}

function dismiss(notice) {
  notices.splice(0, notices.length, ...notices.filter((other) => other !== notice));
  showNotices();
}

function showNotices() {
  render(
    document.getElementById('notices'),
    notices.map(
      (notice, index) =>
        h('p',
          {key: index, class: notice.level},
          h('span', {}, notice.text, notice.link && ['. ', h('a', {href: notice.link}, 'Show')]),
          h('button', {type: 'button', 'aria-label': 'Dismiss', onclick: () => dismiss(notice)}, '×'))
    )
  );
}
