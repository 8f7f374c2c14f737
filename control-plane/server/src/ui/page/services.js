// Services: where clients reach them, and whether they have backends. Also the Ingresses and NetworkPolicies beside them.

import {buttonsFor} from './actions.js';
import {h} from './dom.js';
import {eventsOf} from './events.js';
import {live} from './live.js';
import {selectedNamespace} from './namespace.js';
import {one} from './one.js';
import {apiPath, facts, linkTo, NAMESPACE_COLUMN, note, rowsOf, section, sign, table, whenAgo} from './parts.js';
import {nodeLink} from './rights.js';

const KIND = 'service';
const SERVICE_LABEL = 'kubernetes.io/service-name';

const outside = ({status}) => status?.loadBalancer?.ingress?.map(({ip, hostname}) => ip ?? hostname).join(', ');

/** Where clients reach the pods with these labels, as entries for `facts`. */
export function addressFacts(namespace, labels) {
  const selects = ({spec}) => spec.selector && Object.entries(spec.selector).every(([name, value]) => labels[name] === value);
  const services = live(apiPath(KIND, {namespace})).items.filter(selects);
  const names = services.map(({metadata}) => metadata.name);
  const rules = live(collection('networking.k8s.io', namespace, 'ingresses')).items.flatMap(({spec}) => spec.rules ?? []);
  const leadsHere = ({host, http}) => host && http?.paths.some(({backend}) => names.includes(backend.service?.name));
  const published = services.filter(outside).map((service) => `${outside(service)}, at ${portsText(service.spec.ports)}`);
  return [
    ['From outside', [...rules.filter(leadsHere).map(({host}) => host), ...published].join('; ') || undefined],
    ['Services', services.length ? services.map(({metadata}) => [linkTo(KIND, metadata), ' ']) : undefined],
  ];
}

export function servicesPage() {
  const namespace = selectedNamespace();
  const place = namespace ? [] : [NAMESPACE_COLUMN];
  const backendsOf = backendsIn(namespace, SERVICE_LABEL);
  const columns = [
    {title: 'Service', cell: ({metadata}) => linkTo(KIND, metadata)},
    ...place,
    {title: 'State', cell: (service) => sign(serviceState(service, backendsOf(service)))},
    {title: 'Type', cell: ({spec}) => spec.type},
    {title: 'Address', cell: (service) => outside(service) || (service.spec.clusterIP ?? service.spec.externalName)},
    {title: 'Ports', class: 'text', cell: ({spec}) => portsText(spec.ports)},
  ];
  const others = (title, plural, more) => {
    const {items} = live(collection('networking.k8s.io', namespace, plural));
    const name = {title: 'Name', cell: ({metadata}) => metadata.name};
    return items.length > 0 && section(title, null, table([name, ...place, ...more], items));
  };
  return [
    h('h1', {}, 'Services'),
    rowsOf(live(apiPath(KIND, {namespace})), 'There are no Services here.', (services) => table(columns, services)),
    others('Ingresses', 'ingresses', INGRESS_COLUMNS),
    others('NetworkPolicies', 'networkpolicies', POLICY_COLUMNS),
  ];
}

export const servicePage = (namespace, name) => one(KIND, {namespace, name}, (service) => {
  const {metadata, spec} = service;
  const backends = backendsIn(namespace, `${SERVICE_LABEL}=${name}`)(service);
  const state = serviceState(service, backends);
  const rows = backends?.length ? table(BACKEND_COLUMNS, backends, ({key}) => key) : note('None is listed.');
  return [
    h('div', {class: 'head'}, h('h1', {}, name), buttonsFor(KIND, service)),
    h('p', {class: 'state'}, sign(state), state.detail && ` ${state.detail}`),
    facts([
      ['Namespace', namespace],
      ['Created', whenAgo(Date.parse(metadata.creationTimestamp))],
      ['Type', spec.type],
      ['DNS name', `${name}.${namespace}.svc.cluster.local`],
      ['Address', spec.clusterIP ?? spec.externalName],
      ['From outside', outside(service)],
      ['Ports', portsText(spec.ports)],
      ['Selector', selectorText({matchLabels: spec.selector})],
    ]),
    spec.type !== 'ExternalName' && section('Backends', null, rows),
    eventsOf(metadata),
  ];
});

const BACKEND_COLUMNS = [
  {title: 'Address', cell: ({addresses}) => addresses[0]},
  {title: 'State', cell: (backend) => sign(backendState(backend))},
  {title: 'Ports', cell: ({ports}) => portsText(ports)},
  {title: 'Pod', cell: ({targetRef}) => targetRef?.kind === 'Pod' && linkTo('pod', targetRef)},
  {title: 'Node', cell: ({nodeName}) => nodeLink(nodeName)},
];
const INGRESS_COLUMNS = [
  {title: 'Class', cell: ({spec}) => spec.ingressClassName},
  {title: 'Hosts', class: 'text', cell: ({spec}) => spec.rules?.map(({host}) => host ?? '*').join(', ') ?? '*'},
];
const POLICY_COLUMNS = [
  {title: 'Pods', class: 'text', cell: ({spec}) => selectorText(spec.podSelector) || 'all'},
  {title: 'Restricts', cell: ({spec}) => spec.policyTypes.join(', ')},
];

/** `backends` is undefined while they are not known. */
function serviceState({metadata, spec, status}, backends) {
  const blocked = status?.conditions?.find(({type}) => type === 'LoadBalancerPortsError');
  if (blocked?.status === 'True') return {level: 'bad', word: 'Port unavailable', detail: blocked.message};
  if (spec.type === 'ExternalName') return {level: 'quiet', word: 'Alias'};
  if (metadata.namespace === 'default' && metadata.name === 'kubernetes') return {level: 'good', word: 'API'};
  if (metadata.namespace === 'kube-system' && metadata.name === 'kube-dns' && !spec.selector) return {level: 'good', word: 'DNS'};
  if (!backends) return {level: 'quiet', word: 'Unknown'};
  const ready = backends.filter((backend) => isReady(backend) && (backend.ports.length || !spec.ports)).length;
  if (ready) return {level: ready === backends.length ? 'good' : 'warn', word: `${ready} of ${backends.length} ready`};
  const detail = `"bosun describe service ${metadata.name} -n ${metadata.namespace}" says why.`;
  return {level: 'bad', word: 'No ready backend', detail};
}

const isReady = ({conditions}) => conditions?.ready !== false;

function backendState(backend) {
  if (backend.conditions?.terminating) return {level: 'quiet', word: 'Terminating'};
  return isReady(backend) ? {level: 'good', word: 'Ready'} : {level: 'warn', word: 'Not ready'};
}

/** A function that gives the backends of a Service, from the selected slices. */
function backendsIn(namespace, labelSelector) {
  const slices = live(collection('discovery.k8s.io', namespace, 'endpointslices'), {labelSelector});
  const found = new Map();
  for (const {metadata, endpoints, ports} of slices.items) {
    const service = `${metadata.namespace}/${metadata.labels[SERVICE_LABEL]}`;
    const backends = endpoints.map((endpoint, index) => ({...endpoint, ports, key: `${metadata.uid}/${index}`}));
    found.set(service, [...(found.get(service) ?? []), ...backends]);
  }
  return ({metadata}) => (slices.isLoaded ? found.get(`${metadata.namespace}/${metadata.name}`) ?? [] : undefined);
}

const collection = (group, namespace, plural) =>
  `/apis/${group}/v1${namespace ? `/namespaces/${encodeURIComponent(namespace)}` : ''}/${plural}`;

const portsText = (ports = []) =>
  ports.map(({port, nodePort, protocol}) => `${port ?? '*'}${nodePort ? `:${nodePort}` : ''}/${protocol}`).join(', ');

function selectorText({matchLabels = {}, matchExpressions = []}) {
  const labels = Object.entries(matchLabels).map(([key, value]) => `${key}=${value}`);
  const expressions = matchExpressions.map(({key, operator, values = []}) => [key, operator, ...values].join(' '));
  return [...labels, ...expressions].join(', ');
}
