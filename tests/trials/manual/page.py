"""Reads the steps of a Markdown page, and compares the output that it shows.

A block of the language `sh` has commands. In a `console` block, each command follows `$ `, and its output follows the command.
Blocks of other languages are listed as not run. Comments such as `<!-- trial: retry -->` apply to the next block:

    skip REASON           Do not run the block.
    skip `TEXT` REASON    Do not run the commands that contain the text.
    retry                 Repeat each command until it passes.
    fails                 The last command must fail.
    varies                All numbers in the output may differ.
    file PATH             The block is an excerpt of this file.
    input COMMAND         The block is the standard input of this command.
    run COMMAND           Needs no block: does what the text tells the reader to do. The file $UP_LOG has the output of `bosun up`.

As a program, it prints the commands that a page runs. They tell tests/trials/manual/run which services the page needs.
"""

import re
import shlex
import subprocess
import sys
import textwrap
from dataclasses import dataclass, field
from pathlib import Path

COMMENT_OR_BLOCK = re.compile(r"<!-- trial: *(\S+) (.*?) ?-->|^ *```(\w*)[^\n]*\n(.*?)^ *```", re.MULTILINE | re.DOTALL)
# What differs in each run: dates, times, durations, and the generated endings of names.
CHANGING = [
    r"\d{4}-\d\d-\d\d",
    r"\d\d:\d\d(?::\d\d)?(?:\.\d+)?",
    r"\b(?:\d+(?:\.\d+)? ?(?:ms|s|m|h|d))+\b",
    r"-[bcdfghjklmnpqrstvwxz0-9]{5,10}\b",
]


@dataclass
class Step:
    line: int
    command: str
    shown: list[str] = field(default_factory=list)
    skip_reason: str = ""
    retry: bool = False
    fails: bool = False
    varies: bool = False

    def missing_line(self, output: str) -> str | None:
        r"""The first shown line that the output lacks. Other lines may lie between the shown ones, and `...` stands for any text.

        >>> step = Step(1, "", ["web-x7k2p  1/1  5s", "...", "done ..."])
        >>> step.missing_line("NAME\nweb-bcd45 1/1 2m3s\ndone at last")
        >>> step.missing_line("web-bcd45 0/1 5s\ndone")
        'web-x7k2p  1/1  5s'
        >>> step.missing_line("done\nweb-bcd45 1/1 5s")
        'done ...'
        """
        printed = (" ".join(line.split()) for line in output.splitlines())
        for shown in self.shown:
            if shown.strip() not in ("", "...") and not any(map(self.pattern(shown).fullmatch, printed)):
                return shown
        return None

    def pattern(self, shown: str) -> re.Pattern[str]:
        changing = [*CHANGING, r"\d+(?:\.\d+)?"] if self.varies else CHANGING
        tokens = "|".join(f"({pattern})" for pattern in [r" ?\.\.\. ?", *changing]) + "|."
        patterns = [".*", *changing]
        found = re.finditer(tokens, " ".join(shown.split()))
        return re.compile("".join(patterns[token.lastindex - 1] if token.lastindex else re.escape(token[0]) for token in found))


def read_steps(page: str) -> list[Step]:
    """All steps in their order. Raises ValueError if a block or a comment breaks the rules above."""
    steps: list[Step] = []
    comments: list[tuple[str, str]] = []
    for found in COMMENT_OR_BLOCK.finditer(page):
        line = page.count("\n", 0, found.start()) + 1
        word, argument, language, text = found.groups()
        if word == "run":
            steps.append(Step(line, argument))
        elif word:
            comments.append((word, argument))
        else:
            block = read_block(line, language, textwrap.dedent(text))
            for word, argument in comments:
                block = apply_comment(word, argument, block, textwrap.dedent(text))
            steps += block
            comments = []
    if comments:
        raise ValueError(f"no block follows the comment `{comments[0][0]}`")
    return steps


def read_block(start: int, language: str, text: str) -> list[Step]:
    if not language:
        raise ValueError(f"line {start}: the block names no language")
    if language not in ("sh", "console"):
        return [Step(start, text, skip_reason=f"a block of {language}")]
    steps: list[Step] = []
    lines = enumerate(text.splitlines(), start + 1)
    for number, line in lines:
        if language == "console" and not line.startswith("$ "):
            if not steps:
                raise ValueError(f"line {number}: output without a command")
            steps[-1].shown.append(line)
        elif line.strip() and not line.startswith("#"):
            command = line.removeprefix("$ ")
            while not is_complete(command):
                if not (following := next(lines, None)):
                    raise ValueError(f"line {number}: bash cannot parse the command")
                command += "\n" + following[1]
            steps.append(Step(number, command))
    return steps


def is_complete(command: str) -> bool:
    # An open here-document is only a warning.
    return not command.endswith("\\") and not subprocess.run(["bash", "-nc", command], capture_output=True, check=False).stderr


def apply_comment(word: str, argument: str, block: list[Step], text: str) -> list[Step]:
    line = block[0].line
    if word == "file":
        return [Step(line, f"cat {argument}", text.splitlines())]
    if word == "input":
        return [Step(line, f"{argument} <<<{shlex.quote(text)}")]
    if word == "fails":
        block[-1].fails = True
    elif word in ("retry", "varies"):
        for step in block:
            setattr(step, word, True)
    elif word == "skip" and (skip := re.fullmatch(r"(?:`(.+?)` )?([^`].*)", argument)):
        for step in block:
            if (skip[1] or "") in step.command:
                step.skip_reason = skip[2]
    else:
        raise ValueError(f"line {line}: the comment `{word}` is unknown, or lacks its reason")
    return block


if __name__ == "__main__":
    try:
        print(*(step.command for step in read_steps(Path(sys.argv[1]).read_text()) if not step.skip_reason), sep="\n")
    except ValueError as error:
        sys.exit(f"{sys.argv[1]}: {error}")
