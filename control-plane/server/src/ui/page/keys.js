// What a terminal sends for keys and for pasted text. Source: XTerm Control Sequences. Pure.
// @ts-check

import {MODES} from './screen.js';

/** @type {Record<string, string>} */
const CURSOR_KEYS = {
  ArrowUp: 'A',
  ArrowDown: 'B',
  ArrowRight: 'C',
  ArrowLeft: 'D',
  Home: 'H',
  End: 'F'
};

/** @type {Record<string, string>} */
const OTHER_KEYS = {
  Enter: '\r',
  Backspace: '\x7f',
  Tab: '\t',
  Escape: '\x1b',
  Delete: '\x1b[3~',
  PageUp: '\x1b[5~',
  PageDown: '\x1b[6~',
};

/**
 * The input for a key. Undefined for a key that the browser handles: one that types text, pastes, or moves the focus
 * out of the terminal.
 * @param {{key: string, ctrlKey?: boolean, altKey?: boolean, shiftKey?: boolean, metaKey?: boolean}} event
 * @param {Set<number>} modes
 * @returns {string | undefined}
 */
export function keyInput({key, ctrlKey, altKey, shiftKey, metaKey}, modes) {
  if (metaKey || (shiftKey && key === 'Tab')) return undefined;
  if (key in CURSOR_KEYS) {
    const start = ctrlKey ? '[1;5' : modes.has(MODES.applicationCursorKeys) ? 'O' : '[';
    return `\x1b${start}${CURSOR_KEYS[key]}`;
  }
  if (key in OTHER_KEYS) return OTHER_KEYS[key];
  // Windows reports AltGr, which types text, as Ctrl and Alt.
  if (ctrlKey && !altKey && !shiftKey && /^[a-uw-z[\\\] ]$/i.test(key))
    return String.fromCharCode(key.charCodeAt(0) & 0x1f);
  return altKey && !ctrlKey && /^[a-z.]$/.test(key) ? `\x1b${key}` : undefined;
}

/**
 * The input for pasted text. Escape characters are removed: one could end the brackets that keep a shell from running
 * the text at once.
 * @param {string} text
 * @param {Set<number>} modes
 * @returns {string}
 */
export function pasteInput(text, modes) {
  const input = text.replaceAll('\x1b', '').replace(/\r?\n/g, '\r');
  return modes.has(MODES.bracketedPaste) ? `\x1b[200~${input}\x1b[201~` : input;
}
