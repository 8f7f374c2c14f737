// What the page knows of the cluster: lists that watches keep up to date, and answers that are asked for again and
// again. Pages ask for what they show each time they are drawn. What no page has shown for a while is let go.

import {ApiError, get, stream} from './api.js';

/** Objects of one list that the page keeps. More would slow down phones, and nobody reads them. */
const OBJECTS_MAX = 3000;
const PAGE_SIZE = 500;
/** How long something is kept up to date after it was last shown, in milliseconds. */
const UNUSED_MAX = 30_000;
const PAUSE_MIN = 500;
const PAUSE_MAX = 15_000;
/**
 * After a refusal, which servers write into their audit log. A new role is noticed this late, or when the page is
 * loaded again.
 */
const REFUSED_PAUSE = 300_000;
/** Watches say at least once a minute how far they are. After this silence, the connection is dead. */
const SILENCE_MAX = 150_000;

const sources = new Map();
let changed = () => {};

/** Calls `listener` after each change of something that is shown. */
export function onChange(listener) {
  changed = listener;
}

/** Has the page drawn again, because somebody wants to see something else. */
export const redraw = () => changed();

/** The selected objects of a kind. `path` is that of a collection, such as `/api/v1/pods`. */
export function live(path, query = {}) {
  const search = new URLSearchParams(query).toString();
  return source(`${path}?${search}`, () => new LiveList(path, search));
}

/** The answer to a request that the page repeats every `seconds` seconds. */
export function polled(path, seconds, type = 'application/json') {
  return source(path, () => new PolledAnswer(path, seconds * 1000, type));
}

function source(name, make) {
  let found = sources.get(name);
  if (!found) {
    found = make();
    sources.set(name, found);
    found.run().catch((error) => console.error(error));
  }
  found.usedAt = Date.now();
  return found;
}

/** Lets go what is not shown any more. Called after each drawing. */
export function releaseUnused() {
  for (const [name, {usedAt, end}] of sources) {
    if (Date.now() - usedAt < UNUSED_MAX) continue;
    end.abort();
    sources.delete(name);
  }
}

/** Whether everything that is shown is up to date, and otherwise the reason why not. */
export function trouble() {
  const failed = [...sources.values()].find((source) => source.isLost);
  return failed?.error;
}

/** Asks again at once for what has failed. */
export function retryNow() {
  for (const source of sources.values())
    if (source.isLost) source.wake();
}

class Source {
  /** Why the latest request has failed; undefined after a success. */
  error = undefined;
  /** Whether there was an answer, even if it is out of date. */
  isLoaded = false;
  end = new AbortController();
  wake = () => {};

  /** No answer: as opposed to a refusal, this passes. */
  get isLost() {
    return this.error !== undefined && this.error.code !== 403 && this.error.code !== 404;
  }

  /** Waits, unless somebody asks to try again now. */
  pause(length) {
    return new Promise((resolve) => {
      this.wake = resolve;
      setTimeout(resolve, length);
    });
  }

  /** Repeats `attempt` until the source is let go, with longer pauses while it fails. */
  async repeat(attempt, pauseMin) {
    let pause = pauseMin;
    while (!this.end.signal.aborted) {
      try {
        await attempt();
        pause = pauseMin;
      } catch (error) {
        if (this.end.signal.aborted) return;
        this.error = error instanceof ApiError ? error : new ApiError(String(error.message ?? error));
        // A session that has ended does not begin again by itself.
        const mayPass = this.isLost && this.error.code !== 401;
        pause = mayPass ? Math.min(PAUSE_MAX, Math.max(pause * 2, PAUSE_MIN)) : REFUSED_PAUSE;
      }
      changed();
      await this.pause(pause);
    }
  }
}

class PolledAnswer extends Source {
  value = undefined;

  constructor(path, interval, type) {
    super();
    this.path = path;
    this.interval = interval;
    this.type = type;
  }

  run() {
    return this.repeat(async () => {
      // Nobody looks at a hidden tab.
      if (document.hidden && this.isLoaded) return;
      this.value = await get(this.path, this.type);
      this.isLoaded = true;
      this.error = undefined;
    }, this.interval);
  }
}

class LiveList extends Source {
  objects = new Map();
  /** How many further objects there are that the page does not keep. */
  omitted = 0;
  version = '';

  constructor(path, search) {
    super();
    this.path = path;
    this.search = search;
  }

  /** All objects, in the order of their names. */
  get items() {
    this.sorted ??= [...this.objects.values()].sort((a, b) => name(a).localeCompare(name(b)));
    return this.sorted;
  }

  run() {
    return this.repeat(async () => {
      if (!this.version) await this.list();
      await this.watch();
    }, PAUSE_MIN);
  }

  async list() {
    const objects = new Map();
    let next = '';
    do {
      const search = new URLSearchParams(this.search);
      search.set('limit', PAGE_SIZE);
      // What this server knows, so that there is something to see without a leader.
      search.set('resourceVersion', 0);
      if (next) search.set('continue', next);
      const page = await get(`${this.path}?${search}`);
      for (const object of page.items) objects.set(key(object), slim(object));
      this.version = page.metadata.resourceVersion;
      this.omitted = page.metadata.remainingItemCount ?? 0;
      next = page.metadata.continue;
    } while (next && objects.size < OBJECTS_MAX);
    this.objects = objects;
    this.loaded();
  }

  /** Follows the changes until the server ends the watch. */
  async watch() {
    const search = new URLSearchParams(this.search);
    for (const [name, value] of [['watch', 1], ['allowWatchBookmarks', 1], ['resourceVersion', this.version]])
      search.set(name, value);
    const ended = new AbortController();
    const stop = () => ended.abort();
    this.end.signal.addEventListener('abort', stop);
    let silence = setTimeout(stop, SILENCE_MAX);
    let heard = false;
    let rest = '';
    try {
      for await (const text of stream(`${this.path}?${search}`, ended.signal)) {
        clearTimeout(silence);
        silence = setTimeout(stop, SILENCE_MAX);
        const lines = (rest + text).split('\n');
        rest = lines.pop();
        for (const event of lines.filter(Boolean).map((line) => JSON.parse(line))) {
          heard ||= event.type !== undefined;
          this.apply(event);
        }
        this.loaded();
      }
    } catch (error) {
      // The server does not know this version any more, so the list is read again.
      if (error.code !== 410) throw error;
    } finally {
      clearTimeout(silence);
      this.end.signal.removeEventListener('abort', stop);
      if (!heard) this.version = '';
    }
  }

  apply({type, object}) {
    if (type === 'ERROR') {
      this.version = '';
      throw new ApiError(object.message, object.code, object.reason);
    }
    if (!object?.metadata) return;
    this.version = object.metadata.resourceVersion;
    if (type === 'DELETED')
      this.objects.delete(key(object));
    else if (type !== 'BOOKMARK' && (this.objects.size < OBJECTS_MAX || this.objects.has(key(object))))
      this.objects.set(key(object), slim(object));
  }

  loaded() {
    this.sorted = undefined;
    this.isLoaded = true;
    this.error = undefined;
    changed();
  }
}

const name = ({metadata}) => `${metadata.namespace ?? ''}/${metadata.name}`;
const key = name;

/** Without what no page shows, which is up to half of an object. */
function slim(object) {
  delete object.metadata.managedFields;
  return object;
}
