// Pods: where and how they run, and what they write.

import {buttonsFor} from './actions.js';
import {claimsSection} from './claims.js';
import {h} from './dom.js';
import {eventsOf} from './events.js';
import {now, span, time} from './format.js';
import {live, redraw} from './live.js';
import {logView} from './log.js';
import {containerTable, PROGRAM_COLUMNS} from './manifest.js';
import {selectedNamespace} from './namespace.js';
import {one} from './one.js';
import {
  apiPath,
  facts,
  KINDS,
  linkTo,
  NAMESPACE_COLUMN,
  searchable,
  section,
  sign,
  table,
  when,
  whenAgo
} from './parts.js';
import {usageFacts} from './resources.js';
import {nodeLink} from './rights.js';
import {terminalOf} from './shell.js';
import {
  claimNames,
  containers,
  endOf,
  failureOf,
  hasEnded,
  isTrouble,
  owner,
  podState,
  restarts,
  telling
} from './state.js';

const started = (pod) => time(pod.status?.startTime ?? pod.metadata.creationTimestamp);

/** When the last container of a finished pod has ended. */
const ended = (pod) => {
  const ends = containers(pod).map(({state}) => time(state?.terminated?.finishedAt));
  return hasEnded(pod) ? Math.max(...ends.filter(Boolean), started(pod)) : undefined;
};

export const podDuration = (pod) => span((ended(pod) ?? now()) - started(pod));

export function podsTable(pods, {showsNode = true, showsNamespace = false}) {
  return table(
    [
      {title: 'Pod', cell: ({metadata}) => linkTo('pod', metadata)},
      showsNamespace && NAMESPACE_COLUMN,
      {title: 'State', cell: (pod) => sign(podState(pod))},
      {title: 'Detail', class: 'text', cell: (pod) => podState(pod).detail},
      showsNode &&
        {title: 'Node', class: 'minor', cell: ({spec}) => nodeLink(spec.nodeName)},
      {title: 'Restarts', class: 'number', cell: (pod) => restarts(pod) || ''},
      {title: 'Started', class: 'minor', cell: (pod) => whenAgo(started(pod))},
    ].filter(Boolean),
    pods
  );
}

export function podsPage() {
  const namespace = selectedNamespace();
  const pods = live(apiPath('pod', {namespace}));
  const texts = (pod) => [pod.metadata.name, pod.metadata.namespace, podState(pod).word, pod.spec.nodeName];
  return [
    h('h1', {}, 'Pods'),
    searchable(
      'pods', pods, 'There are no pods here.', texts, (items) => podsTable(items, {showsNamespace: !namespace})
    )
  ];
}

export const podPage = (namespace, name) => one('pod', {namespace, name}, (pod) => {
  const state = podState(pod);
  const claims = claimNames(pod);
  const by = owner(pod);
  const kind = Object.keys(KINDS).find((known) => KINDS[known].word === by?.kind);
  return [
    h('div', {class: 'head'}, h('h1', {}, name), buttonsFor('pod', pod)),
    h('p', {class: 'state'}, sign(state), state.detail && ` ${state.detail}`),
    facts([
      ['Namespace', namespace],
      [by?.kind, kind && linkTo(kind, {namespace, name: by.name})],
      ['Node', nodeLink(pod.spec.nodeName)],
      ['Started', when(started(pod))],
      ['Time', podDuration(pod)],
      ['Address', pod.status?.podIP],
      ['Runs', howItRuns(pod)],
      ...usageFacts(pod),
    ]),
    section('Containers', null, containersTable(pod)),
    outputOf(pod),
    terminalOf(pod),
    claims.length > 0 && claimsSection(namespace, ({metadata}) => claims.includes(metadata.name)),
    eventsOf(pod.metadata),
  ];
});

/** Whether a pod has got its image; undefined if its node had no choice. */
function howItRuns(pod) {
  const chosen = pod.status?.conditions?.find(({type}) => type === 'bosun.dev/FromImage');
  return chosen && (chosen.message || (chosen.status === 'True' ? 'from its image' : 'as a host process'));
}

function containersTable(pod) {
  const statusOf = ({name}) => containers(pod).find((status) => status.name === name);
  const state = (container) => {
    const {running, terminated, waiting} = statusOf(container)?.state ?? {};
    if (running) return sign({level: 'good', word: 'Running'});
    if (terminated) return sign({level: terminated.exitCode ? 'bad' : 'good', word: endOf(terminated)});
    return sign({level: isTrouble(waiting) ? 'bad' : 'quiet', word: waiting?.reason ?? 'Waiting'});
  };
  return containerTable(
    [
      {title: 'Container', cell: ({name}) => name},
      {title: 'State', cell: state},
      {title: 'Restarts', class: 'number', cell: (container) => statusOf(container)?.restartCount || ''},
      ...PROGRAM_COLUMNS,
    ],
    pod.spec
  );
}

/** Which container's output is shown, by the uid of the pod. */
const chosen = new Map();

/** The output of a pod, with a choice if it has several containers or has restarted one. */
export function outputOf(pod, title = 'Output') {
  const {namespace, name, uid} = pod.metadata;
  const runs = containers(pod)
                 .flatMap(
                   ({name: container, restartCount}) =>
                     [{container, text: container},
                      restartCount > 0 && {container, previous: true, text: `${container}, before the last restart`},
  ]
                 )
                 .filter(Boolean);
  if (!runs.length) return section(title, null, h('p', {class: 'note'}, 'Nothing has started yet.'));
  const main = runs.findIndex(
    ({container}) => container === (failureOf(pod) ? telling(pod).container : pod.spec.containers[0].name)
  );
  const selected = chosen.get(uid) ?? Math.max(0, main);
  const {container, previous} = runs[selected] ?? runs[0];
  const choose = ({target}) => {
    chosen.set(uid, Number(target.value));
    redraw();
  };
  const choice = runs.length > 1 &&
    h('select',
      {'aria-label': 'Container', value: selected, onchange: choose},
      runs.map(({text}, index) => h('option', {value: index, selected: index === selected}, text)));
  return section(title, choice, logView({namespace, pod: name, container, previous}));
}
