// Writes JSON values as YAML. Pure.
// @ts-check

/** Text that every version of YAML reads as text without quotes, unless it is one of `KEYWORD`. */
const PLAIN = /^[A-Za-z/][\w./@=+-]*(?:[ :][\w./@=+-]+)*$/;
const KEYWORD = /^(?:y|n|yes|no|on|off|true|false|null)$/i;
/** Control characters, other line breaks, and characters that change the direction of text. Only escapes show them. */
const HIDDEN = /(?!\n)[\p{Cc}\p{Cf}\p{Zl}\p{Zp}]/gu;

/**
 * The YAML document of a value.
 * @param {unknown} value
 * @returns {string}
 */
export const yaml = (value) => `${lines(value).join('\n')}\n`;

/**
 * @param {unknown} value
 * @returns {string[]}
 */
function lines(value) {
  if (typeof value === 'string') return textLines(value);
  if (!hasParts(value)) return [JSON.stringify(value)];
  if (Array.isArray(value)) return value.flatMap((item) => behind('- ', lines(item)));
  return Object.entries(value).flatMap(([key, part]) => {
    if (!hasParts(part)) return behind(`${quoted(key)}: `, lines(part));
    return [`${quoted(key)}:`, ...lines(part).map((line) => (Array.isArray(part) ? line : indented(line)))];
  });
}

/** @type {(value: unknown) => value is object} */
const hasParts = (value) => typeof value === 'object' && value !== null && Object.keys(value).length > 0;

/** @type {(line: string) => string} */
const indented = (line) => line && `  ${line}`;

/** @type {(start: string, lines: string[]) => string[]} */
const behind = (start, [first, ...others]) => [start + first, ...others.map(indented)];

/**
 * A script keeps its lines. White space at its start or end would need further indicators, so that gets quotes.
 * @param {string} text
 * @returns {string[]}
 */
function textLines(text) {
  const body = text.replace(/\n$/, '');
  if (!body.includes('\n') || body !== body.trim() || text.search(HIDDEN) >= 0) return [quoted(text)];
  return [body === text ? '|-' : '|', ...body.split('\n')];
}

/**
 * @param {string} text
 * @returns {string}
 */
function quoted(text) {
  if (PLAIN.test(text) && !KEYWORD.test(text)) return text;
  return JSON.stringify(text).replace(HIDDEN, (character) => {
    const code = character.codePointAt(0) ?? 0;
    return code > 0xffff ? `\\U${code.toString(16).padStart(8, '0')}` : `\\u${code.toString(16).padStart(4, '0')}`;
  });
}
