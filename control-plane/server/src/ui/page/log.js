// The output of a container: live, with colours, and searchable.

import {ApiError, getText, stream} from './api.js';
import {h, render} from './dom.js';
import {clock, count, time} from './format.js';
import {apiPath} from './parts.js';
import {readLine} from './terminal.js';

/** Lines that are asked for, and those that the page keeps and searches. */
const LINES_FETCHED = 10_000;
const LINES_KEPT = 50_000;
/** Lines that are drawn at once. A button shows the earlier ones. */
const LINES_DRAWN = 1000;
/** Lines that stand beside a failure. */
const LAST_LINES = 4;
/** What servers put in front of a line. */
const TIMESTAMP = /^(\d{4}-\d\d-\d\dT\S+) /;
/** How the time of a line ends that says that output is missing. */
const GAP_ZONE = '+00:00';
/** How far from the end the view may be, in pixels, and still follow it. */
const AT_END = 40;
const RETRY_PAUSE = 2000;

/**
 * The output of one container. `source` has `namespace`, `pod`, `container` if there are several, `previous` for the
 * run before the last restart, and `isPast` if the pod is deleted.
 */
export const logView = (source) =>
  h('div', {key: JSON.stringify(source), class: 'log', mount: (element) => new LogView(element, source).start()});

/** The last lines of a container, as text. */
async function lastLines({namespace, pod, container}, lines) {
  const query = new URLSearchParams({container: container ?? '', tailLines: lines});
  const text = await getText(`${apiPath('pod', {namespace, name: pod})}/log?${query}`);
  return text.split('\n').filter(Boolean).map((line) => readLine(line, '').pieces.map((piece) => piece.text).join(''));
}

/** A second request would be refused as well. */
const isRefusal = (error) => error instanceof ApiError && error.code >= 400 && error.code < 500;

const outputs = new Map();

/** The last lines of the container that has failed. Mostly they say why. */
export function lastOutput(source, linesShown = LAST_LINES) {
  const key = JSON.stringify(source);
  const mount = (element) => {
    if (!outputs.has(key)) outputs.set(key, lastLines(source, LAST_LINES));
    outputs.get(key).then((lines) => (element.textContent = lines.slice(-linesShown).join('\n')), (error) => {
      outputs.delete(key);
      if (!isRefusal(error)) setTimeout(() => element.isConnected && mount(element), RETRY_PAUSE);
    });
  };
  return h('pre', {key, class: 'output', mount});
}

class LogView {
  lines = [];
  query = '';
  onlyMatches = false;
  wraps = true;
  hasTimes = false;
  drawnMax = LINES_DRAWN;
  follows = true;
  status = 'Loading…';
  style = '';
  end = new AbortController();

  constructor(element, source) {
    this.source = source;
    this.tools = element.appendChild(document.createElement('div'));
    this.tools.className = 'tools';
    this.view = element.appendChild(document.createElement('div'));
    Object.assign(this.view, {className: 'lines', tabIndex: 0});
    this.view.setAttribute('role', 'region');
    this.view.setAttribute('aria-label', `Output of ${source.container ?? source.pod}`);
    this.view.onscroll = () => this.scrolled();
  }

  start() {
    this.drawTools();
    this.read().catch((error) => console.error(error));
    return () => this.end.abort();
  }

  async read() {
    const {namespace, pod, container = '', previous, isPast} = this.source;
    const path = `${apiPath('pod', {namespace, name: pod})}/log`;
    while (!this.end.signal.aborted) {
      const query = new URLSearchParams({container, timestamps: true});
      if (previous)
        query.set('previous', true);
      else if (!isPast)
        query.set('follow', true);
      // After a break, the output goes on where it was.
      if (this.lastTime)
        query.set('sinceTime', `${this.lastTime.slice(0, 19)}Z`);
      else
        query.set('tailLines', LINES_FETCHED);
      try {
        await this.readOnce(`${path}?${query}`);
        this.status = this.lines.length ? 'End of the output' : 'It has written nothing.';
        this.drawTools();
        return;
      } catch (error) {
        if (this.end.signal.aborted) return;
        this.status = error.message;
        this.drawTools();
        if (isRefusal(error)) return;
        await new Promise((resolve) => setTimeout(resolve, RETRY_PAUSE));
      }
    }
  }

  async readOnce(path) {
    // Many lines may have the same time, so the repeated ones are counted.
    const resumedAfter = {at: this.lastTime ?? '', lines: this.lines.filter(({at}) => at === this.lastTime).length};
    let rest = '';
    const opened = () => {
      if (this.source.previous || this.source.isPast) return;
      this.status = this.lines.length ? 'Live' : 'It has written nothing yet.';
      this.drawTools();
    };
    for await (const text of stream(path, this.end.signal, opened)) {
      const lines = (rest + text).split('\n');
      rest = lines.pop();
      this.add(lines, resumedAfter);
    }
    if (rest) this.add([rest], resumedAfter);
  }

  add(texts, resumedAfter) {
    const added = [];
    for (const text of texts) {
      const [stamp, at = this.lastTime ?? ''] = TIMESTAMP.exec(text) ?? [''];
      const isGap = at.endsWith(GAP_ZONE);
      if (stamp && !isGap && (at < resumedAfter.at || (at === resumedAfter.at && resumedAfter.lines-- > 0))) continue;
      const {pieces, style} = readLine(text.slice(stamp.length), this.style);
      this.style = style;
      if (!isGap) this.lastTime = at;
      added.push({at, isGap, pieces, text: pieces.map((piece) => piece.text).join('')});
    }
    this.lines.push(...added);
    if (this.lines.length > LINES_KEPT) this.lines.splice(0, this.lines.length - LINES_KEPT);
    this.status = this.source.previous ? '' : 'Live';
    const drawn = added.filter((line) => this.isShown(line));
    this.view.append(...drawn.slice(-this.drawnMax).map((line) => this.lineElement(line)));
    // Lines above may only go while nobody reads them.
    if (this.follows) {
      while (this.view.childElementCount > this.drawnMax) this.view.firstElementChild.remove();
      this.view.scrollTop = this.view.scrollHeight;
    }
    this.frame ??= requestAnimationFrame(() => {
      this.frame = undefined;
      this.drawTools();
    });
  }

  isShown = (line) => line.isGap || !this.onlyMatches || !this.query || this.matches(line);
  matches = (line) => line.text.toLowerCase().includes(this.query);

  /** Draws all lines again, after a change of what is shown. */
  drawLines() {
    const shown = this.lines.filter(this.isShown).slice(-this.drawnMax);
    this.view.replaceChildren(...shown.map((line) => this.lineElement(line)));
    if (this.follows) this.view.scrollTop = this.view.scrollHeight;
    this.drawTools();
  }

  lineElement({at, pieces, text}) {
    const element = document.createElement('div');
    if (this.hasTimes) {
      const label = element.appendChild(document.createElement('time'));
      label.textContent = at && `${clock(time(at))}:${at.slice(17, 23)}`;
    }
    const found = this.query ? text.toLowerCase().indexOf(this.query) : -1;
    if (found >= 0) element.className = 'match';
    for (const piece of found >= 0 ? marked(pieces, text.toLowerCase(), this.query) : pieces) {
      const part = element.appendChild(document.createElement(piece.isMatch ? 'mark' : 'span'));
      if (piece.style) part.className = piece.style;
      part.textContent = piece.text;
    }
    return element;
  }

  drawTools() {
    const matches = this.query ? this.lines.filter(this.matches).length : 0;
    const toggle = (name, text) =>
      h('label',
        {},
        h('input', {type: 'checkbox', checked: this[name], onchange: ({target}) => this.set(name, target.checked)}),
        text);
    const hidden = this.lines.filter(this.isShown).length > this.view.childElementCount;
    render(
      this.tools,
      h('input', {
        type: 'search',
        placeholder: 'Search the output',
        'aria-label': 'Search the output',
        'data-search': true,
        oninput: ({target}) => this.search(target.value),
        onkeydown: (event) => event.key === 'Enter' && this.next(event.shiftKey ? 1 : -1),
        title: 'Enter shows the match before, Shift+Enter the next one'
      }),
      h('span', {class: 'count', role: 'status'}, this.query && count(matches, 'line')),
      toggle('onlyMatches', 'Only matches'),
      toggle('hasTimes', 'Times'),
      toggle('wraps', 'Wrap'),
      h('span', {class: 'status'}, this.status),
      this.lines.length >= LINES_FETCHED && h('small', {}, this.limitNote()),
      hidden && h('button', {type: 'button', onclick: () => this.showEarlier()}, 'Earlier lines'),
      !this.follows && h('button', {type: 'button', onclick: () => this.toEnd()}, 'To the end'),
      this.lines.length > 0 && h('button', {type: 'button', onclick: () => this.save()}, 'Save')
    );
    this.view.classList.toggle('wraps', this.wraps);
  }

  set(name, value) {
    this[name] = value;
    if (name === 'wraps')
      this.drawTools();
    else
      this.drawLines();
  }

  search(text) {
    this.query = text.toLowerCase();
    this.drawLines();
    this.current = undefined;
    if (this.query && !this.onlyMatches) this.next(-1);
  }

  /** Goes to the next line that matches, or to the one before. The first is the newest one. */
  next(step) {
    const found = [...this.view.querySelectorAll('.match')];
    if (!found.length) return;
    const index = this.current ? found.indexOf(this.current) + step : -1;
    this.current?.classList.remove('current');
    this.current = found.at(index % found.length);
    this.current.classList.add('current');
    this.current.scrollIntoView({block: 'center'});
  }

  showEarlier() {
    const fromEnd = this.view.scrollHeight - this.view.scrollTop;
    this.follows = false;
    this.drawnMax += LINES_DRAWN;
    this.drawLines();
    this.view.scrollTop = this.view.scrollHeight - fromEnd;
  }

  scrolled() {
    const follows = this.view.scrollHeight - this.view.scrollTop - this.view.clientHeight < AT_END;
    if (follows === this.follows) return;
    this.follows = follows;
    this.drawTools();
  }

  toEnd() {
    this.follows = true;
    this.drawnMax = LINES_DRAWN;
    this.drawLines();
  }

  limitNote() {
    const {namespace, pod} = this.source;
    return `Only the last ${this.lines.length} lines. For earlier ones: bosun logs ${pod} -n ${namespace}`;
  }

  save() {
    const note = this.lines.length >= LINES_FETCHED ? [{text: `[${this.limitNote()}]`}] : [];
    const content = new Blob([...note, ...this.lines].map(({text}) => `${text}\n`), {type: 'text/plain'});
    const link = document.createElement('a');
    link.href = URL.createObjectURL(content);
    link.download = `${[this.source.pod, this.source.container].filter(Boolean).join('-')}.log`;
    link.click();
    setTimeout(() => URL.revokeObjectURL(link.href), 1000);
  }
}

/** The pieces of a line, divided where the searched text begins and ends. */
function marked(pieces, text, query) {
  const edges = [];
  for (let at = text.indexOf(query); at >= 0; at = text.indexOf(query, at + query.length))
    edges.push([at, at + query.length]);
  const divided = [];
  let start = 0;
  for (const piece of pieces) {
    const end = start + piece.text.length;
    let from = start;
    for (const [first, last] of edges) {
      for (const [edge, isMatch] of [[first, false], [last, true]]) {
        const to = Math.min(Math.max(edge, from), end);
        if (to > from) divided.push({...piece, isMatch, text: piece.text.slice(from - start, to - start)});
        from = to;
      }
    }
    if (end > from) divided.push({...piece, text: piece.text.slice(from - start)});
    start = end;
  }
  return divided;
}
