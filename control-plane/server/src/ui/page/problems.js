// What is wrong, as the server has last said it. The rules are in control-plane/core/src/problems/.
// @ts-check

/** @type {Record<Problem['severity'], string>} */
const LEVELS = {Failed: 'bad', Stuck: 'warn', Waiting: 'warn'};

/** @type {Map<string, Problem>} By the uid of the object. */
let known = new Map();

/** @param {string} namespace Empty for all. */
export const problemsPath = (namespace) =>
  `/apis/bosun.dev/v1/${namespace ? `namespaces/${encodeURIComponent(namespace)}/` : ''}problems`;
/** Seconds between two requests. */
export const PROBLEMS_INTERVAL = 2;

/** @param {Problem[]} problems Those of the objects that are about to be drawn. */
export function learnProblems(problems) {
  known = new Map(problems.map((problem) => [problem.uid, problem]));
}

/** @param {ApiObject} object */
export const problemOf = ({metadata}) => known.get(metadata?.uid);

/** @type {(problem: Problem) => State} */
export const stateOfProblem = ({severity, isDown, reason, message, detail}) =>
  ({level: isDown ? 'bad' : LEVELS[severity], word: reason, detail: [message, detail].filter(Boolean).join(': ')});

/** @param {Problem | undefined} problem */
export const outputOfProblem = (problem) => problem?.output && {namespace: problem.namespace, ...problem.output};
