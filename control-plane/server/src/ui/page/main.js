// Starts the page: lets the person in, chooses what to show by the address, and draws it when something has changed.

import {tell} from './actions.js';
import {forgetSession, hasSession, onWarning, post, signIn, signOut} from './api.js';
import {claimPage, claimsPage} from './claims.js';
import {cronJobPage, cronJobsPage} from './cronjob.js';
import {customKinds, customKindsPage, customPage} from './custom.js';
import {deploymentPage, deploymentsPage} from './deployments.js';
import {h, render} from './dom.js';
import {time} from './format.js';
import {jobPage, jobsPage} from './jobs.js';
import {onChange, polled, releaseUnused, retryNow, trouble} from './live.js';
import {namespaces, selectedNamespace, selectNamespace} from './namespace.js';
import {nodePage, nodesPage} from './nodes.js';
import {overview} from './overview.js';
import {allowedNamespace, KINDS, note, when} from './parts.js';
import {podPage, podsPage} from './pods.js';
import {learnProblems, PROBLEMS_INTERVAL, problemsPath} from './problems.js';
import {queuePage} from './queue.js';
import {replicaSetPage, replicaSetsPage} from './replicasets.js';
import {may} from './rights.js';
import {servicePage, servicesPage} from './services.js';
import {setPage, setsPage} from './sets.js';

/** The pages: what leads to them, and what draws a list or a single object. */
const PAGES = {
  '': {text: 'Overview', list: overview},
  cronjobs: {text: 'CronJobs', list: cronJobsPage, one: cronJobPage},
  jobs: {text: 'Jobs', list: jobsPage, one: jobPage},
  queue: {text: 'Queue', list: queuePage},
  deployments: {text: 'Deployments', list: deploymentsPage, one: deploymentPage},
  statefulsets: {text: 'StatefulSets', list: setsPage('statefulset'), one: setPage('statefulset')},
  daemonsets: {text: 'DaemonSets', list: setsPage('daemonset'), one: setPage('daemonset')},
  replicasets: {text: 'ReplicaSets', list: replicaSetsPage, one: replicaSetPage},
  pods: {text: 'Pods', list: podsPage, one: podPage},
  services: {text: 'Services', list: servicesPage, one: servicePage},
  persistentvolumeclaims: {text: 'Claims', list: claimsPage, one: claimPage},
  custom: {text: 'Custom', list: customKindsPage, one: customPage},
  nodes: {text: 'Nodes', list: nodesPage, one: nodePage},
};
/** The end of the address in a single-use link. */
const LINK = /^#link=([0-9a-f]+)$/;
/** The pause before the page asks a server again that has not answered, in milliseconds. */
const RETRY_PAUSE = 3000;
/** How long the page collects changes before it draws them together, in milliseconds. */
const DRAW_PAUSE = 120;
/** How often times such as `5 min ago` are brought up to date. */
const CLOCK_INTERVAL = 10_000;

const top = document.getElementById('top');
const content = document.getElementById('content');
/** Undefined until the server has let the person in. */
let person;
/** The next drawing, and the next attempt to reach the server. */
let timer;
let attempt;

function draw() {
  timer = undefined;
  const [path, ...names] = location.hash.replace(/^#\/?/, '').split('/').map(decoded);
  const page = PAGES[path] ?? {};
  const shown = names.length ? page.one : page.list;
  // The page of an object may be in another namespace than the selected one.
  const {value, error} = polled(problemsPath(names.length > 1 ? names[0] : selectedNamespace()), PROBLEMS_INTERVAL);
  learnProblems(value?.items ?? []);
  // A member of a team may not see all namespaces.
  if (!selectedNamespace() && error && allowedNamespace(error)) selectNamespace(allowedNamespace(error));
  const rehearsal = value?.isRehearsal && h('p', {class: 'paused', role: 'status'}, REHEARSAL);
  render(top, header(path), rehearsal, value?.maintenanceWindows?.map(banner));
  // With a key, so that nothing of another page stays.
  render(
    content,
    h('div',
      {key: location.hash, class: 'page'},
      shown ? described(shown, names) : note('There is no such page. ', h('a', {href: '#/'}, 'Go to the overview')))
  );
  const title = content.querySelector('h1')?.textContent;
  document.title = title ? `${title} · Bosun` : 'Bosun';
  releaseUnused();
}

/** What a page shows. Without the message, somebody would take what was drawn before for the present. */
function described(page, names) {
  try {
    return page(...names);
  } catch (error) {
    console.error(error);
    return note(`This cannot be shown because of a bug in the page: ${error.message}`);
  }
}

/** A part of the address. Somebody may have typed a percent sign. */
function decoded(part) {
  try {
    return decodeURIComponent(part);
  } catch {
    return part;
  }
}

function drawSoon() {
  // Nobody looks at a hidden tab. It is drawn when it is shown again.
  if (!document.hidden && person !== undefined) timer ??= setTimeout(draw, DRAW_PAUSE);
}

function header(current) {
  const lost = trouble();
  return [
    h('a', {class: 'home', href: '#/'}, 'Bosun'),
    h('nav',
      {'aria-label': 'Pages'},
      Object.entries(PAGES)
        .filter(([path]) => maySee(path))
        .map(
          ([path, {text}]) =>
            h('a',
              {
                key: path,
                href: `#/${path}`,
                'aria-current': path === current ? 'page' : null,
              },
              text)
        )),
    namespaceChoice(),
    h('span',
      {class: 'person'},
      person,
      hasSession() &&
        h('button', {type: 'button', onclick: () => signOut().finally(() => location.reload())}, 'Sign out')),
    lost &&
      h('p',
        {class: 'lost', role: 'alert'},
        `Not up to date: ${lost.message}. `,
        h('button', {type: 'button', onclick: retryNow}, 'Try now')),
  ];
}

const REHEARSAL = 'This cluster is a rehearsal: a restored copy that runs no CronJobs and makes no backups.';

/** Says on every page who has paused CronJobs, and why. */
const banner = ({namespace, until, by, reason}) =>
  h('p',
    {class: 'paused', role: 'status'},
    namespace ? `The CronJobs in ${namespace}` : 'All CronJobs',
    ' are paused until ',
    when(time(until)),
    ` by ${by}: ${reason}`);

/** Whether the person's roles allow the list on a page. The queue is a summary of pods. */
function maySee(path) {
  if (path === 'custom') return customKinds().items.length > 0;
  const kind = Object.keys(KINDS).find((known) => KINDS[known].path === path) ?? 'pod';
  return !path || may('list', kind, kind === 'node' ? '' : selectedNamespace());
}

/** Somebody who may not list the namespaces can type the name of theirs. */
function namespaceChoice() {
  const {items, error} = namespaces();
  const selected = selectedNamespace();
  const props = {
    'aria-label': 'Namespace',
    value: selected,
    onchange: ({target}) => selectNamespace(target.value.trim())
  };
  if (error?.code === 403) return h('input', {key: 'namespace', placeholder: 'All namespaces', ...props});
  const names = items.map(({metadata}) => metadata.name);
  if (selected && !names.includes(selected)) names.push(selected);
  return h(
    'select',
    {key: 'namespace', ...props},
    h('option', {value: ''}, 'All namespaces'),
    names.map((name) => h('option', {key: name, value: name, selected: name === selected}, name))
  );
}

/** Why the person is not let in, and what to do. */
function refused(error) {
  const isRefused = error.code === 401 || error.code === 403;
  render(
    content,
    h('div',
      {class: 'page narrow'},
      h('h1', {}, isRefused ? 'You are not signed in' : 'The server cannot answer now'),
      h('p', {class: 'message'}, error.message),
      // Servers take plain text from their own machine only.
      isRefused && location.protocol === 'http:' && /plain text/.test(error.message) &&
        h('p', {}, h('a', {href: `https://${location.host}/ui/`}, 'Open this page by https')),
      isRefused &&
        [
          h('p', {}, 'On the machine of the server, or where you have logged in:'),
          h('dl',
            {class: 'commands'},
            h('dt', {}, h('code', {}, 'bosun ui')),
            h('dd', {}, 'opens this page, signed in'),
            h('dt', {}, h('code', {}, 'bosun ui --link')),
            h('dd', {}, 'makes a link for a phone or another browser')),
        ],
      h('div', {class: 'buttons'}, h('button', {type: 'button', class: 'main', onclick: start}, 'Try again')))
  );
}

/** Signs in by the secret of a link. */
async function followLink(secret) {
  const refusal = await signIn(secret).then(() => undefined, (error) => error);
  // Without an answer, the link is still good.
  if (refusal?.code === 0) throw refusal;
  // It cannot be used again, and need not stay in the history.
  history.replaceState(null, '', '#/');
  // Somebody may follow the link again to come back, and is still signed in.
  if (refusal && !hasSession()) throw refusal;
}

async function start() {
  clearTimeout(attempt);
  const [, secret] = LINK.exec(location.hash) ?? [];
  try {
    if (secret) await followLink(secret);
    const review = await post(
      '/apis/authentication.k8s.io/v1/selfsubjectreviews',
      {apiVersion: 'authentication.k8s.io/v1', kind: 'SelfSubjectReview'}
    );
    person = {'bosun:owner': 'Owner', 'system:anonymous': ''}[review.status.userInfo.username] ??
      review.status.userInfo.username;
  } catch (error) {
    // A session that has ended is of no use. Without it, the server may still answer, for example to its owner.
    if (error.code === 401) forgetSession();
    refused(error);
    if (error.code !== 401 && error.code !== 403) attempt = setTimeout(start, RETRY_PAUSE);
    return;
  }
  draw();
}

onChange(drawSoon);
onWarning((text) => tell({level: 'warn', text: `Warning: ${text}`}));
// `bosun ui -n NAME` selects a namespace. The name leaves the address, so that a reload keeps a later choice.
const named = new URLSearchParams(location.search).get('namespace');
if (named !== null) {
  selectNamespace(named);
  history.replaceState(null, '', location.pathname + location.hash);
}
setInterval(drawSoon, CLOCK_INTERVAL);
addEventListener('hashchange', () => {
  // A tab that shows the page already does not load it for a link.
  if (LINK.test(location.hash)) location.reload();
  if (person === undefined) return;
  draw();
  scrollTo(0, 0);
  top.querySelector('[aria-current]')?.scrollIntoView({block: 'nearest', inline: 'center'});
  content.focus({preventScroll: true});
});
document.addEventListener('visibilitychange', () => {
  if (document.hidden) return;
  retryNow();
  drawSoon();
});
addEventListener('keydown', (event) => {
  if (event.key !== '/' || event.ctrlKey || event.metaKey || /^(INPUT|TEXTAREA|SELECT)$/.test(event.target.tagName))
    return;
  const search = document.querySelector('[data-search]');
  if (!search) return;
  event.preventDefault();
  search.focus();
});
start();
