"""Stores one EVE log with trawl-standalone and with EveBox, and times the same searches in both."""

import json
import os
import statistics
import subprocess
import sys
import tempfile
import time
from argparse import ArgumentParser
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass
from functools import partial
from pathlib import Path
from urllib.error import URLError
from urllib.parse import urlencode
from urllib.request import HTTPCookieProcessor, ProxyHandler, build_opener

from searches import PERIOD, Subjects, indicators, searches

ROUNDS = 5
EVEBOX_PORT = 5636
POLICY = Path(__file__).parents[2] / "deploy/samples/capturepolicy-suricata.yaml"
# No program of the benchmark reaches a network, or outlives it.
UNSHARE = "unshare", "--net", "--pid", "--mount-proc", "--kill-child"
BROWSER = build_opener(HTTPCookieProcessor(), ProxyHandler({}))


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


def store_with_evebox(evebox: Path, log: Path, directory: Path) -> Stored:
    directory.mkdir()
    database = directory / "events.sqlite"
    command = [str(evebox), "sqlite", "load", "--input", str(log), str(database)]
    quiet = subprocess.DEVNULL
    with subprocess.Popen(command, stdout=quiet, stderr=quiet) as process:
        _, status, usage = os.wait4(process.pid, 0)
    if status != 0:
        sys.exit(f"dev/bench: {' '.join(command)} failed")
    with log.open("rb") as lines:
        records = sum(1 for _ in lines)
    seconds = usage.ru_utime + usage.ru_stime
    return Stored(records, seconds, size(directory), usage.ru_maxrss / 1024)


def milliseconds(action: Callable[[], object]) -> float:
    """The median after one round that fills the caches. A slow action has fewer rounds."""
    times: list[float] = []
    while len(times) <= ROUNDS and (len(times) < 2 or sum(times) < 10):
        began = time.perf_counter()
        action()
        times.append(time.perf_counter() - began)
    return 1000 * statistics.median(times[1:])


def print_stored(trawl: Stored, evebox: Stored | None) -> None:
    print(f"| {trawl.records:,} records | Trawl | EveBox | ratio |\n|---|--:|--:|--:|")
    measures: dict[str, Callable[[Stored], float]] = {
        "records per CPU second": lambda one: one.records / one.cpu_seconds,
        "bytes on disk per record": lambda one: one.bytes / one.records,
        "peak memory, MiB": lambda one: one.peak_mib,
    }
    for name, of in measures.items():
        peer = f"{of(evebox):,.0f} | {of(trawl) / of(evebox):.2f}" if evebox else "|"
        print(f"| {name} | {of(trawl):,.0f} | {peer} |", flush=True)


def print_searches(trawlctl: list[str], pages: str, has_evebox: bool) -> None:
    def run(*arguments: str) -> bytes:
        command = [*trawlctl, *arguments]
        return subprocess.run(command, capture_output=True, check=True).stdout

    print("\n| search, ms | command | page | EveBox | page / EveBox |")
    print("|---|--:|--:|--:|--:|")
    for search in searches(Subjects.find(run)):
        command = search.command and milliseconds(partial(run, *search.command))
        page = milliseconds(partial(fetch, pages + search.page))
        peer = "|"
        if has_evebox and search.evebox:
            path, query = search.evebox
            url = f"http://127.0.0.1:{EVEBOX_PORT}/api/{path}?{urlencode(query)}"
            of_peer = milliseconds(partial(fetch, url))
            peer = f"{of_peer:.0f} | {page / of_peer:.2f}"
        shown = f"{command:.0f}" if command else ""
        print(f"| {search.name} | {shown} | {page:.0f} | {peer} |", flush=True)


def print_hunt(trawlctl: list[str], file: Path) -> None:
    every = [*trawlctl, "search", f"--since={PERIOD}", "--output=json", "--type=dns"]
    lookups = subprocess.run(every, capture_output=True, check=True).stdout
    file.write_text(indicators(lookups))
    command = [*trawlctl, "hunt", f"--since={PERIOD}", f"--indicators={file}"]
    hunt = partial(subprocess.run, command, capture_output=True, check=True)
    print(f"| a hunt for 100,000 indicators | {milliseconds(hunt):.0f} | | | |")


def measure(log: Path, binaries: Path, evebox: Path | None, work: Path) -> None:
    for link in "add span0 up type veth peer far0", "set far0 up", "set lo up":
        subprocess.run(["ip", "link", *link.split()], check=True)
    os.environ["XDG_STATE_HOME"] = str(work)
    os.environ["TRAWL_ARCHIVE_KEY"] = str(work / "archive.key")
    (work / "archive.key").write_bytes(os.urandom(32))
    (work / "archive.key").chmod(0o600)
    output, of_peer = work / "sensor", None
    trawlctl = [str(binaries / "trawlctl"), f"--local={output}"]
    if evebox:
        of_peer = store_with_evebox(evebox, log, work / "evebox")
    with ExitStack() as stack:
        flags = "-f", POLICY, "-i", "span0", "-o", output, "--eve", log
        standalone = binaries / "trawl-standalone"
        sensor = running(standalone, *flags, log=work / "sensor.log")
        stored = store_with_trawl(stack.enter_context(sensor), trawlctl, output)
        print_stored(stored, of_peer)
        stack.enter_context(running(*trawlctl, "ui", "--no-browser", log=work / "ui"))
        link = wait_for("trawlctl ui", (work / "ui").read_text).split()[0]
        if evebox:
            options = "--sqlite --no-auth --no-tls --disable-geoip --disable-retention"
            place = [f"--data-directory={work / 'evebox'}", f"--port={EVEBOX_PORT}"]
            server = [str(evebox), "server", *options.split(), *place]
            stack.enter_context(running(*server, log=work / "evebox.log"))
            version = f"http://127.0.0.1:{EVEBOX_PORT}/api/version"
            wait_for("EveBox", partial(fetch, version))
        pages = fetch(link).rsplit("/", 1)[0] + "/"
        print_searches(trawlctl, pages, evebox is not None)
        print_hunt(trawlctl, work / "indicators.txt")


def main() -> None:
    parser = ArgumentParser(prog="dev/bench records")
    parser.add_argument("--log", type=Path, required=True)
    parser.add_argument("--binaries", type=Path, required=True)
    parser.add_argument("--evebox", type=Path)
    parser.add_argument("--directory", default="/var/tmp")
    args = parser.parse_args()
    if os.getpid() != 1:
        os.execvp(UNSHARE[0], [*UNSHARE, sys.executable, "-B", *sys.argv])
    print(f"load before the benchmark: {os.getloadavg()[0]:.2f}\n")
    with tempfile.TemporaryDirectory(dir=args.directory) as work:
        measure(args.log, args.binaries, args.evebox, Path(work))


if __name__ == "__main__":
    main()
