// The screen of a terminal: as much of xterm as shells, pagers and editors need. It keeps characters and class names,
// so output never becomes markup. Pure.
// @ts-check

import {restyled} from './terminal.js';

/**
 * A wide character is followed by a cell with empty text.
 * @typedef {{text: string, style: string}} Cell
 */

/** How many lines are kept that have left the screen at the top. */
export const SCROLLBACK_MAX = 2000;
/** The longest escape sequence whose end is waited for, in characters. */
const SEQUENCE_MAX = 4096;

// biome-ignore-start lint/suspicious/noControlCharactersInRegex: The protocol of terminals is made of them.
/** A control sequence (CSI), a string such as a title (OSC, DCS), a short escape sequence, or one character. */
const TOKEN = /\x1b\[([0-?]*)([ -/]*[@-~])|\x1b[\]PX^_][^\x07\x1b]*(?:\x07|\x1b\\)|\x1b([ -/]*[0-~])|[\s\S]/gu;
/** The start of a sequence at the end of the output so far. */
const UNFINISHED = /\x1b(?:\[[0-?]*[ -/]*|[\]PX^_][^\x07\x1b]*\x1b?|[ -/]*)$/;
// biome-ignore-end lint/suspicious/noControlCharactersInRegex: See above.
/** Characters that take no cell and are not shown. Some would reverse the direction of the text behind them. */
const INVISIBLE = /[\p{Cc}\p{Cf}]/u;
const COMBINING = /[\p{Mn}\p{Me}]/u;
/** The longest text of a cell: a character with its accents. */
const CELL_TEXT_MAX = 16;
/** Characters that take two cells. Source: East Asian Width of Unicode. */
const WIDE = /[\u1100-\u115f\u2e80-\ua4cf\uac00-\ud7a3\uf900-\ufaff\uff01-\uff60\p{Emoji_Presentation}]/u;
/** What the letters from `j` on stand for in the character set with which programs draw boxes. */
const BOX_PARTS = '┘┐┌└┼⎺⎻─⎼⎽├┤┴┬│';
const TAB_WIDTH = 8;

/** The numbers of the private modes that matter here. Source: XTerm Control Sequences. */
export const MODES = {
  applicationCursorKeys: 1,
  wrap: 7,
  visibleCursor: 25,
  bracketedPaste: 2004
};
const ALTERNATE_SCREEN_MODES = [47, 1047, 1049];
const INSERT_MODE = 4;

/** @type {Cell} */
const BLANK = {
  text: ' ',
  style: ''
};

/** @type {(length: number) => Cell[]} */
const blanks = (length) => new Array(Math.max(0, length)).fill(BLANK);

export class Screen {
  /**
   * The lines that have left the screen at the top, until the view takes them.
   * @type {Cell[][]}
   */
  scrolledOut = [];
  /** The cursor. `x` equals `columns` after a character in the last column: only the next character wraps. */
  x = 0;
  y = 0;
  style = '';
  modes = new Set([MODES.wrap, MODES.visibleCursor]);
  saved = {x: 0, y: 0, style: ''};
  /**
   * The lines of the shell, while a program such as an editor uses the alternate screen.
   * @type {Cell[][] | undefined}
   */
  mainLines = undefined;
  drawsBoxes = false;
  inserts = false;
  lastCharacter = ' ';
  unfinished = '';

  /**
   * @param {number} columns
   * @param {number} rows
   */
  constructor(columns, rows) {
    this.columns = columns;
    this.rows = rows;
    this.lines = this.blankLines(rows);
    /** The first and the last row that scroll. */
    this.top = 0;
    this.bottom = rows - 1;
  }

  /**
   * Takes output, which may end anywhere.
   * @param {string} output
   * @returns {string} The answers to questions in the output, which the program expects as input.
   */
  write(output) {
    const text = this.unfinished + output;
    const end = UNFINISHED.exec(text)?.index ?? text.length;
    this.unfinished = text.length - end > SEQUENCE_MAX ? '' : text.slice(end);
    let answers = '';
    for (const [token, parameters, command, short] of text.slice(0, end).matchAll(TOKEN)) {
      if (command)
        answers += this.control(parameters, command);
      else if (short)
        this.escape(short);
      else if (token[0] !== '\x1b')
        this.character(token);
    }
    this.scrolledOut.splice(0, this.scrolledOut.length - SCROLLBACK_MAX);
    return answers;
  }

  /** @param {number} columns */
  resize(columns) {
    /** @type {(line: Cell[]) => Cell[]} */
    const fitted = (line) => [...line.slice(0, columns), ...blanks(columns - line.length)];
    this.columns = columns;
    this.lines = this.lines.map(fitted);
    this.mainLines = this.mainLines?.map(fitted);
    this.moveTo(this.x, this.y);
  }

  /** @param {string} character */
  character(character) {
    if (character === '\r')
      this.x = 0;
    else if ('\n\v\f'.includes(character))
      this.lineFeed();
    else if (character === '\b')
      this.moveTo(Math.min(this.x, this.columns - 1) - 1, this.y);
    else if (character === '\t')
      this.moveTo(this.x + TAB_WIDTH - (this.x % TAB_WIDTH), this.y);
    else if (COMBINING.test(character))
      this.combine(character);
    else if (!INVISIBLE.test(character))
      this.print((this.drawsBoxes && BOX_PARTS[character.charCodeAt(0) - 'j'.charCodeAt(0)]) || character);
  }

  /** @param {string} text */
  print(text) {
    const cells = (WIDE.test(text) ? [text, ''] : [text]).map((part) => ({text: part, style: this.style}));
    if (this.x + cells.length > this.columns) {
      const wraps = this.modes.has(MODES.wrap);
      this.x = wraps ? 0 : this.columns - cells.length;
      if (wraps) this.lineFeed();
    }
    if (this.inserts) this.replace(this.x, 0, cells);
    for (const cell of cells) this.lines[this.y][this.x++] = cell;
    this.lastCharacter = text;
  }

  /** @param {number} times */
  repeat(times) {
    for (let done = 0; done < times; done += 1) this.print(this.lastCharacter);
  }

  /** @param {string} accent */
  combine(accent) {
    const cell = this.lines[this.y][this.x - 1];
    if (cell?.text) this.replace(this.x - 1, 1, [{...cell, text: (cell.text + accent).slice(0, CELL_TEXT_MAX)}]);
  }

  /** @param {string} sequence What follows the escape character. */
  escape(sequence) {
    if (sequence === '7') this.saved = {x: this.x, y: this.y, style: this.style};
    if (sequence === '8') this.restoreCursor();
    if (sequence === 'D' || sequence === 'E') this.lineFeed();
    if (sequence === 'E') this.x = 0;
    if (sequence === 'M' && this.y === this.top)
      this.scrollDown(this.top, 1);
    else if (sequence === 'M')
      this.moveTo(this.x, this.y - 1);
    if (sequence[0] === '(') this.drawsBoxes = sequence === '(0';
    if (sequence === 'c') Object.assign(this, new Screen(this.columns, this.rows));
  }

  /**
   * Obeys a control sequence. Unknown ones do nothing, as in every terminal.
   * @param {string} parameters
   * @param {string} command
   * @returns {string} The answer, if the sequence is a question.
   */
  control(parameters, command) {
    if (/^\?/.test(parameters) && /^[hl]$/.test(command))
      for (const mode of parameters.slice(1).split(';')) this.setMode(Number(mode), command);
    if (/[<=>?]/.test(parameters)) return '';
    const [first, second = 0] = parameters.split(';').map((text) => Number.parseInt(text, 10) || 0);
    // A larger number means the same as the size of the screen, and must not cost more.
    const times = Math.min(first || 1, Math.max(this.columns, this.rows));
    const {y} = this;
    const x = Math.min(this.x, this.columns - 1);
    if (command === 'n' && first === 6) return `\x1b[${y + 1};${x + 1}R`;
    if (command === 'c') return '\x1b[?1;2c';
    if (command === 'm') this.style = restyled(this.style, parameters);
    if (/^[hl]$/.test(command) && first === INSERT_MODE) this.inserts = command === 'h';
    const isInRegion = y >= this.top && y <= this.bottom;
    /** @type {Record<string, () => unknown>} */
    const commands = {
      'A': () => this.moveTo(x, y - times),
      'B': () => this.moveTo(x, y + times),
      'C': () => this.moveTo(x + times, y),
      'D': () => this.moveTo(x - times, y),
      'E': () => this.moveTo(0, y + times),
      'F': () => this.moveTo(0, y - times),
      'G': () => this.moveTo(times - 1, y),
      'H': () => this.moveTo(second - 1, times - 1),
      'f': () => this.moveTo(second - 1, times - 1),
      'd': () => this.moveTo(x, times - 1),
      'J': () => this.eraseScreen(first),
      'K': () => this.eraseLine(first),
      'X': () => this.replace(x, times, blanks(times)),
      '@': () => this.replace(x, 0, blanks(times)),
      'P': () => this.replace(x, times, []),
      'L': () => isInRegion && this.scrollDown(y, times),
      'M': () => isInRegion && this.scrollUp(y, times),
      'S': () => this.scrollUp(this.top, times),
      'T': () => this.scrollDown(this.top, times),
      'b': () => this.repeat(times),
      'r': () => this.setRegion((first || 1) - 1, Math.min(second || this.rows, this.rows) - 1),
      's': () => this.escape('7'),
      'u': () => this.restoreCursor(),
    };
    commands[command]?.();
    return '';
  }

  /**
   * @param {number} mode
   * @param {string} command `h` sets the mode, and `l` resets it.
   */
  setMode(mode, command) {
    if (command === 'l')
      this.modes.delete(mode);
    else if (Object.values(MODES).includes(mode))
      this.modes.add(mode);
    if (!ALTERNATE_SCREEN_MODES.includes(mode)) return;
    if (command === 'h' && !this.mainLines) {
      this.escape('7');
      [this.mainLines, this.lines] = [this.lines, this.blankLines(this.rows)];
    } else if (command === 'l' && this.mainLines) {
      [this.lines, this.mainLines] = [this.mainLines, undefined];
      this.restoreCursor();
    }
  }

  /**
   * @param {number} top
   * @param {number} bottom
   */
  setRegion(top, bottom) {
    if (top < bottom) Object.assign(this, {top, bottom, x: 0, y: 0});
  }

  restoreCursor() {
    this.style = this.saved.style;
    this.moveTo(this.saved.x, this.saved.y);
  }

  /**
   * @param {number} x
   * @param {number} y
   */
  moveTo(x, y) {
    this.x = Math.max(0, Math.min(x, this.columns - 1));
    this.y = Math.max(0, Math.min(y, this.rows - 1));
  }

  /**
   * Replaces cells in the line of the cursor. The line keeps its length.
   * @param {number} x
   * @param {number} length
   * @param {Cell[]} cells
   */
  replace(x, length, cells) {
    const line = this.lines[this.y];
    line.splice(x, length, ...cells);
    while (line.length < this.columns) line.push(BLANK);
    line.length = this.columns;
  }

  /** @param {number} part 0 from the cursor on, 1 up to the cursor, 2 everything. */
  eraseLine(part) {
    const [from, to] = [part === 0 ? this.x : 0, part === 1 ? this.x + 1 : this.columns];
    this.lines[this.y].fill(BLANK, from, to);
  }

  /** @param {number} part As for a line. 3 means the scrollback, which stays. */
  eraseScreen(part) {
    if (part > 2) return;
    this.eraseLine(part);
    const others = [this.lines.slice(this.y + 1), this.lines.slice(0, this.y), this.lines][part];
    for (const line of others) line.fill(BLANK);
  }

  lineFeed() {
    if (this.y !== this.bottom) {
      this.y = Math.min(this.y + 1, this.rows - 1);
      return;
    }
    if (this.top === 0 && !this.mainLines) this.scrolledOut.push(this.lines[0]);
    this.scrollUp(this.top, 1);
  }

  /**
   * @param {number} top
   * @param {number} times
   */
  scrollUp(top, times) {
    this.lines.splice(this.bottom + 1, 0, ...this.blankLines(times));
    this.lines.splice(top, times);
  }

  /**
   * @param {number} top
   * @param {number} times
   */
  scrollDown(top, times) {
    this.lines.splice(top, 0, ...this.blankLines(times));
    this.lines.splice(this.bottom + 1, times);
  }

  /**
   * @param {number} length
   * @returns {Cell[][]}
   */
  blankLines(length) {
    return Array.from({length}, () => blanks(this.columns));
  }
}
