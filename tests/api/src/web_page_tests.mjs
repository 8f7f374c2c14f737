// Checks what the page works out by itself. Run by web_page.rs with Node.js, beside copies of the page's files.

import assert from 'node:assert/strict';

import {attention, lastRuns} from './attention.js';
import {changes} from './changes.js';
import {upcoming} from './cron.js';
import {drainPlan} from './drain.js';
import {bytes, bytesOf, quantity, span, time} from './format.js';
import {keyInput, pasteInput} from './keys.js';
import {commandLine} from './manifest.js';
import {learnProblems} from './problems.js';
import {requested} from './resources.js';
import {lastRetry, missingIndexes, retryOf} from './retry.js';
import {deploymentRevisions, goingBack, revisionsOf} from './revisions.js';
import {Screen, SCROLLBACK_MAX} from './screen.js';
import {
  claimState,
  daemonSetState,
  deploymentState,
  jobFailure,
  jobState,
  nodeSince,
  podState,
  schedule,
  statefulSetState
} from './state.js';
import {byPipeline, pipelineRuns, stepsOf} from './steps.js';
import {readLine} from './terminal.js';
import {yaml} from './yaml.js';

const times = (schedule, zone, jitters, next, end) => upcoming(
                                                        schedule, zone, jitters, Date.parse(next), Date.parse(end)
).map((at) => new Date(at).toISOString().slice(0, 19));

// An imported crontab keeps the rules of cron.
for (const [schedule, next, second, third] of [
  ['30 2 * * *', '2027-03-27T01:30Z', '2027-03-28T01:00Z', '2027-03-29T00:30Z'],
  ['30 2 * * *', '2027-10-30T00:30Z', '2027-10-31T00:30Z', '2027-11-01T01:30Z'],
  ['0 1 */2 * 1-5', '2027-01-01T00:00Z', '2027-01-05T00:00Z', '2027-01-07T00:00Z'],
]) {
  const expected = [next, second, third].map(Date.parse);
  assert.deepEqual(upcoming(schedule, 'Europe/Berlin', false, expected[0], expected[2] + 1, 'cron'), expected);
}

// By default too, a time of day comes once where clocks change, and a schedule for every hour follows the clock.
assert.deepEqual(
  times('0 3 * * *', '', false, '2026-11-25T03:00:00Z', '2026-11-26T12:00:00Z'),
  ['2026-11-25T03:00:00', '2026-11-26T03:00:00']
);
assert.deepEqual(
  times('30 2 * * *', 'Europe/Berlin', false, '2026-10-24T00:30:00Z', '2026-10-25T12:00:00Z'),
  ['2026-10-24T00:30:00', '2026-10-25T00:30:00']
);
assert.deepEqual(
  times('30 2 * * *', 'Europe/Berlin', false, '2026-03-28T01:30:00Z', '2026-03-29T12:00:00Z'),
  ['2026-03-28T01:30:00', '2026-03-29T01:00:00']
);
assert.deepEqual(
  times('30 0-23 * * *', 'Europe/Berlin', false, '2026-10-25T00:30:00Z', '2026-10-25T02:00:00Z'),
  ['2026-10-25T00:30:00', '2026-10-25T01:30:00']
);
assert.deepEqual(
  times('0 3 1 * mon', '', false, '2026-11-30T03:00:00Z', '2026-12-02T00:00:00Z'),
  ['2026-11-30T03:00:00', '2026-12-01T03:00:00']
);
assert.deepEqual(
  times('@every 90m', '', false, '2026-11-25T03:00:00Z', '2026-11-25T05:00:00Z'),
  ['2026-11-25T03:00:00', '2026-11-25T04:30:00']
);
assert.deepEqual(
  times('*/20 3 * * *', '', true, '2026-11-25T03:00:17Z', '2026-11-25T03:30:00Z'),
  ['2026-11-25T03:00:17', '2026-11-25T03:20:17']
);
// The server knows better, so nothing is guessed.
assert.deepEqual(
  times('0 4 * * *', '', false, '2026-11-25T03:00:00Z', '2026-11-27T00:00:00Z'), ['2026-11-25T03:00:00']
);

// A retry runs what is missing, and belongs to the same CronJob.
assert.equal(missingIndexes('0-16,18-48', 50), '17,49');
assert.equal(missingIndexes('', 3), '0-2');
const cronJob = {
  metadata: {name: 'nightly', namespace: 'shop', uid: 'c', creationTimestamp: '2026-01-01T00:00:00Z'},
  spec: {schedule: '0 3 * * *', jobTemplate: {spec: {template: {spec: {containers: []}}}}},
  status: {},
};
const job = (name, type, end) => ({
  metadata: {
    name,
    namespace: 'shop',
    uid: name,
    creationTimestamp: end,
    annotations: {'bosun.dev/after': 'load', mine: 'kept'},
    ownerReferences: [{kind: 'CronJob', name: 'nightly', uid: 'c', controller: true}],
    labels: {'job-name': name, app: 'x'},
  },
  spec: {
    selector: {},
    completions: 50,
    completionMode: 'Indexed',
    template: {metadata: {labels: {'job-name': name}}, spec: {}}
  },
  status: {
    startTime: end,
    completedIndexes: '0-16,18-49',
    succeeded: 49,
    failed: 2,
    conditions: [{type, status: 'True', reason: 'BackoffLimitExceeded', lastTransitionTime: end}],
    completionTime: type === 'Complete' ? end : undefined
  },
});
const failed = job('nightly-1', 'Failed', '2026-11-25T03:10:00Z');
const retry = retryOf(failed, ['nightly-1', 'nightly-1-retry-1']);
assert.equal(retry.metadata.name, 'nightly-1-retry-2');
assert.deepEqual(retry.metadata.annotations, {
  mine: 'kept',
  'cronjob.kubernetes.io/instantiate': 'manual',
  'bosun.dev/retry-of': 'nightly-1',
  'bosun.dev/only-indexes': '17'
});
assert.deepEqual(
  [retry.metadata.labels, retry.spec.template.metadata.labels, retry.spec.selector], [{app: 'x'}, {}, undefined]
);
assert.ok(failed.spec.selector, 'the old Job stays as it is');
const long = retryOf({...failed, metadata: {...failed.metadata, name: `${'a'.repeat(52)}-29453761`}}, []);
assert.ok(long.metadata.name.length <= 57 && long.metadata.name.endsWith('-29453761-retry-1'), long.metadata.name);
// Like `bosun retry`, it goes on where the last retry ended. Anybody can write annotations that lead in a circle.
const retried = (uid, of) => ({metadata: {uid, annotations: {'bosun.dev/retry-of': of}}});
const [first, second] = [retried('r1', 'nightly-1'), retried('r2', 'r1')];
assert.equal(lastRetry(failed, [second, failed, first]), second);
assert.equal(lastRetry(failed, [second]), failed);
assert.ok(lastRetry(first, [retried('r1', 'r2'), second]));

// The overview shows the problems that need attention, each with its Job and its output.
const pod = {
  metadata: {
    name: 'p',
    namespace: 'shop',
    uid: 'p',
    creationTimestamp: '2026-11-25T03:05:00Z',
    ownerReferences: [{kind: 'Job', uid: 'nightly-1', controller: true}]
  },
  spec: {nodeName: 'n1'},
  status: {
    phase: 'Failed',
    containerStatuses: [{
      name: 'main',
      restartCount: 0,
      state: {terminated: {exitCode: 3, reason: 'Error', finishedAt: '2026-11-25T03:10:00Z'}}
    }]
  },
};
const problem = (uid, severity, reason, more) => ({uid, severity, reason, namespace: 'shop', message: 'why', ...more});
const all = {problems: [], cronJobs: [cronJob]};
const lastRun = {kind: 'CronJob', job: 'nightly-1', needsAttention: true, output: {pod: 'p', container: 'main'}};
const problems = [problem('c', 'Failed', 'Failed', lastRun), problem('nightly-1', 'Failed', 'Failed')];
const [found, ...others] = attention({...all, problems, jobs: [failed]});
assert.equal(others.length, 0);
assert.deepEqual([found.kind, found.text, found.job], ['cronjob', 'failed: why', failed]);
assert.deepEqual(found.output, {namespace: 'shop', pod: 'p', container: 'main'});
// A workload that is down looks worse than one that lacks a replica.
const crash = (isDown) => problem('d', 'Stuck', 'Crash', {kind: 'Deployment', needsAttention: true, isDown});
const crashes = attention({...all, problems: [crash(true), crash(false)], jobs: []});
assert.deepEqual(crashes.map(({level, text}) => `${level} ${text}`), ['bad is down. Crash: why', 'warn Crash: why']);
const unused = {
  ...cronJob,
  metadata: {...cronJob.metadata, name: 'new', uid: 'new'}
};
const succeeded = job('nightly-2', 'Complete', '2026-11-26T03:10:00Z');
assert.equal(lastRuns([cronJob, unused], [succeeded]), '2 CronJobs: 1 succeeded last time, 1 not run yet');
assert.equal(lastRuns([cronJob], [failed]), '1 CronJob: 1 failed');
assert.equal(lastRuns([unused], []), '1 CronJob: 1 not run yet');
// Each CronJob counts once.
const suspended = (original) => ({...original, spec: {...original.spec, suspend: true}});
const active = {
  ...job('nightly-3', 'None', '2026-11-27T03:00:00Z'),
  status: {active: 1}
};
assert.equal(lastRuns([suspended(cronJob), suspended(unused)], [failed, active]), '2 CronJobs: 1 running, 1 suspended');
assert.equal(lastRuns([{...cronJob, status: {lastScheduleTime: 'then'}}], []), '1 CronJob: 1 without a result');
assert.equal(schedule(cronJob, [failed]).last, failed);
assert.equal(jobState(failed).word, 'Failed');
assert.equal(podState(pod).detail, 'exit code 3');
assert.equal(podState({...pod, status: {...pod.status, phase: 'Failed', reason: 'NodeLost', message: 'why'}}).detail, 'why');
const onSilentNode = {phase: 'Running', conditions: [{type: 'Ready', reason: 'NodeNotReady', message: 'why'}]};
assert.deepEqual(podState({metadata: {}, status: onSilentNode}), {level: 'bad', word: 'NodeNotReady', detail: 'why'});
assert.equal(jobFailure(failed), '');
assert.equal(time('an annotation'), undefined);

// Each state is the problem that the server names, unless the object has ended since.
learnProblems([problem('nightly-3', 'Stuck', 'OverQuota'), problem('nightly-2', 'Waiting', 'Unschedulable')]);
for (const stateOf of [jobState, deploymentState, statefulSetState, claimState])
  assert.deepEqual(stateOf(active), {level: 'warn', word: 'OverQuota', detail: 'why'});
assert.equal(lastRuns([cronJob], [active]), '1 CronJob: 1 held up');
assert.equal(jobState(succeeded).word, 'Succeeded');
learnProblems([]);
assert.equal(jobState(active).word, 'Starting');

// A rollout goes back by the template of an earlier revision.
const revision = (number, labels, annotations) => ({
  metadata: {
    name: `web-${number}`,
    namespace: 'shop',
    uid: `web-${number}`,
    annotations: {'deployment.kubernetes.io/revision': String(number), ...annotations},
    ownerReferences: [{kind: 'Deployment', name: 'web', uid: 'd', controller: true}]
  },
  spec: {replicas: number, template: {metadata: {labels}, spec: {containers: []}}},
});
const deployment = (status, spec) => ({
  metadata: {name: 'web', namespace: 'shop', uid: 'd', generation: 3, annotations: {'kubernetes.io/change-cause': 'b'}},
  spec: {replicas: 2, ...spec},
  status: {observedGeneration: 3, ...status},
});
const rolledOut = {
  replicas: 2,
  updatedReplicas: 2,
  readyReplicas: 2
};
const half = {
  replicas: 3,
  updatedReplicas: 1,
  readyReplicas: 2
};
for (const [status, spec, word] of [
       [rolledOut, {}, '2 of 2 ready'],
       [half, {}, 'Rolling out'],
       [{...rolledOut, observedGeneration: 2}, {}, 'Rolling out'],
       [half, {paused: true}, 'Paused'],
])
  assert.equal(deploymentState(deployment(status, spec)).word, word);
const revisions = [revision(1, {app: 'web', 'pod-template-hash': 'x'}), revision(2, {app: 'web'})];
assert.equal(revisionsOf(deployment(half), revisions)[0], revisions[1]);
assert.deepEqual(goingBack(deployment(half), deploymentRevisions(deployment(half), revisions)[1]), [
  {op: 'replace', path: '/spec/template', value: {metadata: {labels: {app: 'web'}}, spec: {containers: []}}},
  {op: 'remove', path: '/metadata/annotations/kubernetes.io~1change-cause'},
]);

// Without a leader, the server says what is missing. An election needs nobody's attention.
const servers = [{name: 'a', voter: true, answeredMsAgo: null}];
const troubles = (outage) => attention({...all, jobs: [], servers: {servers, hasLeader: false, outage}});
assert.match(troubles('1 of 3 servers answer')[0].text, /nothing new: 1 of 3 servers answer/);
assert.deepEqual(troubles(''), []);
const differing = [{...servers[0], problem: {reason: 'StateDiffers', text: 'differs'}}];
assert.equal(attention({...all, jobs: [], servers: {servers: differing, hasLeader: true}})[0].text, 'differs');

// Output is text: colours become classes, and nothing else of a terminal stays.
const read = (line) => readLine(line, '').pieces.map(({text, style}) => `${style}:${text}`).join('|');
assert.equal(read('a \x1b[1;31mb\x1b[0m <b>c</b>'), ':a |bold red:b|: <b>c</b>');
assert.equal(read('10%\r100%\r'), ':100%');
assert.equal(read('\x1b]8;;http://x\x07link\x1b]8;;\x07\x1b[2K\x07\u202e'), ':link');
assert.equal(read('\x1b[38;5;9mx\x1b[38;2;1;2;3my'), 'red:x|:y');

assert.deepEqual(
  [span(151_000), span(3_600_000), quantity('500m'), quantity('3Gi'), bytesOf(2 ** 30, 2 ** 35)],
  ['2 min 31 s', '1 h', 0.5, 3 * 2 ** 30, '1 of 32 GiB']
);
assert.deepEqual([bytes(2 ** 27), bytes(1.5 * 2 ** 30), bytes(0)], ['128 MiB', '1.5 GiB', '0 B']);

// Old pods that stay on purpose are no rollout.
const twoOld = {
  replicas: 3,
  readyReplicas: 3,
  updatedReplicas: 1
};
for (const [updateStrategy, word] of
       [[{}, 'Rolling out'], [{type: 'OnDelete'}, '3 of 3 ready'], [{rollingUpdate: {partition: 2}}, '3 of 3 ready']])
  assert.equal(statefulSetState({spec: {replicas: 3, updateStrategy}, status: twoOld}).word, word);
assert.equal(daemonSetState({spec: {}, status: {}}).word, 'No node matches');
assert.deepEqual(
  [[], [pod]].map((pods) => claimState({metadata: {}, status: {phase: 'Pending'}}, pods).level), ['quiet', 'busy']
);

// A manifest has quotes wherever YAML would read something else, and hides no character.
assert.equal(
  yaml({a: [{b: 'no', c: ['1', 1, 'x: y']}, {}], d: {'e f': 'one\n\n two\n', g: ' x\ny', h: 'a\u202eb', i: []}}),
  'a:\n- b: "no"\n  c:\n  - "1"\n  - 1\n  - "x: y"\n- {}\n' +
    'd:\n  e f: |\n    one\n\n     two\n  g: " x\\ny"\n  h: "a\\u202eb"\n  i: []\n'
);
assert.equal(commandLine({command: ['sh', '-c'], args: ['a b', 'it\'s', '\'$', '']}), `sh -c 'a b' "it's" ''\\''$' ''`);
assert.equal(commandLine({command: ['sh', '-c', 'echo \'a\'\nb\n']}), 'sh -c \necho \'a\'\nb');

// Items with names are compared by name, and other lists as a whole.
const changed = (before, after) => changes(before, after).map(({path, before, after}) => [path, before, after]);
const [a, b] = [{name: 'a', value: '1'}, {name: 'b'}];
assert.deepEqual(
  changed({env: [a], args: ['x']}, {env: [b, {...a, value: '2'}], args: ['x', 'y'], limits: {cpu: '1'}}),
  [['env[b]', undefined, b], ['env[a].value', '1', '2'], ['args', ['x'], ['x', 'y']], ['limits.cpu', undefined, '1']]
);
assert.deepEqual(changed({env: [a, b]}, {env: [b, a]}), [['order of env', ['a', 'b'], ['b', 'a']]]);

// A node's requests are those of the scheduler: with sidecars and init containers, and without pods that have ended.
const asks = (cpu, restartPolicy) => ({resources: {requests: {cpu}}, restartPolicy});
const asking = (spec, phase) => ({spec: {containers: [asks('1'), asks('1')], ...spec}, status: {phase}});
assert.deepEqual(
  [
    asking({}),
    asking({}, 'Failed'),
    asking({initContainers: [asks('1', 'Always')]}),
    asking({initContainers: [asks('1', 'Always'), asks('4')]}),
    asking({resources: {requests: {cpu: '8'}}, overhead: {cpu: '1'}}),
  ].map((one) => requested([one], 'cpu')),
  [2, 0, 3, 5, 9]
);

// A drain asks before it loses a pod, data or the run of a Job.
const placed = (name, kind, volumes, phase) =>
  ({metadata: {name, ownerReferences: kind && [{kind, controller: true}]}, spec: {volumes}, status: {phase}});
const plan = drainPlan([
  placed('daemon', 'DaemonSet', [{emptyDir: {}}]),
  placed('cache', 'ReplicaSet', [{emptyDir: {}}]),
  placed('lone'),
  placed('backup', 'Job'),
  placed('ended', undefined, [{emptyDir: {}}], 'Failed'),
]);
assert.deepEqual(
  [plan.evicted, plan.unowned, plan.withData, plan.ofJobs].map(
    (pods) => pods.map(({metadata}) => metadata.name).join()
  ),
  ['cache,lone,backup,ended', 'lone', 'cache', 'backup']
);

// A screen of 5 columns and 3 rows shows the same wherever the output is divided.
for (const [output, expected] of [
       ['abcde\r\nf', 'abcde|f|'],
       ['abcdefg', 'abcde|fg|'],
       ['1\r\n2\r\n3\r\n4', '2|3|4'],
       ['abc\b\b\x1b[K', 'a||'],
       ['abcd\x1b[1;2H\x1b[2P\x1b[@', 'a d||'],
       ['1\r\n2\r\n3\x1b[2;3r\x1b[2H\x1bM', '1||2'],
       ['1\r\n2\r\n3\x1b[H\x1b[M', '2|3|'],
       ['sh\x1b[?1049h\x1b[2J\x1b[Hvi\x1b[?1049l!', 'sh!||'],
       ['\x1b]0;title\x1b\\a\x1b[>4;2m\u202e\x1b(0q\x1b(Bq', 'a─q||'],
       ['abcd日e\u0301', 'abcd|日e\u0301|'],
       ['\x1b[999999999;999999999Hx\x1b[999999999L', '||'],
]) {
  for (const pieces of [[output], [...output]]) {
    const screen = new Screen(5, 3);
    for (const piece of pieces) screen.write(piece);
    const rows = screen.lines.map((line) => line.map(({text}) => text).join('').trimEnd());
    assert.equal(rows.join('|'), expected, JSON.stringify(output));
  }
}
const screen = new Screen(5, 3);
assert.equal(screen.write(`${'\n'.repeat(2 * SCROLLBACK_MAX)}ab\x1b[6n`), '\x1b[3;3R');
assert.equal(screen.scrolledOut.length, SCROLLBACK_MAX);
assert.deepEqual(
  [{key: 'c', ctrlKey: true}, {key: 'v', ctrlKey: true}, {key: 'Tab', shiftKey: true}, {key: 'ArrowUp'}].map(
    (key) => keyInput(key, screen.modes)
  ),
  ['\x03', undefined, undefined, '\x1b[A']
);
screen.write('\x1b[?1;2004h');
assert.equal(keyInput({key: 'ArrowUp'}, screen.modes), '\x1bOA');
assert.equal(pasteInput('a\x1b[201~\nb', screen.modes), '\x1b[200~a[201~\rb\x1b[201~');

// The time beside the state of a node is that of this state.
const day = (number) => `2026-01-0${number}T00:00:00Z`;
const cordoned = {unschedulable: true, taints: [{key: 'node.kubernetes.io/unschedulable', timeAdded: day(3)}]};
learnProblems([problem('full', 'Stuck', 'DiskPressure', {since: day(2)})]);
for (const [spec, uid, expected] of [
       [{}, 'well', day(1)],
       [cordoned, 'well', day(3)],
       [{unschedulable: true}, 'well', undefined],
       [cordoned, 'full', day(2)],
]) {
  const conditions = [{type: 'Ready', status: 'True', lastTransitionTime: day(1)}];
  assert.equal(nodeSince({metadata: {uid}, spec, status: {conditions}}), time(expected));
}
console.log('all done');

// A pipeline's graph has the linked CronJobs, and a run shows the Jobs of its latest retry.
{
  const step = ([name, after]) =>
    ({metadata: {name}, spec: {jobTemplate: {metadata: {annotations: {'bosun.dev/after': after}}}}});
  const steps = stepsOf('b', [['a'], ['alarm', 'a=failed'], ['b', 'a'], ['c', 'a, b, setup'], ['other']].map(step));
  assert.deepEqual(steps.map(({name, column, row}) => `${name} ${column}/${row}`), ['a 0/0', 'b 1/0', 'alarm 1/1', 'c 2/0']);
  assert.equal(stepsOf('a', [['a', 'b'], ['b', 'a']].map(step)).length, 2);
  assert.deepEqual(
    [...byPipeline([['a', 'z'], ['m'], ['z']].map(step))].map(([{metadata}, place]) => `${metadata.name} ${place}`),
    ['z pipeline z, step 1 of 2', 'a pipeline z, step 2 of 2', 'm ']
  );
  const job = (name, listed, type, reason, end) => ({
    metadata: {
      labels: {'bosun.dev/pipeline-run': 'a-1'},
      annotations: {'bosun.dev/pipeline-steps': listed},
      ownerReferences: [{name, controller: true}]
    },
    status: {conditions: [{type, reason, status: 'True'}, ...(end ? [{type: 'bosun.dev/RunEnded', reason: end}] : [])]},
  });
  const shown = (jobs) => pipelineRuns(steps, jobs).flatMap(
    (run) => [run.state.word, ...[...run.jobs.values()].map((found) => found && jobState(found).word)]
  );
  const failed = [job('a', 'a,b', 'Failed', '', 'Failed'), job('b', 'a,b', 'Failed', 'Skipped', 'Failed')];
  assert.deepEqual(shown(failed), ['Failed', 'Failed', 'Skipped']);
  assert.deepEqual(shown([...failed, job('a', 'a=1,b=1', 'Complete')]), ['Running', 'Succeeded', undefined]);
  assert.deepEqual(shown([job('a', 'a,b', 'Complete', '', 'Stopped')]), ['Stopped', 'Succeeded', undefined]);
}
