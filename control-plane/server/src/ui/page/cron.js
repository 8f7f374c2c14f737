// When a CronJob will run after its next run. The server decides when it runs, and tells only the next time. So these
// times are shown only if the same rules lead to the server's next time as well.

import {DAY, HOUR, MINUTE} from './format.js';

const MACROS = {
  '@yearly': '0 0 1 1 *',
  '@annually': '0 0 1 1 *',
  '@monthly': '0 0 1 * *',
  '@weekly': '0 0 * * 0',
  '@daily': '0 0 * * *',
  '@midnight': '0 0 * * *',
  '@hourly': '0 * * * *',
};
const MONTHS = ['jan', 'feb', 'mar', 'apr', 'may', 'jun', 'jul', 'aug', 'sep', 'oct', 'nov', 'dec'];
const WEEKDAYS = ['sun', 'mon', 'tue', 'wed', 'thu', 'fri', 'sat'];
const BOUNDS = [[0, 59], [0, 23], [1, 31], [1, 12], [0, 6]];
/** Clocks change at a quarter of an hour, in all zones. */
const QUARTER = 15 * MINUTE;
const UNITS = {
  h: HOUR,
  m: MINUTE,
  s: 1000
};
/** More marks than this would run together. */
const TIMES_MAX = 300;

/** The times from `next`, which the server has told, to `end`. `rules` is the annotation bosun.dev/schedule-rules. */
export function upcoming(schedule, zone, jitters, next, end, rules = 'kubernetes') {
  const times = [next];
  const every = period(schedule);
  if (every) {
    for (let at = next + every; at < end && times.length < TIMES_MAX; at += every) times.push(at);
    return times;
  }
  const fields = parse(schedule);
  const isDue = fields && localMatcher(fields, zone, rules);
  if (!isDue) return times;
  // With a jitter, each run starts the same time after it is due.
  let first = Math.floor(next / MINUTE) * MINUTE;
  while (jitters && !isDue(first) && next - first < DAY) first -= MINUTE;
  if (!isDue(first) || (!jitters && first !== next)) return times;
  for (let at = first + MINUTE; at < end && times.length < TIMES_MAX; at += MINUTE) {
    if (isDue(at)) times.push(at + next - first);
  }
  return times;
}

/** The time between two runs with `@every 1h30m`; 0 for other schedules. */
function period(schedule) {
  if (!schedule.startsWith('@every ')) return 0;
  const parts = [...schedule.matchAll(/([\d.]+)(h|m(?!s)|s)/g)];
  return parts.reduce((sum, [, number, unit]) => sum + number * UNITS[unit], 0);
}

function parse(schedule) {
  const texts = (MACROS[schedule] ?? schedule).trim().split(/\s+/);
  if (texts.length !== 5) return undefined;
  const fields =
    texts.map((text, index) => field(text.toLowerCase(), ...BOUNDS[index], [, , , MONTHS, WEEKDAYS][index]));
  return fields.every(({values}) => values.size) ? fields : undefined;
}

function field(text, low, high, names = []) {
  const value = (word) => (names.includes(word) ? names.indexOf(word) + low : Number.parseInt(word, 10));
  const values = new Set();
  let isStar = false;
  for (const item of text.split(',').filter(Boolean)) {
    const [range, step] = item.split('/');
    const isAll = range === '*' || range === '?';
    const [first, last] = isAll ? [low, high] : range.split('-').map(value);
    const end = last ?? (step ? high : first);
    for (let at = first; at <= end; at += Number(step ?? 1) || Infinity) values.add(at);
    isStar ||= isAll && Number(step ?? 1) === 1;
  }
  return {values, isStar, isFixed: !/^[*?]/.test(text)};
}

/** Whether a schedule names the minute that begins at a time. Undefined if this browser does not know the zone. */
function localMatcher([minute, hour, day, month, weekday], zone, rules) {
  let format;
  try {
    format = new Intl.DateTimeFormat('en-US', {
      timeZone: zone || 'UTC',
      hourCycle: 'h23',
      year: 'numeric',
      month: 'numeric',
      day: 'numeric',
      hour: 'numeric',
      minute: 'numeric',
    });
  } catch {
    return undefined;
  }
  const offsets = new Map();
  const onClock = (at) => {
    const quarter = Math.floor(at / QUARTER) * QUARTER;
    if (!offsets.has(quarter)) {
      const part = Object.fromEntries(format.formatToParts(quarter).map(({type, value}) => [type, Number(value)]));
      offsets.set(quarter, Date.UTC(part.year, part.month - 1, part.day, part.hour, part.minute) - quarter);
    }
    return at + offsets.get(quarter);
  };
  const isEitherDay = rules === 'cron' ? day.isFixed && weekday.isFixed : !day.isStar && !weekday.isStar;
  const isNamed = (clock) => {
    const local = new Date(clock);
    const isDay = day.values.has(local.getUTCDate());
    const isWeekday = weekday.values.has(local.getUTCDay());
    return minute.values.has(local.getUTCMinutes()) && hour.values.has(local.getUTCHours()) &&
      month.values.has(local.getUTCMonth() + 1) && (isEitherDay ? isDay || isWeekday : isDay && isWeekday);
  };
  const isHourly = rules !== 'cron' && hour.values.size === 24;
  if (isHourly || !minute.isFixed || !hour.isFixed) return (at) => isNamed(onClock(at));
  // A fixed time is due when the clock first reaches or passes it.
  return (at) => {
    const setBack = onClock(at - 3 * HOUR) + 3 * HOUR - onClock(at);
    if (setBack > 0 && onClock(at - setBack) === onClock(at)) return false;
    for (let clock = onClock(at); clock > onClock(at - MINUTE); clock -= MINUTE) {
      if (isNamed(clock)) return true;
    }
    return false;
  };
}
