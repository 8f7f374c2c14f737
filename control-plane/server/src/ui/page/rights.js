// What the person may do. Buttons for everything else are hidden; the server decides again when one is pressed.

import {post} from './api.js';
import {redraw} from './live.js';
import {KINDS, linkTo} from './parts.js';

const PATH = '/apis/authorization.k8s.io/v1/selfsubjectaccessreviews';
/** Rights can change while a page is open, in milliseconds. */
const KNOWN_MAX = 300_000;

const answers = new Map();

/**
 * Whether the person may do something with an object, for example `create` the `eviction` of a pod. False until it is
 * known.
 */
export function may(verb, kind, namespace = '', subresource = '') {
  const {path: resource, group} = KINDS[kind];
  const attributes = {verb, group, resource, subresource, namespace};
  const question = JSON.stringify(attributes);
  const known = answers.get(question);
  if (!known || Date.now() - known.at > KNOWN_MAX) {
    answers.set(question, {at: Date.now(), isAllowed: known?.isAllowed ?? false});
    // Without an answer, it is asked again soon.
    ask(question, attributes).catch(() => (answers.get(question).at -= KNOWN_MAX - 10_000));
  }
  return answers.get(question).isAllowed;
}

/** The name of a node, as a link if the person may open its page. */
export const nodeLink = (name) => name && (may('list', 'node') ? linkTo('node', {name}) : name);

async function ask(question, resourceAttributes) {
  const review = await post(
    PATH, {apiVersion: 'authorization.k8s.io/v1', kind: 'SelfSubjectAccessReview', spec: {resourceAttributes}}
  );
  answers.set(question, {at: Date.now(), isAllowed: review.status.allowed});
  redraw();
}
