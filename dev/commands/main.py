"""Times the commands, pages and exports on three kinds of input, and prints one table."""

import sys
import tempfile
from argparse import ArgumentParser, Namespace
from collections import defaultdict
from collections.abc import Callable, Iterable, Iterator
from dataclasses import dataclass
from functools import partial
from pathlib import Path

import eve
import files
import machine
import traffic
from sensor import isolate, sensor_with

PARTS = "files", "machine"


@dataclass
class Input:
    name: str
    frames: Callable[[], Iterable[traffic.Frame]]
    log: Callable[[], Iterator[str]]
    records: int


def inputs(records: int) -> list[Input]:
    return [
        Input("small", partial(traffic.mix, 100, 150_000), eve.office, 1000),
        Input("large", partial(traffic.mix, 8000, 150_000_000), eve.office, records),
        Input("many flows", partial(traffic.lookups, 500_000), eve.scan, 1_000_000),
    ]


def measure(kind: Input, args: Namespace, work: Path) -> Iterator[tuple[str, str]]:
    if "files" in args.parts:
        capture = work / "input.pcapng"
        traffic.write_pcapng(capture, kind.frames())
        yield "size of the capture, MB", f"{capture.stat().st_size / 1e6:,.1f}"
        yield from files.measure(str(args.binaries / "trawlctl"), capture, work)
        capture.unlink()
    if "machine" in args.parts:
        log, standalone = work / "eve.json", args.binaries / "trawl-standalone"
        eve.write(log, kind.log(), kind.records)
        with sensor_with(log, args.binaries, work) as sensor:
            yield "records of the sensor", f"{sensor.stored.records:,}"
            yield from machine.measure(sensor, standalone, log, kind.frames(), work)


def main() -> None:
    parser = ArgumentParser(prog="dev/bench commands")
    parser.add_argument("--binaries", type=Path, required=True)
    parser.add_argument("--parts", type=lambda text: text.split(","), default=PARTS)
    parser.add_argument("--records", type=int, default=1_000_000)
    parser.add_argument("--directory", default="/var/tmp")
    args = parser.parse_args()
    if not set(args.parts) <= set(PARTS):
        parser.error(f"--parts selects from {' and '.join(PARTS)}")
    isolate()
    kinds, rows = inputs(args.records), defaultdict[str, list[str]](list)
    for kind in kinds:
        with tempfile.TemporaryDirectory(dir=args.directory) as work:
            for title, cell in measure(kind, args, Path(work)):
                print(f"{kind.name}: {title}: {cell}", file=sys.stderr)
                rows[title].append(cell)
    print(f"| ms (ratio) | {' | '.join(kind.name for kind in kinds)} |")
    print("|---|" + "--:|" * len(kinds))
    for title, cells in rows.items():
        print(f"| {title} | {' | '.join(cells)} |")


if __name__ == "__main__":
    main()
