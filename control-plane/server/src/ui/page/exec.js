// Runs a shell in a container, over the WebSocket that `kubectl exec` uses.
// @ts-check

import {get, openSocket} from './api.js';
import {apiPath} from './parts.js';

/** The first byte of a message is the number of its channel. Source: Kubernetes. */
const PROTOCOL = 'v4.channel.k8s.io';
const [STDIN, STDOUT, STATUS, RESIZE] = [0, 1, 3, 4];
/**
 * bash has line editing, which the sh of Debian lacks. Without a locale, it drops typed characters that are not ASCII.
 */
const COMMAND =
  ['sh', '-c', 'export TERM=xterm LANG; [ "$LANG" ] || LANG=C.UTF-8; command -v bash >/dev/null && exec bash; exec sh'];

/**
 * @typedef {object} Shell
 * @property {(input: string) => void} type
 * @property {(columns: number, rows: number) => void} resize
 * @property {() => void} close
 */

/**
 * Input and sizes are dropped until `opened` is called.
 * @param {Metadata} pod
 * @param {string} container
 * @param {{opened: () => void, output: (text: string) => void, ended: (reason: string) => void}} listener
 * @returns {Shell}
 */
export function startShell(pod, container, {opened, output, ended}) {
  const query = new URLSearchParams({container, stdin: 'true', stdout: 'true', tty: 'true'});
  for (const word of COMMAND) query.append('command', word);
  const path = `${apiPath('pod', pod)}/exec?${query}`;
  const socket = openSocket(path, PROTOCOL);
  const decoder = new TextDecoder();
  /** @type {string | undefined} */
  let reason;
  socket.onopen = () => {
    reason = 'The connection was cut.';
    opened();
  };
  socket.onmessage = ({data}) => {
    const message = new Uint8Array(data);
    if (message[0] === STDOUT) output(decoder.decode(message.subarray(1), {stream: true}));
    if (message[0] === STATUS)
      reason = JSON.parse(new TextDecoder().decode(message.subarray(1))).message || 'The shell has ended.';
  };
  socket.onclose = async () => ended(reason ?? await refusalOf(path));
  /** @type {(channel: number, text: string) => void} */
  const send = (channel, text) => {
    if (socket.readyState === WebSocket.OPEN)
      socket.send(new TextEncoder().encode(String.fromCharCode(channel) + text));
  };
  return {
    type: (input) => send(STDIN, input),
    resize: (columns, rows) => send(RESIZE, JSON.stringify({Width: columns, Height: rows})),
    close: () => {
      socket.onclose = null;
      socket.close();
    },
  };
}

/**
 * Browsers do not tell pages why a WebSocket was refused. The same request without one gets the reason, and starts
 * nothing.
 * @param {string} path
 * @returns {Promise<string>}
 */
async function refusalOf(path) {
  const message = await get(path).then(() => '', (error) => error.message);
  const reason = message && !/needs a WebSocket/.test(message) ? message : 'WebSockets do not reach the server';
  return `Cannot open a terminal: ${reason}`;
}
