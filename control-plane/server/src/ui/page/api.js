// Requests to the server: the Kubernetes API, with the rights of the person who looks at the page.

import {learnTime} from './format.js';

const SESSION = 'bosun-session';
/** How long a server may send no byte of its answer, in milliseconds. An election takes less. */
const ANSWER_TIMEOUT = 15_000;

let warn = () => {};

/** Calls `listener` with each warning of the server about a change. */
export function onWarning(listener) {
  warn = listener;
}

/** What the server has refused, or why it could not be asked. */
export class ApiError extends Error {
  constructor(message, code = 0, reason = '') {
    super(message);
    this.code = code;
    this.reason = reason;
  }
}

/** The token of a browser that was let in by a link. On the server's own machine there is none. */
const token = () => localStorage.getItem(SESSION);

/** Exchanges the secret of a single-use link for a session. */
export async function signIn(secret) {
  const session = await post('/ui/session', {link: secret});
  localStorage.setItem(SESSION, session.token);
}

/** Forgets the session here and on the server. */
export async function signOut() {
  try {
    await send('DELETE', '/ui/session');
  } finally {
    forgetSession();
  }
}

export const forgetSession = () => localStorage.removeItem(SESSION);

export const hasSession = () => token() !== null;

export const get = (path, type = 'application/json') => send('GET', path, undefined, type).then(JSON.parse);
export const getText = (path) => send('GET', path);
export const post = (path, body) => send('POST', path, body).then(JSON.parse);
export const patch = (path, body) => send('PATCH', path, body, 'application/merge-patch+json');
/** Changes an object by a list of operations (RFC 6902). */
export const operate = (path, operations) => send('PATCH', path, operations, 'application/json-patch+json');
export const remove = (path) => send('DELETE', path, {propagationPolicy: 'Background'});

/** The text of the answer, however long it takes while bytes arrive. `type` is the body's, or else the answer's. */
async function send(method, path, body, type = 'application/json') {
  const request = new AbortController();
  const giveUp = () => request.abort(new DOMException('the server has not answered in time', 'TimeoutError'));
  let timer = setTimeout(giveUp, ANSWER_TIMEOUT);
  const restartTimer = () => {
    clearTimeout(timer);
    timer = setTimeout(giveUp, ANSWER_TIMEOUT);
  };
  try {
    const headers = body ? {'content-type': type} : {accept: type};
    const response = await answer(path, {method, signal: request.signal, headers, body: body && JSON.stringify(body)});
    if (!response.body) return '';
    restartTimer();
    let text = '';
    for await (const piece of textOf(response)) {
      restartTimer();
      text += piece;
    }
    return text;
  } finally {
    clearTimeout(timer);
  }
}

async function answer(path, options) {
  const headers = {accept: 'application/json', ...options.headers};
  if (token()) headers.authorization = `Bearer ${token()}`;
  let response;
  try {
    response = await fetch(path, {...options, headers, cache: 'no-store'});
  } catch (error) {
    throw new ApiError(
      error.name === 'TimeoutError' ? 'the server has not answered in time' : 'the server does not answer'
    );
  }
  if (response.headers.has('date')) learnTime(response.headers.get('date'));
  if (options.method && options.method !== 'GET')
    for (const [, text] of response.headers.get('warning')?.matchAll(/299 \S+ "((?:[^"\\]|\\.)*)"/g) ?? [])
      warn(text.replace(/\\(.)/g, '$1'));
  if (response.ok) return response;
  const text = await response.text().catch(() => '');
  let status = {};
  try {
    status = JSON.parse(text);
  } catch {
    // Something between this page and the server has answered.
  }
  throw new ApiError(
    status.message ?? `the answer was ${response.status} ${response.statusText}`, response.status, status.reason
  );
}

/**
 * The text of an answer without end, as it comes. Browsers open only six connections to a server by HTTP/1.1, for all
 * tabs together, but hundreds of WebSockets. By HTTP/2, one connection is enough for everything.
 * `opened` is called when the server has accepted the request, which may be long before the first text.
 */
export function stream(path, signal, opened = () => {}) {
  const [page] = performance.getEntriesByType('navigation');
  const read = page?.nextHopProtocol === 'h2' || token() ? byFetch : byWebSocket;
  return read(path, signal, opened);
}

/**
 * Opens a WebSocket with this subprotocol. Pages cannot give one the header `Authorization`, so the token goes into a
 * second subprotocol, as with Kubernetes.
 */
export function openSocket(path, protocol) {
  const encoded = token() && btoa(token()).replaceAll('+', '-').replaceAll('/', '_').replaceAll('=', '');
  const protocols = encoded ? [protocol, `base64url.bearer.authorization.k8s.io.${encoded}`] : [protocol];
  return Object.assign(new WebSocket(socketAddress(path), protocols), {binaryType: 'arraybuffer'});
}

const socketAddress = (path) => new URL(path, location.href).href.replace(/^http/, 'ws');

async function* byFetch(path, signal, opened) {
  const response = await answer(path, {signal});
  opened();
  yield* textOf(response);
}

async function* textOf({body}) {
  const reader = body.pipeThrough(new TextDecoderStream()).getReader();
  for (;;) {
    const {done, value} = await reader.read();
    if (done) return;
    yield value;
  }
}

async function* byWebSocket(path, signal, opened) {
  const socket = new WebSocket(socketAddress(path));
  socket.binaryType = 'arraybuffer';
  const decoder = new TextDecoder();
  let pieces = [];
  let state = 'opening';
  let wake = () => {};
  const on = (event, change) => {
    socket.addEventListener(event, (detail) => {
      change(detail);
      wake();
    });
  };
  on('open', () => (state = 'open'));
  on('open', opened);
  on('message', ({data}) => pieces.push(typeof data === 'string' ? data : decoder.decode(data, {stream: true})));
  on('close', ({wasClean}) => (state = state === 'opening' ? 'refused' : wasClean ? 'closed' : 'cut'));
  signal.addEventListener('abort', () => socket.close());
  while (state === 'opening' || state === 'open' || pieces.length) {
    if (pieces.length) {
      const text = pieces.join('');
      pieces = [];
      yield text;
    } else {
      await new Promise((resolve) => (wake = resolve));
    }
  }
  if (state === 'cut' && !signal.aborted) throw new ApiError('the connection was cut');
  // Browsers do not tell pages why a WebSocket was refused. The same request without one gets the reason.
  if (state === 'refused' && !signal.aborted) {
    const response = await answer(path, {signal});
    // If it is answered, something in between lets no WebSockets through. Output is read without one: there is one at a
    // time. Watches would take all connections, so their lists are read again and again, with pauses.
    if (!new URL(path, location.href).searchParams.has('watch')) {
      opened();
      yield* textOf(response);
      return;
    }
    await response.body.cancel();
    throw new ApiError('WebSockets do not reach the server, so changes are shown late');
  }
}
