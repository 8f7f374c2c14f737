"""Runs the steps of one page in one bash, up to the first failure. tests/trials/manual/run isolates it from the machine."""

import re
import select
import shlex
import subprocess
import sys
import time
from pathlib import Path

from page import Step, read_steps

COMMAND_SECONDS_MAX = 180
UP = r"(bosun|cargo run --) up\b"
# Commands that the reader leaves running in another terminal, with what they print when they are ready.
LONG_RUNNING = {
    UP: "For kubectl:",
    r"(bosun|kubectl) [^#]*port-forward ": r"127\.0\.0\.1:\d+",
    r"docker compose up(?![^#]* (-d|--detach))": "The cluster is ready",
}


class StepError(Exception):
    """A command has not done what the page says."""


class Shell:
    """Keeps aliases, variables and the working directory from one command to the next."""

    def __init__(self) -> None:
        self.bash = subprocess.Popen(["bash"], stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True, start_new_session=True)
        # With job control, a command in the background has its own process group, and does not ignore SIGINT.
        self.succeeds("set -m -o pipefail; shopt -s expand_aliases; exec 2>/dev/null")

    def succeeds(self, command: str) -> bool:
        assert self.bash.stdin and self.bash.stdout
        print(f"{command}\necho $?", file=self.bash.stdin, flush=True)
        if not select.select([self.bash.stdout], [], [], COMMAND_SECONDS_MAX)[0]:
            raise StepError(f"it has not ended within {COMMAND_SECONDS_MAX} s")
        if not (code := self.bash.stdout.readline()):
            raise StepError("it has ended the shell")
        return int(code) == 0


def redirected(command: str, log: Path) -> str:
    log.write_text("")
    return f"eval {shlex.quote(command)} </dev/null &>{shlex.quote(str(log))}"


def difference(step: Step, log: Path) -> str | None:
    missing = step.missing_line(log.read_text(errors="replace"))
    return missing and f"its output lacks the line: {missing}"


def run(shell: Shell, step: Step, log: Path) -> None:
    program = next((program for program in LONG_RUNNING if re.match(rf"(sudo |\w+=\S* )*{program}", step.command)), None)
    if program == UP:
        # Ctrl-C for the previous cluster, which has the port.
        shell.succeeds('kill -INT -- "-$UP_PID" && wait "$UP_PID"')
        run_until_ready(shell, step, log, LONG_RUNNING[UP])
        shell.succeeds(f"UP_PID=$! UP_LOG={shlex.quote(str(log))}")
    elif program:
        run_until_ready(shell, step, log, LONG_RUNNING[program])
    else:
        run_to_end(shell, step, log)


def run_until_ready(shell: Shell, step: Step, log: Path, ready: str) -> None:
    deadline = time.monotonic() + COMMAND_SECONDS_MAX
    shell.succeeds(redirected(re.sub(r" & *(#.*)?$", "", step.command), log) + " &")
    while problem := difference(step, log) if re.search(ready, log.read_text(errors="replace")) else "it has not become ready":
        if time.monotonic() > deadline or not shell.succeeds("kill -0 $!"):
            raise StepError(problem)
        time.sleep(0.2)


def run_to_end(shell: Shell, step: Step, log: Path) -> None:
    deadline = time.monotonic() + COMMAND_SECONDS_MAX
    problem: str | None
    while True:
        if shell.succeeds(redirected(step.command, log)) == step.fails:
            problem = "it should have failed" if step.fails else "its exit code is not 0"
        elif not (problem := difference(step, log)):
            return
        if not step.retry or time.monotonic() > deadline:
            raise StepError(problem)
        time.sleep(1)


def main(page: Path, logs: Path) -> int:
    try:
        steps = read_steps(page.read_text())
    except ValueError as error:
        sys.exit(f"{page}: {error}")
    shell = Shell()
    failure = ""
    for step in steps:
        title = f"{page.name}:{step.line}: {step.command.splitlines()[0]}"
        if step.command.startswith("cargo build"):
            step.skip_reason = "BOSUN stands for its result"
        if step.skip_reason or failure:
            print(f"NOT RUN       {title}  ({step.skip_reason or 'after a failure'})")
            continue
        log, start = logs / f"line-{step.line}.log", time.monotonic()
        try:
            run(shell, step, log)
        except StepError as error:
            failure = f"\n{title}\n{log.read_text(errors='replace')}\nThis command has failed: {error}"
        print(f"{'FAILED' if failure else 'passed'} {time.monotonic() - start:3.0f} s  {title}")
    if failure:
        print(failure)
        with (logs / "objects.log").open("w") as objects:
            subprocess.run("timeout 10 bosun get nodes,pods,events -A -o wide".split(), stdout=objects, stderr=objects, check=False)
    return 1 if failure else 0


if __name__ == "__main__":
    sys.exit(main(Path(sys.argv[1]), Path(sys.argv[2])))
