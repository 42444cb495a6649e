"""Takes the medians of repeated actions."""

import os
import statistics
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable
from dataclasses import dataclass
from pathlib import Path

ROUNDS = 5
# An action is not repeated once it has taken this long in all.
MAX_SECONDS = 10


def milliseconds(action: Callable[[], object]) -> float:
    """The median after one round that fills the caches. A slow action has fewer rounds."""
    times: list[float] = []
    while len(times) <= ROUNDS and (len(times) < 2 or sum(times) < MAX_SECONDS):
        began = time.perf_counter()
        action()
        times.append(time.perf_counter() - began)
    return 1000 * statistics.median(times[1:])


@dataclass
class Command:
    arguments: list[str]
    input: Path = Path(os.devnull)
    directory: Path | None = None

    def run(self) -> tuple[float, bytes]:
        """Returns the CPU seconds of the command with its children, and its output."""
        with (
            self.input.open("rb") as source,
            tempfile.TemporaryFile() as output,
            subprocess.Popen(
                self.arguments,
                stdin=source,
                stdout=output,
                stderr=output,
                cwd=self.directory,
            ) as process,
        ):
            _, status, usage = os.wait4(process.pid, 0)
            output.seek(0)
            printed = output.read()
        if status != 0:
            ending = printed[-2000:].decode(errors="replace")
            sys.exit(f"dev/bench: {' '.join(self.arguments)} failed: {ending}")
        return usage.ru_utime + usage.ru_stime, printed


def cpu_milliseconds(commands: list[Command], expected: bytes) -> list[float]:
    """Runs the commands in turns, and fails unless each prints what is `expected`."""
    times: list[list[float]] = [[] for _ in commands]
    for _ in range(ROUNDS):
        for command, own in zip(commands, times, strict=True):
            if sum(own) < MAX_SECONDS:
                seconds, printed = command.run()
                if expected not in printed:
                    sys.exit(f"dev/bench: {command.arguments} lacks {expected!r}")
                own.append(seconds)
    return [1000 * statistics.median(own) for own in times]
