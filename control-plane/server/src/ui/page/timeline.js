// CronJobs on a common axis of time: how their last runs went, what runs now, and what comes next.

import {marks} from './charts.js';
import {upcoming} from './cron.js';
import {h} from './dom.js';
import {clock, date, DAY, fullTime, HOUR, midnight, MINUTE, moment, now, span, time, until, weekday} from './format.js';
import {redraw} from './live.js';
import {linkTo, pageOf, sign, when} from './parts.js';
import {cronJobState, jobDuration, jobState, jobTimes, ownedBy, schedule} from './state.js';
import {byPipeline} from './steps.js';

/**
 * The time ranges of a timeline, in milliseconds: how far it reaches before and after now, and the step between its
 * lines.
 */
const RANGES = {
  hour: {text: 'Hour', before: 45 * MINUTE, after: 15 * MINUTE, step: 10 * MINUTE},
  day: {text: 'Day', before: 18 * HOUR, after: 6 * HOUR, step: 3 * HOUR},
  week: {text: 'Week', before: 6 * DAY, after: DAY, step: DAY},
};

/** Which range a timeline shows, and the buttons that choose another. `name` is that of the first range. */
export function rangeChoice(name) {
  let chosen = RANGES[name];
  const button = (range) => {
    const onclick = () => {
      chosen = range;
      redraw();
    };
    return h('button', {type: 'button', 'aria-pressed': String(range === chosen), onclick}, range.text);
  };
  return {
    range: () => chosen,
    buttons: () => h('div', {class: 'choice', role: 'group', 'aria-label': 'Time'}, Object.values(RANGES).map(button)),
  };
}

/** How many rings fit beside each other. */
const RINGS_MAX = 70;

/** A row for each CronJob. `jobs` are all runs that are known, and `since` is the time after which none is missing. */
export function timeline(cronJobs, {jobs, since}, {before, after, step}, showsNamespace, records) {
  const range = {start: now() - before, end: now() + after, step, since};
  return h(
    'div',
    {class: 'timeline', role: 'list', 'aria-label': 'CronJobs'},
    axis(range, h('div', {class: 'minor'}, 'Last run'), h('div', {class: 'minor'}, 'Next run')),
    [...byPipeline(cronJobs)].map(
      ([cronJob, step]) => row(cronJob, step, schedule(cronJob, ownedBy(cronJob.metadata.uid, jobs)), range, showsNamespace, records)
    )
  );
}

/** The runs of one CronJob on an axis of their own. */
export function runsOf(cronJob, found, since, {before, after, step}) {
  const range = {start: now() - before, end: now() + after, step, since};
  return h(
    'div', {class: 'timeline single'}, axis(range), h('div', {class: 'row'}, track(cronJob, found, range))
  );
}

const place = (at, {start, end}) => `${((100 * (at - start)) / (end - start)).toFixed(3)}%`;

/** The labels of the times. `headings` stand above the columns behind the tracks. */
function axis(range, ...headings) {
  const labels = [];
  const first = midnight(range.start);
  for (let at = first; at < range.end; at += range.step) {
    // A label needs room before the end of the axis.
    if (at <= range.start || range.end - at < range.step / 3) continue;
    const isMidnight = at === midnight(at + HOUR) || range.step >= DAY;
    // Only the style sheet knows the width of the axis. It hides a label that is too near to that of the present time.
    const style = {'--at': place(at, range), '--from-now': Math.abs(at - now()) / (range.end - range.start)};
    labels.push(
      h('span',
        {key: at, class: isMidnight ? 'label day' : 'label', style},
        range.step >= DAY ? [weekday(at), range.end - at >= DAY && h('span', {class: 'date'}, ` ${date(at)}`)] :
          isMidnight      ? weekday(at) :
                            clock(at))
    );
  }
  const present =
    range.step < DAY && h('span', {key: 'now', class: 'now', style: {'--at': place(now(), range)}}, clock(now()));
  return h(
    'div',
    {key: 'axis', class: `axis ${range.step < DAY ? '' : 'days'}`, 'aria-hidden': 'true'},
    h('div', {class: 'track'}, labels, present),
    headings
  );
}

function row(cronJob, step, found, range, showsNamespace, records) {
  const {metadata, spec} = cronJob;
  const {last, running, next} = found;
  const state = cronJobState(cronJob, found);
  const latest = running.at(-1) ?? (spec.suspend ? undefined : last);
  return h(
    'div',
    {key: metadata.uid, class: 'row', role: 'listitem'},
    h('div',
      {class: 'title'},
      linkTo('cronjob', metadata),
      h('small', {}, [showsNamespace && metadata.namespace, spec.schedule].filter(Boolean).join(' · ')),
      step && h('small', {}, step),
      h('small', {}, marks(records.get(`${metadata.namespace}/${metadata.name}`) ?? []))),
    track(cronJob, found, range),
    h('div', {class: 'last'}, sign(state), latest && h('small', {}, jobDuration(latest))),
    h('div', {class: 'next'}, next !== undefined && [when(next), h('small', {}, until(next))])
  );
}

function track(cronJob, {runs, next}, range) {
  const {spec, metadata} = cronJob;
  const zone = spec.timeZone;
  const jitters = metadata.annotations?.['bosun.dev/jitter'] !== undefined;
  const rules = metadata.annotations?.['bosun.dev/schedule-rules'];
  const coming = next === undefined ?
    [] :
    upcoming(spec.schedule, zone, jitters, next, range.end, rules).filter((at) => at < range.end && at > now());
  const known = range.since ?? keptSince(cronJob, runs);
  const midnights = [];
  for (let at = midnight(range.end); at > range.start; at = midnight(at - HOUR)) midnights.push(at);
  return h(
    'div',
    {class: 'track'},
    midnights.map((at) => h('span', {key: `midnight ${at}`, class: 'midnight', style: {'--at': place(at, range)}})),
    known > range.start && h('span', {
      key: 'unknown',
      class: 'unknown',
      style: {'--at': '0%', '--long': place(known, range)},
      title: 'Earlier runs are not shown'
    }),
    h('span', {key: 'now', class: 'now', style: {'--at': place(now(), range)}}),
    runs.filter((job) => (jobTimes(job).end ?? now()) > range.start).map((job) => run(job, range)),
    next !== undefined && comingRuns(coming, range)
  );
}

/** A ring for each run that comes. If they would touch each other, they become one band. */
function comingRuns(times, range) {
  const [first, second] = times;
  if (second - first < (range.end - range.start) / RINGS_MAX) {
    return h('span', {
      key: 'band',
      class: 'coming band',
      style: {'--at': place(first, range), '--long': place(range.start + range.end - first, range)},
      title: `Runs ${moment(first)}, and every ${span(second - first)}`
    });
  }
  return times.map(
    (at) =>
      h('span',
        {key: at, class: 'coming', style: {'--at': place(at, range)}, title: `Runs ${moment(at)}, ${until(at)}`})
  );
}

/** From when on all runs are known if there are no records: CronJobs delete the Jobs of earlier ones. */
function keptSince({metadata, spec}, runs) {
  const kept = runs.filter((job) => jobState(job).level === 'good');
  return kept.length && kept.length >= (spec.successfulJobsHistoryLimit ?? 3) ? jobTimes(kept[0]).due :
                                                                                time(metadata.creationTimestamp);
}

/**
 * A run as a bar from its start to its end. Those that went well are no stops for the keyboard: there may be hundreds.
 */
function run(job, range) {
  const {due, start = due, end = now()} = jobTimes(job);
  const {level, word} = jobState(job);
  const text = `${word}, ${moment(start)}, ${span(end - start)}`;
  const from = Math.max(start, range.start);
  return h('a', {
    key: job.metadata.uid,
    class: `run ${level}`,
    href: pageOf('job', job.metadata),
    title: `${text}\n${fullTime(start)}`,
    'aria-label': text,
    tabindex: level === 'good' ? -1 : null,
    style: {'--at': place(from, range), '--long': place(range.start + end - from, range)},
  });
}
