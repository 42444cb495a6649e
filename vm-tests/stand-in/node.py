"""What a script of a NixOS test can do with a machine. The functions behave like those of the NixOS test driver."""

import contextlib
import shlex
import subprocess
import time
from abc import ABC, abstractmethod
from collections.abc import Callable
from typing import Any, Self

TIMEOUT = 900
STARTED = time.monotonic()
EXPLAIN = """
set +e
systemctl --failed --no-legend
journalctl --boot --no-pager --lines 60 --unit 'trawl-*' --unit k3s --unit firewall | cut -c1-400
[ ! -e /etc/trawl/appliance.json ] || trawl-appliance status
[ ! -e /etc/rancher/k3s/k3s.yaml ] || kubectl get pods,networktaps,capturepolicies,capturejobs --all-namespaces
"""


def say(text: str) -> None:
    print(f"{time.monotonic() - STARTED:4.0f} s  {text}", flush=True)


def run(*command: object, **options: Any) -> subprocess.CompletedProcess[bytes]:
    return subprocess.run([str(word) for word in command], check=True, **options)


def retry(attempt: Callable[[bool], bool], timeout: int = TIMEOUT, /) -> None:
    """Calls `attempt` every second until it is true. Its argument says whether this is the last call."""
    deadline = time.monotonic() + timeout
    while not attempt(is_last := time.monotonic() > deadline):
        assert not is_last, f"no success within {timeout} s"
        time.sleep(1)


class Node(ABC):
    """Stops at the end of a `with`, and shows its state after a failure."""

    def __init__(self, name: str) -> None:
        self.name = name
        self.booted = False
        # The standard error of the last command, which NixOS writes to its log.
        self.errors = ""

    def __enter__(self) -> Self:
        return self

    def __exit__(self, error: type[BaseException] | None, *_: object) -> None:
        if error and issubclass(error, Exception) and self.booted:
            say(f"the state of {self.name}:")
            with contextlib.suppress(OSError):
                self.explain()
        self.crash()

    @abstractmethod
    def power_on(self) -> None: ...

    @abstractmethod
    def crash(self) -> None: ...

    @abstractmethod
    def run_shell(self, line: str) -> tuple[int, bytes, bytes]:
        """Returns the exit status, the standard output and the standard error."""

    def start(self) -> None:
        if not self.booted:
            say(f"{self.name} starts")
            self.booted = True
            self.power_on()

    def execute(
        self, command: str, *, timeout: int | None = TIMEOUT
    ) -> tuple[int, str]:
        self.start()
        strict = shlex.quote(f"set -euo pipefail; {command}")
        status, output, errors = self.run_shell(
            f"cd /tmp; HOME=/root timeout {timeout or 0} bash -c {strict}"
        )
        self.errors = errors.decode(errors="replace")
        return status, output.decode(errors="replace")

    def expect(self, success: bool, command: str, timeout: int | None) -> str:
        say(f"{self.name}$ {command.splitlines()[0][:200]}")
        status, output = self.execute(command, timeout=timeout)
        assert (status == 0) == success, (
            f"{command}: exit {status}\n{output}{self.errors}"
        )
        return output

    def succeed(self, *commands: str, timeout: int | None = None) -> str:
        return "".join(self.expect(True, command, timeout) for command in commands)

    def fail(self, *commands: str, timeout: int | None = None) -> str:
        return "".join(self.expect(False, command, timeout) for command in commands)

    def wait_until_succeeds(self, command: str, timeout: int = TIMEOUT) -> str:
        say(f"{self.name}$ until {command}")
        deadline = time.monotonic() + timeout
        while (started := time.monotonic()) < deadline:
            status, output = self.execute(command, timeout=timeout)
            if status == 0:
                return output
            # An emulated CPU needs time for what the command waits for.
            time.sleep(min(1 + 2 * (time.monotonic() - started), 15))
        return self.succeed(command, timeout=timeout)

    def wait_for_unit(self, unit: str) -> None:
        """Fails at once if the unit has failed, or if nothing will start it."""
        say(f"{self.name}: until {unit} is active")

        def is_active(_: bool) -> bool:
            query = f"systemctl list-jobs --no-legend; systemctl show --value -p ActiveState {unit}"
            status, output = self.execute(query)
            assert status == 0, self.errors
            *jobs, state = output.splitlines()
            assert state != "failed", f"{unit} has failed"
            assert state != "inactive" or jobs, f"nothing starts {unit}"
            return state == "active"

        retry(is_active)

    def explain(self) -> None:
        print(self.execute(EXPLAIN, timeout=120)[1])
