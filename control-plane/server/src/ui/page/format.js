// Times, spans and amounts as people read them.

const SECOND = 1000;
export const MINUTE = 60 * SECOND;
export const HOUR = 60 * MINUTE;
export const DAY = 24 * HOUR;

/** How far the server's clock is ahead of this machine's, in milliseconds. */
let clockOffset = 0;

/** Learns the server's time from the header of a response, which is exact to a second. */
export function learnTime(date) {
  const offset = Date.parse(date) - Date.now();
  if (Math.abs(offset - clockOffset) > 2 * SECOND) clockOffset = offset;
}

/** The time by the server's clock, in milliseconds since 1970. Phones and laptops may be wrong. */
export const now = () => Date.now() + clockOffset;

/** A timestamp of the API in milliseconds; undefined if there is none. Annotations may have any text instead. */
export function time(text) {
  const at = Date.parse(text ?? '');
  return Number.isNaN(at) ? undefined : at;
}

/** A length of time in at most two units: `2 min 31 s`. */
export function span(milliseconds) {
  const seconds = Math.max(0, Math.round(milliseconds / SECOND));
  if (seconds < 60) return `${seconds} s`;
  const minutes = Math.floor(seconds / 60);
  if (minutes < 10 && seconds % 60) return `${minutes} min ${seconds % 60} s`;
  if (minutes < 60) return `${minutes} min`;
  const hours = Math.floor(minutes / 60);
  if (hours < 24) return minutes % 60 ? `${hours} h ${minutes % 60} min` : `${hours} h`;
  const days = Math.floor(hours / 24);
  return days < 7 && hours % 24 ? `${days} d ${hours % 24} h` : `${days} d`;
}

/** How long ago, in one unit, so that the text seldom changes. */
export function ago(at) {
  if (at === undefined) return '';
  const passed = now() - at;
  if (passed < MINUTE) return 'just now';
  if (passed < HOUR) return `${Math.floor(passed / MINUTE)} min ago`;
  if (passed < 2 * DAY) return `${Math.floor(passed / HOUR)} h ago`;
  return `${Math.floor(passed / DAY)} d ago`;
}

/** How long until a time. */
export function until(at) {
  const left = at - now();
  if (left < MINUTE) return 'in less than a minute';
  if (left < HOUR) return `in ${Math.round(left / MINUTE)} min`;
  if (left < 2 * DAY) return `in ${Math.round(left / HOUR)} h`;
  return `in ${Math.round(left / DAY)} d`;
}

const CLOCK = new Intl.DateTimeFormat('en-GB', {hour: '2-digit', minute: '2-digit'});
const EXACT_CLOCK = new Intl.DateTimeFormat('en-GB', {hour: '2-digit', minute: '2-digit', second: '2-digit'});
const WEEKDAY = new Intl.DateTimeFormat('en-GB', {weekday: 'short'});
const DATE = new Intl.DateTimeFormat('en-GB', {day: 'numeric', month: 'short'});
const FULL = new Intl.DateTimeFormat('en-GB', {dateStyle: 'medium', timeStyle: 'long'});

export const clock = (at) => CLOCK.format(at);
export const weekday = (at) => WEEKDAY.format(at);
export const date = (at) => DATE.format(at);
/** With date, seconds and time zone, for a tooltip. */
export const fullTime = (at) => (at === undefined ? '' : FULL.format(at));

/** The midnight before a time, where this browser is. */
export function midnight(at) {
  const day = new Date(at);
  day.setHours(0, 0, 0, 0);
  return day.getTime();
}

/** A time of day, with the day unless it is today. */
export function moment(at, exact) {
  if (at === undefined) return '';
  const text = (exact ? EXACT_CLOCK : CLOCK).format(at);
  const days = Math.round((midnight(at) - midnight(now())) / DAY);
  if (days === 0) return text;
  if (days === -1) return `yesterday ${text}`;
  if (days === 1) return `tomorrow ${text}`;
  return Math.abs(days) < 7 ? `${weekday(at)} ${text}` : `${date(at)}, ${text}`;
}

/** `1 pod`, `3 pods`. */
export const count = (number, noun, plural = `${noun}s`) => `${number} ${number === 1 ? noun : plural}`;

const FACTORS = {
  n: 1e-9,
  u: 1e-6,
  m: 1e-3,
  k: 1e3,
  M: 1e6,
  G: 1e9,
  T: 1e12,
  P: 1e15,
  Ki: 2 ** 10,
  Mi: 2 ** 20,
  Gi: 2 ** 30,
  Ti: 2 ** 40,
  Pi: 2 ** 50
};

/** An amount of Kubernetes as a number: `500m`, `3Gi`, `1e3`. */
export function quantity(text) {
  const [, number, unit] = /^([-+.\deE]*?)([a-zA-Z]*)$/.exec(text ?? '') ?? [];
  return Number(number || 0) * (FACTORS[unit] ?? 1);
}

const BYTE_UNITS = ['B', 'KiB', 'MiB', 'GiB', 'TiB'];
const unitOf = (amount) => Math.min(BYTE_UNITS.length - 1, Math.floor(Math.log2(Math.max(1, amount)) / 10));

/** A number of bytes in a unit, with two digits, or all before the point. */
function inUnit(amount, unit) {
  const scaled = amount / 2 ** (10 * unit);
  return scaled < 100 ? Number(scaled.toPrecision(2)) : Math.round(scaled);
}

/** An amount of bytes: `128 MiB`. */
export const bytes = (amount) => `${inUnit(amount, unitOf(amount))} ${BYTE_UNITS[unitOf(amount)]}`;

/** A part of an amount of bytes, in the same unit: `11 of 32 GiB`. */
export const bytesOf = (part, total) => `${inUnit(part, unitOf(total))} of ${bytes(total)}`;

/** Processors: `0.25`, `3.5`. */
export const cores = (amount) => (amount < 10 ? amount.toFixed(amount < 1 ? 2 : 1) : String(Math.round(amount)));
