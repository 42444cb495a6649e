"""A sensor of one machine that has stored an EVE log, in namespaces of its own."""

import json
import os
import subprocess
import sys
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path
from urllib.error import URLError
from urllib.request import HTTPCookieProcessor, ProxyHandler, build_opener

POLICY = Path(__file__).parents[2] / "deploy/samples/capturepolicy-suricata.yaml"
# No program of the benchmark reaches a network, or outlives it.
UNSHARE = "unshare", "--net", "--pid", "--mount-proc", "--kill-child"
BROWSER = build_opener(HTTPCookieProcessor(), ProxyHandler({}))
# What is sent on this interface arrives at the sensor.
FAR_END = "far0"


@dataclass
class Stored:
    records: int
    cpu_seconds: float
    bytes: int
    peak_mib: float


@contextmanager
def running(*command: str | Path, log: Path) -> Iterator[subprocess.Popen[bytes]]:
    with (
        log.open("w") as output,
        subprocess.Popen(command, stdout=output, stderr=output) as process,
    ):
        try:
            yield process
        finally:
            process.terminate()


def wait_for(what: str, attempt: Callable[[], str]) -> str:
    for _ in range(300):
        try:
            if found := attempt():
                return found
        except URLError:
            pass
        time.sleep(0.1)
    sys.exit(f"dev/bench: {what} has not started")


def fetch(url: str) -> str:
    """Returns the URL that answered."""
    with BROWSER.open(url) as response:
        response.read()
        return str(response.url)


def size(directory: Path) -> int:
    return sum(file.stat().st_size for file in directory.iterdir())


def delivery(trawlctl: list[str]) -> dict[str, int]:
    command = [*trawlctl, "tap", "list", "-o", "json"]
    listed = json.loads(subprocess.run(command, capture_output=True, check=True).stdout)
    targets = listed["items"][0].get("status", {}).get("targets") or [{}]
    return dict(targets[0].get("search", {}))


def store_with_trawl(
    sensor: subprocess.Popen[bytes], trawlctl: list[str], output: Path
) -> Stored:
    """Counts the whole process, but not its capture daemon."""
    stored = 0
    while sensor.poll() is None:
        time.sleep(2)
        state = delivery(trawlctl)
        if "problem" in state:
            sys.exit(f"dev/bench: {state['problem']}")
        before, stored = stored, state.get("storedObservations", 0)
        if stored == before > 0 and "waitingSince" not in state:
            process = Path(f"/proc/{sensor.pid}")
            ticks = sum(map(int, (process / "stat").read_text().split()[13:15]))
            peak = (process / "status").read_text().split("VmHWM:")[1].split()[0]
            seconds = ticks / os.sysconf("SC_CLK_TCK")
            return Stored(stored, seconds, size(output / "records"), int(peak) / 1024)
    sys.exit(f"dev/bench: {(output.parent / 'sensor.log').read_text()}")


def isolate() -> None:
    """Starts this program again in its namespaces, and makes the sensor's link there."""
    if os.getpid() != 1:
        os.execvp(UNSHARE[0], [*UNSHARE, sys.executable, "-B", *sys.argv])
    pair = f"add span0 up type veth peer {FAR_END}"
    for link in pair, f"set {FAR_END} up", "set lo up":
        subprocess.run(["ip", "link", *link.split()], check=True)
    print(f"load before the benchmark: {os.getloadavg()[0]:.2f}\n", flush=True)


@dataclass
class Sensor:
    trawlctl: list[str]
    output: Path
    stored: Stored
    pages: str
    """The URL below which trawlctl ui serves."""

    def run(self, *arguments: str) -> bytes:
        command = [*self.trawlctl, *arguments]
        done = subprocess.run(command, capture_output=True, check=False)
        if done.returncode != 0:
            sys.exit(f"dev/bench: {' '.join(arguments)}: {done.stderr.decode()}")
        return done.stdout


@contextmanager
def sensor_with(log: Path, binaries: Path, work: Path) -> Iterator[Sensor]:
    os.environ["XDG_STATE_HOME"] = str(work)
    os.environ["TRAWL_ARCHIVE_KEY"] = str(work / "archive.key")
    (work / "archive.key").write_bytes(os.urandom(32))
    (work / "archive.key").chmod(0o600)
    output, standalone = work / "sensor", binaries / "trawl-standalone"
    trawlctl = [str(binaries / "trawlctl"), f"--local={output}"]
    flags = "-f", POLICY, "-i", "span0", "-o", output, "--eve", log
    with running(standalone, *flags, log=work / "sensor.log") as process:
        stored = store_with_trawl(process, trawlctl, output)
        with running(*trawlctl, "ui", "--no-browser", log=work / "ui"):
            link = wait_for("trawlctl ui", (work / "ui").read_text).split()[0]
            yield Sensor(trawlctl, output, stored, fetch(link).rsplit("/", 1)[0] + "/")
