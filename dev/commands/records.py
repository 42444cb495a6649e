"""Stores one EVE log with trawl-standalone and with EveBox, and times the same searches in both."""

import os
import subprocess
import sys
import tempfile
from argparse import ArgumentParser
from collections.abc import Callable
from contextlib import ExitStack
from functools import partial
from pathlib import Path
from urllib.parse import urlencode

from searches import Subjects, hunt, searches
from sensor import Sensor, Stored, fetch, isolate, running, sensor_with, size, wait_for
from timing import milliseconds

EVEBOX_PORT = 5636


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


def print_searches(sensor: Sensor, has_evebox: bool) -> None:
    print("\n| search, ms | command | page | EveBox | page / EveBox |")
    print("|---|--:|--:|--:|--:|")
    for search in searches(Subjects.find(sensor.run)):
        command = search.command and milliseconds(partial(sensor.run, *search.command))
        page = milliseconds(partial(fetch, sensor.pages + search.page))
        peer = "|"
        if has_evebox and search.evebox:
            path, query = search.evebox
            url = f"http://127.0.0.1:{EVEBOX_PORT}/api/{path}?{urlencode(query)}"
            of_peer = milliseconds(partial(fetch, url))
            peer = f"{of_peer:.0f} | {page / of_peer:.2f}"
        shown = f"{command:.0f}" if command else ""
        print(f"| {search.name} | {shown} | {page:.0f} | {peer} |", flush=True)


def measure(log: Path, binaries: Path, evebox: Path | None, work: Path) -> None:
    of_peer = store_with_evebox(evebox, log, work / "evebox") if evebox else None
    with ExitStack() as stack:
        sensor = stack.enter_context(sensor_with(log, binaries, work))
        print_stored(sensor.stored, of_peer)
        if evebox:
            options = "--sqlite --no-auth --no-tls --disable-geoip --disable-retention"
            place = [f"--data-directory={work / 'evebox'}", f"--port={EVEBOX_PORT}"]
            server = [str(evebox), "server", *options.split(), *place]
            stack.enter_context(running(*server, log=work / "evebox.log"))
            version = f"http://127.0.0.1:{EVEBOX_PORT}/api/version"
            wait_for("EveBox", partial(fetch, version))
        print_searches(sensor, evebox is not None)
        hunting = partial(sensor.run, *hunt(sensor.run, work / "indicators.txt"))
        print(f"| a hunt for 100,000 indicators | {milliseconds(hunting):.0f} | | | |")


def main() -> None:
    parser = ArgumentParser(prog="dev/bench records")
    parser.add_argument("--log", type=Path, required=True)
    parser.add_argument("--binaries", type=Path, required=True)
    parser.add_argument("--evebox", type=Path)
    parser.add_argument("--directory", default="/var/tmp")
    args = parser.parse_args()
    isolate()
    with tempfile.TemporaryDirectory(dir=args.directory) as work:
        measure(args.log, args.binaries, args.evebox, Path(work))


if __name__ == "__main__":
    main()
