// Reads output that was written for a terminal: colours become classes, everything else that only a terminal
// understands is left out. Pure.

/** Escape sequences: for colours and cursors (CSI), for titles and links (OSC), and short ones. */
const ESCAPE = /\x1b(?:\[([0-?]*)[ -/]*([@-~])|\][^\x07\x1b]*(?:\x07|\x1b\\)?|[ -/]*[0-~])/g;
/** Other control characters, and those that reverse the direction of the text behind them. */
const INVISIBLE = /[\x00-\x08\x0b-\x1f\x7f-\x9f\u202a-\u202e\u2066-\u2069]/g;
const COLOURS = ['black', 'red', 'green', 'yellow', 'blue', 'magenta', 'cyan', 'white'];

/**
 * A line as a terminal would show it, in pieces with `text` and `style` (class names). `style` is that of the line
 * before.
 */
export function readLine(line, style) {
  const pieces = [];
  // A progress bar writes over itself. Only what it wrote last counts.
  let rest = line.replace(/\r+$/, '');
  rest = rest.slice(rest.lastIndexOf('\r') + 1);
  const add = (text) => {
    const visible = text.replace(INVISIBLE, '');
    if (visible) pieces.push({text: visible, style});
  };
  let from = 0;
  for (const found of rest.matchAll(ESCAPE)) {
    add(rest.slice(from, found.index));
    if (found[2] === 'm') style = restyled(style, found[1]);
    from = found.index + found[0].length;
  }
  add(rest.slice(from));
  return {pieces, style};
}

/** The class names after a sequence such as `1;31`. */
export function restyled(style, codes) {
  let names = new Set(style.split(' ').filter(Boolean));
  const setColour = (colour) => {
    names = new Set([...names].filter((name) => !COLOURS.includes(name)));
    if (colour) names.add(colour);
  };
  const numbers = codes.split(/[;:]/).map(Number);
  while (numbers.length) {
    const code = numbers.shift();
    if (code === 0)
      names.clear();
    else if (code === 1)
      names.add('bold');
    else if (code === 2)
      names.add('dim');
    else if (code === 4)
      names.add('underline');
    else if (code === 7)
      names.add('inverse');
    else if (code === 27)
      names.delete('inverse');
    // Programs mark a selection by a background. All colours but black become one shade, on which all text can be read.
    else if ((code >= 41 && code <= 47) || (code >= 100 && code <= 107))
      names.add('shaded');
    else if (code === 40 || code === 49)
      names.delete('shaded');
    else if (code === 22)
      ['bold', 'dim'].forEach((name) => names.delete(name));
    else if (code === 24)
      names.delete('underline');
    else if (code >= 30 && code <= 37)
      setColour(COLOURS[code - 30]);
    else if (code >= 90 && code <= 97)
      setColour(COLOURS[code - 90]);
    else if (code === 39)
      setColour();
    // Of the colours with a number, the first 16 have names. The others could not be read on each background.
    else if (code === 38 || code === 48) {
      const [form, colour] = numbers.splice(0, numbers[0] === 5 ? 2 : 4);
      if (code === 38) setColour(form === 5 && colour < 16 ? COLOURS[colour % 8] : undefined);
    }
  }
  return [...names].join(' ');
}
