// Compares two pod templates, field by field. Pure.
// @ts-check

/**
 * A field that differs. `before` is undefined if the field is new, and `after` if it is removed.
 * @typedef {{path: string, before: unknown, after: unknown}} Change
 */

/**
 * The fields that differ between two JSON values.
 * @param {unknown} before
 * @param {unknown} after
 * @param {string} path Where both values are.
 * @returns {Change[]}
 */
export function changes(before, after, path = '') {
  if (JSON.stringify(before) === JSON.stringify(after)) return [];
  const [old, next] = [parts(before), parts(after)];
  // An item that comes or goes is one change, such as a whole container.
  const isWholeItem = path.endsWith(']') && (before === undefined || after === undefined);
  if (!old || !next || isWholeItem) return [{path, before, after}];
  const steps = [...new Set([...next.keys(), ...old.keys()])];
  const found = steps.flatMap((step) => changes(old.get(step), next.get(step), path ? path + step : step.slice(1)));
  if (found.length || !Array.isArray(before) || !Array.isArray(after)) return found;
  // The order matters: init containers start in it, and a variable can refer only to earlier ones.
  const [oldNames, names] = [before, after].map((items) => items.map(({name}) => name));
  return oldNames.join() === names.join() ? [] : [{path: `order of ${path}`, before: oldNames, after: names}];
}

/**
 * The parts of a value by their step in a path: `.field`, or `[name]` in a list of items with different names.
 * Undefined for a value that is compared as a whole.
 * @param {unknown} value
 * @returns {Map<string, unknown> | undefined}
 */
function parts(value) {
  if (value === undefined) return new Map();
  if (typeof value !== 'object' || value === null) return undefined;
  const found = new Map(
    Array.isArray(value) ? value.map((item) => [`[${item?.name}]`, item]) :
                           Object.entries(value).map(([key, part]) => [`.${key}`, part])
  );
  const isNamed = !Array.isArray(value) || (found.size === value.length && value.every((item) => item?.name));
  return isNamed && found.size ? found : undefined;
}
