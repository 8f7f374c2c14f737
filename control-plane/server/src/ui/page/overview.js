// The first page. It answers without a click: does anything need me, how did the night go, what comes next, is the
// cluster well?

import {retryButton, runButton} from './actions.js';
import {attention, lastRuns} from './attention.js';
import {deploymentsTable} from './deployments.js';
import {h} from './dom.js';
import {ago, count, time} from './format.js';
import {live, polled} from './live.js';
import {lastOutput} from './log.js';
import {survival} from './loss.js';
import {selectedNamespace} from './namespace.js';
import {night} from './night.js';
import {nodesTable} from './nodes.js';
import {apiPath, KINDS, linkTo, note, pageOf, refusal, rowsOf, section, sign, when} from './parts.js';
import {PROBLEMS_INTERVAL, problemsPath} from './problems.js';
import {replicaSetsTable} from './replicasets.js';
import {isRevision} from './revisions.js';
import {may} from './rights.js';
import {allRuns, failedRecords, recentRecords} from './runs.js';
import {setsTable} from './sets.js';
import {nodeState} from './state.js';
import {pipelineName} from './steps.js';
import {rangeChoice, timeline} from './timeline.js';

/** A long queue must not bury the rest of the page. */
const PROBLEMS_SHOWN = 50;
/** How many things show the output that explains them. */
const EXPLAINED_MAX = 5;
/** How many nodes the overview lists; those in trouble are listed above in any case. */
const NODES_SHOWN = 12;

const choice = rangeChoice('day');

export function overview() {
  const namespace = selectedNamespace();
  const list = (kind, query) => live(apiPath(kind, {namespace}), query);
  const lists = {
    cronJobs: list('cronjob'),
    jobs: list('job'),
    deployments: list('deployment'),
    statefulSets: list('statefulset'),
    daemonSets: list('daemonset'),
    replicaSets: list('replicaset'),
    pods: list('pod', {fieldSelector: 'status.phase!=Succeeded'}),
    // Somebody with a role in one namespace does not see them.
    nodes: may('list', 'node') ? live(apiPath('node', {})) : {items: [], isLoaded: true},
  };
  const servers = polled('/ui/servers', 5);
  const report = polled(problemsPath(namespace), PROBLEMS_INTERVAL);
  if (report.error && !report.isLost) return [h('h1', {}, 'Overview'), refusal(report.error)];
  const awaited = [report, lists.cronJobs, lists.jobs];
  if (!awaited.every(({isLoaded, error}) => isLoaded || error?.code === 403)) return note('Loading…');

  const items = Object.fromEntries(Object.entries(lists).map(([name, {items: found}]) => [name, found]));
  const runs = allRuns(namespace, items.cronJobs, items.jobs);
  items.jobs = runs.jobs;
  const lone = items.replicaSets.filter((replicaSet) => !isRevision(replicaSet));
  const {items: problems, needingAttention} = report.value;
  const found = attention({...items, problems, servers: servers.value});
  const total = found.length + Math.max(0, needingAttention - problems.length);
  const shown = found.slice(0, PROBLEMS_SHOWN);
  return [
    h('h1', {}, total ? `${count(total, 'thing')} ${total === 1 ? 'needs' : 'need'} attention` : 'Nothing needs attention'),
    summary(items, servers.value, report.value.dailyBackups),
    volumeBackups(report.value.volumeBackups),
    servers.value?.hasLeader && survival(namespace),
    found.length > 0 &&
      h('ul', {class: 'attention'}, shown.map((entry, index) => attentionEntry(entry, index, items.jobs))),
    total > shown.length && note(`${total - shown.length} more are not shown.`),
    night(failedRecords(namespace), !namespace),
    lists.cronJobs.error?.code !== 403 && section(
      'CronJobs',
      choice.buttons(),
      rowsOf(
        lists.cronJobs,
        'There are no CronJobs here. Apply one with: bosun apply -f FILE',
        (cronJobs) => timeline(cronJobs, runs, choice.range(), !namespace, recentRecords(namespace))
      )
    ),
    h('div',
      {class: 'pair'},
      may('list', 'node') &&
        section(
          'Nodes',
          items.nodes.length > NODES_SHOWN && h('a', {href: '#/nodes'}, `All ${items.nodes.length}`),
          rowsOf(
            lists.nodes,
            'No machine has joined yet. To add one: bosun invite node',
            (nodes) => nodesTable(nodes.slice(0, NODES_SHOWN))
          )
        ),
      items.deployments.length > 0 &&
        section('Deployments', null, deploymentsTable(items.deployments, !namespace)),
      items.statefulSets.length > 0 &&
        section('StatefulSets', null, setsTable('statefulset', items.statefulSets, !namespace)),
      items.daemonSets.length > 0 &&
        section('DaemonSets', null, setsTable('daemonset', items.daemonSets, !namespace)),
      lone.length > 0 && section('ReplicaSets', null, replicaSetsTable(lone, items.pods, !namespace)),
      servers.value &&
        section(
          'Servers',
          null,
          h('p',
            {class: 'servers'},
            byName(servers.value.servers).map((found) => server(found, servers.value.hasLeader)))
        )),
  ];
}

/** One line about everything that is as it should be, too. */
function summary({cronJobs, jobs, nodes}, servers, backups) {
  const ready = nodes.filter((node) => nodeState(node).level !== 'bad').length;
  const answering = servers?.servers.filter((server) => !server.problem).length;
  return h('p', {class: 'summary'}, [
    cronJobs.length > 0 && lastRuns(cronJobs, jobs),
    nodes.length > 0 && `${ready} of ${count(nodes.length, 'node')} ready`,
    servers?.hasLeader && `${answering} of ${count(servers.servers.length, 'server')} answering`,
    backups?.lastTime && `last backup of objects ${ago(time(backups.lastTime))}`,
  ].filter(Boolean).join(' · '));
}

/** The cluster's backup has no data of volumes, so this line says which claims have a backup of their own. */
function volumeBackups(backups) {
  if (!backups?.claims) return false;
  const {claims, backedUp, oldestBackupTime, withoutBackup} = backups;
  const named = withoutBackup.slice(0, PROBLEMS_SHOWN);
  const more = claims - backedUp - named.length;
  return h('p', {class: 'summary'}, [
    `${backedUp} of ${count(claims, 'claim')} backed up`,
    oldestBackupTime && `the oldest backup ${ago(time(oldestBackupTime))}`,
    named.length > 0 && `no backup of ${named.join(', ')}${more > 0 ? ` and ${more} more` : ''}`,
  ].filter(Boolean).join(' · '));
}

function attentionEntry({level, kind, object, text, more, at, job, isRetried, output}, index, jobs) {
  const {metadata} = object;
  const pipeline = job && pipelineName(job);
  const word = pipeline ? `step of the pipeline ${pipeline}` : KINDS[kind]?.word ?? kind;
  return h(
    'li',
    {key: `${kind}/${metadata.namespace}/${metadata.name}/${text}`, class: level},
    sign({level}),
    h('div',
      {class: 'what'},
      h('p',
        {},
        KINDS[kind] ? linkTo(kind, metadata) : h('b', {}, metadata.name),
        ' ',
        h('small', {}, word, metadata.namespace && ` in ${metadata.namespace}`),
        ' ',
        text),
      more && h('p', {class: 'more'}, more)),
    h('div',
      {class: 'side'},
      when(at),
      h('div',
        {class: 'buttons'},
        // Of a Job that is deleted, nothing is left to retry.
        job && !isRetried && (job.record ? runButton(object) : retryButton(job, jobs)),
        job && h('a', {class: 'button', href: pageOf('job', job.metadata)}, 'Output'))),
    output && index < EXPLAINED_MAX && lastOutput(output)
  );
}

const byName = (servers) => [...servers].sort((a, b) => a.name.localeCompare(b.name, 'en', {numeric: true}));

const STOPPED = {StateDiffers: 'differs', DamagedLog: 'damaged'};

const server = (found, hasLeader) => {
  // Without a leader, it is known only after a while, and of those that vote.
  const answers = hasLeader ? !found.problem : found.answers;
  const state = answers ? {level: 'good', word: found.leader ? 'leads' : 'answers'} :
    answers === false   ? {level: 'bad', word: STOPPED[found.problem?.reason] ?? 'does not answer'} :
                          {level: 'quiet', word: 'unknown'};
  return h('span', {key: found.name}, h('b', {}, found.name), ' ', sign(state));
};
