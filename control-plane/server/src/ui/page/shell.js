// The terminal on the page of a pod: draws the screen, and passes on what the person types.
// @ts-check

import {h, render} from './dom.js';
import {startShell} from './exec.js';
import {keyInput, pasteInput} from './keys.js';
import {redraw} from './live.js';
import {section} from './parts.js';
import {may} from './rights.js';
import {MODES, Screen, SCROLLBACK_MAX} from './screen.js';
import {containers} from './state.js';

/** @import {Cell} from './screen.js' */

const ROWS = 24;
const COLUMNS_MIN = 20;
/** Buttons for the keys that phones lack. */
const KEYS = {
  'Esc': {key: 'Escape'},
  'Tab': {key: 'Tab'},
  'Ctrl+C': {key: 'c', ctrlKey: true},
  'Ctrl+D': {key: 'd', ctrlKey: true},
  '↑': {key: 'ArrowUp'},
  '↓': {key: 'ArrowDown'},
  '←': {key: 'ArrowLeft'},
  '→': {key: 'ArrowRight'},
};

/**
 * The container in which the person has opened a terminal, by the uid of the pod. Only a click starts a shell, never an
 * address: another site can link to every page.
 * @type {Map<string, string>}
 */
const opened = new Map();

/**
 * The terminal of a pod, or the buttons that open one.
 * @param {Pod} pod
 * @returns {View}
 */
export function terminalOf(pod) {
  const {metadata} = pod;
  const container = opened.get(metadata.uid);
  /** @type {(text: string, change: () => void) => View} */
  const button = (text, change) => {
    const onclick = () => {
      change();
      redraw();
    };
    return h('button', {key: text, type: 'button', onclick}, text);
  };
  if (container) {
    /** @type {(element: HTMLElement) => () => void} */
    const mount = (element) => {
      const view = new TerminalView(element, metadata, container);
      return () => {
        opened.delete(metadata.uid);
        view.close();
      };
    };
    const close = button('Close', () => opened.delete(metadata.uid));
    return section(`Terminal in ${container}`, close, h('div', {key: metadata.uid, class: 'log shell', mount}));
  }
  const running = containers(pod).filter(({state}) => state?.running);
  if (!running.length || !may('create', 'pod', metadata.namespace, 'exec')) return null;
  const buttons = running.map(({name}) => button(`Open a shell in ${name}`, () => opened.set(metadata.uid, name)));
  return section('Terminal', null, h('div', {class: 'buttons'}, buttons));
}

class TerminalView {
  screen = new Screen(80, ROWS);
  status = 'Connecting…';
  isOpen = false;
  /** @type {number | undefined} */
  frame = undefined;

  /**
   * @param {HTMLElement} element
   * @param {Metadata} pod
   * @param {string} container
   */
  constructor(element, pod, container) {
    this.tools = child(element, 'div', 'tools');
    this.view = child(element, 'div', 'screen');
    this.scrollback = child(this.view, 'div', 'rows');
    this.rows = child(this.view, 'div', 'rows');
    /** One character wide, so that the number of columns can be worked out. */
    this.ruler = child(this.view, 'span', 'ruler');
    /** Phones show their keyboard only for a text field. */
    this.input = child(this.view, 'textarea', 'input');
    this.listen(`Terminal in ${container}`);
    this.shell = startShell(pod, container, {
      opened: () => {
        this.setStatus('Shift+Tab leaves the terminal', {isOpen: true});
        this.drawTools();
        this.fit();
        this.input.focus({preventScroll: true});
        element.scrollIntoView({block: 'nearest'});
      },
      output: (text) => {
        const answers = this.screen.write(text);
        if (answers) this.shell.type(answers);
        this.drawSoon();
      },
      ended: (reason) => this.setStatus(reason, {isOpen: false}),
    });
    this.observer = new ResizeObserver(() => this.fit());
    this.observer.observe(this.view);
  }

  close() {
    this.observer.disconnect();
    this.shell.close();
  }

  /** @param {string} label */
  listen(label) {
    const {input} = this;
    const attributes = {'aria-label': label, autocapitalize: 'none', autocorrect: 'off', spellcheck: 'false'};
    for (const [name, value] of Object.entries(attributes)) input.setAttribute(name, value);
    input.onkeydown = (event) => {
      const text = event.isComposing || !this.isOpen ? undefined : keyInput(event, this.screen.modes);
      if (text === undefined) return;
      event.preventDefault();
      this.type(text);
    };
    const flush = () => {
      this.type(input.value.replaceAll('\n', '\r'));
      input.value = '';
    };
    input.addEventListener('input', (event) => /** @type {InputEvent} */ (event).isComposing || flush());
    input.addEventListener('compositionend', flush);
    input.onpaste = (event) => {
      event.preventDefault();
      this.type(pasteInput(event.clipboardData?.getData('text/plain') ?? '', this.screen.modes));
    };
    // Selected text keeps the focus, so that Ctrl+C copies it.
    this.view.onclick = () => {
      if (!getSelection()?.toString()) input.focus({preventScroll: true});
    };
  }

  /** @param {string} text */
  type(text) {
    if (text) this.shell.type(text);
    this.view.scrollTop = this.view.scrollHeight;
  }

  fit() {
    const fitting = Math.floor(this.rows.clientWidth / this.ruler.getBoundingClientRect().width);
    this.screen.resize(Math.max(COLUMNS_MIN, fitting || 0));
    this.shell.resize(this.screen.columns, ROWS);
    this.drawSoon();
  }

  /**
   * @param {string} status
   * @param {{isOpen: boolean}} connection
   */
  setStatus(status, {isOpen}) {
    this.status = status;
    this.isOpen = isOpen;
    this.drawSoon();
  }

  drawSoon() {
    this.frame ??= requestAnimationFrame(() => {
      this.frame = undefined;
      this.drawTools();
      this.drawScreen();
    });
  }

  drawTools() {
    const keys = Object.entries(KEYS).map(([text, key]) => {
      const onclick = () => this.type(keyInput(key, this.screen.modes) ?? '');
      // The text field keeps the focus, and a phone its keyboard.
      const onmousedown = (/** @type {Event} */ event) => event.preventDefault();
      return h('button', {type: 'button', onclick, onmousedown}, text);
    });
    render(
      this.tools,
      this.isOpen && h('div', {class: 'buttons'}, keys),
      h('span', {class: `status message ${this.isOpen ? 'minor' : ''}`, role: 'status'}, this.status)
    );
  }

  drawScreen() {
    const {screen, scrollback, view} = this;
    const follows = view.scrollHeight - view.scrollTop - view.clientHeight < this.rows.clientHeight / ROWS;
    for (const line of screen.scrolledOut.splice(0)) render(child(scrollback, 'div', ''), spans(line, -1));
    while (scrollback.childElementCount > SCROLLBACK_MAX) scrollback.firstElementChild?.remove();
    const cursor = this.isOpen && screen.modes.has(MODES.visibleCursor) ? Math.min(screen.x, screen.columns - 1) : -1;
    render(this.rows, screen.lines.map((line, y) => h('div', {}, spans(line, y === screen.y ? cursor : -1))));
    if (follows) view.scrollTop = view.scrollHeight;
  }
}

/**
 * A line as spans of one style each, without the blanks at its end.
 * @param {Cell[]} line
 * @param {number} cursor The column of the cursor; -1 if it is not in this line.
 * @returns {View}
 */
function spans(line, cursor) {
  /** @type {Cell[]} */
  const pieces = [];
  const last = line.findLastIndex(({text, style}) => text !== ' ' || style);
  for (const [x, cell] of line.slice(0, Math.max(last, cursor) + 1).entries()) {
    const style = x === cursor ? 'cursor' : cell.style;
    const before = pieces.at(-1);
    if (before?.style === style)
      before.text += cell.text;
    else
      pieces.push({text: cell.text, style});
  }
  return pieces.map(({text, style}) => h('span', {class: style}, text));
}

/**
 * @template {keyof HTMLElementTagNameMap} Tag
 * @param {HTMLElement} parent
 * @param {Tag} tag
 * @param {string} className
 * @returns {HTMLElementTagNameMap[Tag]}
 */
function child(parent, tag, className) {
  return parent.appendChild(Object.assign(document.createElement(tag), {className}));
}
