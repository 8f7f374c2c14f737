// What an object is meant to be: its manifest, and the commands of its containers.
// @ts-check

import {h} from './dom.js';
import {KINDS, section, table} from './parts.js';
import {yaml} from './yaml.js';

/** It repeats the whole manifest in one line. */
const LAST_APPLIED = 'kubectl.kubernetes.io/last-applied-configuration';

/**
 * The manifest of an object, folded, with the command that prints the object.
 * @param {keyof typeof KINDS} kind
 * @param {ApiObject & {spec?: object}} object
 * @returns {View}
 */
export const manifestOf = (kind, {metadata, spec}) =>
  foldedManifest(kind, {apiVersion: KINDS[kind].api.replace(/^\/apis?\//, ''), kind: KINDS[kind].word, metadata, spec});

/**
 * The manifest of an object of any kind.
 * @param {string} kind As `bosun get` names it.
 * @param {ApiObject & Record<string, unknown>} object Without its status.
 * @returns {View}
 */
export function foldedManifest(kind, object) {
  const {name, namespace, labels} = object.metadata;
  const annotations = Object.entries(object.metadata.annotations ?? {}).filter(([key]) => key !== LAST_APPLIED);
  const manifest = {
    ...object,
    metadata: {name, namespace, labels, annotations: annotations.length ? Object.fromEntries(annotations) : undefined},
  };
  return h(
    'details',
    {key: 'manifest', class: 'manifest'},
    h('summary', {}, h('h2', {}, 'Manifest')),
    h('p',
      {class: 'note'},
      'With its status: ',
      h('code', {}, `bosun get ${kind}/${name}${namespace ? ` -n ${namespace}` : ''} -o yaml`)),
    // JSON leaves out the fields that are undefined.
    h('pre', {tabindex: 0}, yaml(JSON.parse(JSON.stringify(manifest))))
  );
}

/**
 * The containers of a pod template.
 * @param {PodTemplate} template
 * @returns {View}
 */
export function containersOf({spec}) {
  /** @type {Column<Container>[]} */
  const columns = [{title: 'Container', cell: ({name}) => name}, ...PROGRAM_COLUMNS];
  return section('Containers', null, containerTable(columns, spec));
}

/**
 * A row for each container, in the order in which they start.
 * @type {(columns: Column<Container>[], spec: PodSpec) => View}
 */
export const containerTable = (columns, {initContainers = [], containers}) =>
  table(columns, [...initContainers, ...containers], (/** @type {any} */ {name}) => name);

/**
 * The columns that say what a container runs.
 * @type {Column<Container>[]}
 */
export const PROGRAM_COLUMNS = [
  {title: 'Image', class: 'text', cell: ({image}) => image},
  {
    title: 'Command',
    class: 'text',
    cell: (container) =>
      [!container.command?.length && h('small', {}, 'the entrypoint of the image '),
       h('code', {class: 'command'}, commandLine(container))],
  },
];

/**
 * The command and arguments of a container, quoted as for a shell. A script of several lines stands below them as it
 * is.
 * @param {Container} container
 * @returns {string}
 */
export function commandLine({command = [], args = []}) {
  /** @type {(word: string) => string} */
  const quoted = (word) => {
    if (/^[\w@%+=:,./-]+$/.test(word)) return word;
    if (word.trim().includes('\n')) return `\n${word.trimEnd()}\n`;
    // Double quotes are easier to read than escaped single ones, where they mean the same.
    return word.includes('\'') && !/["$`\\!]/.test(word) ? `"${word}"` : `'${word.replaceAll('\'', '\'\\\'\'')}'`;
  };
  return [...command, ...args].map(quoted).join(' ').trimEnd();
}
