"""Replays a directory of captures, and reports which alerts get their packets."""

import json
import shutil
import subprocess
import sys
import tempfile
from argparse import ArgumentParser, Namespace
from collections import Counter
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass, field
from hashlib import sha256
from pathlib import Path

from dissection import dissect
from frames import Frame, UnusableCapture, read_frames, read_replayable
from judge import Json, Traffic, Verdict, judge_export, judge_pcap_log

# A sensor waits most of the time.
SENSORS = 4
UNSHARE = "unshare", "--net", "--pid", "--mount-proc", "--kill-child"
COLUMNS = {
    "alerts": "alerts",
    "trawlFiles": "Trawl: file",
    "trawlWhole": "whole flow",
    "falseClaims": "false claims",
    "pcapLogFiles": "pcap-log: file",
    "pcapLogWhole": "whole flow",
    "singleFrame": "no flow in tshark",
}


@dataclass
class Result:
    capture: str
    skipped: str | None = None
    counts: Counter[str] = field(default_factory=Counter)
    failures: list[str] = field(default_factory=list)
    kept: str | None = None


def run_capture(capture: Path, arguments: Namespace, work: Path) -> Result:
    result = Result(str(capture.relative_to(arguments.captures)))
    try:
        frames = read_replayable(capture)
    except UnusableCapture as error:
        return Result(result.capture, skipped=str(error))
    directory = work / result.capture
    directory.mkdir(parents=True)
    command = [
        *UNSHARE,
        sys.executable,
        "-B",
        str(Path(__file__).with_name("sensor.py")),
    ]
    command += [
        str(capture),
        arguments.rules,
        arguments.binaries,
        arguments.suricata,
        str(arguments.pause),
    ]
    try:
        subprocess.run(command, cwd=directory, capture_output=True, check=True)
        stamps = json.loads((directory / "stamps.json").read_text())
        sent = [Frame(stamp, frame.data) for stamp, frame in zip(stamps, frames)]
        if len(layers := dissect(capture)) != len(sent):
            raise UnusableCapture("tshark and libpcap count its frames differently")
        judge_alerts(Traffic(sent, layers), directory, result)
    except subprocess.CalledProcessError as error:
        result.failures.append(f"not judged: {error.stderr.decode(errors='replace')}")
    except UnusableCapture as error:
        result.failures.append(f"not judged: {error}")
    if result.failures:
        result.kept = str(directory)
    else:
        shutil.rmtree(directory)
    return result


def judge_alerts(traffic: Traffic, directory: Path, result: Result) -> None:
    logs = [path for path in directory.glob("log.pcap*") if path.stat().st_size]
    log = [frame for path in logs for frame in read_frames(path)]
    manifests = {
        path.name.removesuffix(".manifest.json"): json.loads(path.read_bytes())
        for path in directory.glob("trawl/alert-*.manifest.json")
    }
    for line in (directory / "eve.json").read_bytes().splitlines():
        alert = json.loads(line.decode(errors="replace"))
        if alert["event_type"] != "alert":
            continue
        flow = traffic.flow_of(alert)
        trawl, pcap_log = Verdict(), judge_pcap_log(traffic, flow, log)
        if name := export_name(line, manifests):
            file = read_frames(directory / "trawl" / name)
            trawl = judge_export(traffic, flow, alert, file, manifests[name])
        result.counts["alerts"] += 1
        result.counts.update(
            trawlFiles=trawl.has_file,
            trawlWhole=trawl.is_whole,
            falseClaims=bool(trawl.false_claims),
            pcapLogFiles=pcap_log.has_file,
            pcapLogWhole=pcap_log.is_whole,
            singleFrame=None in flow.values(),
        )
        faults = list(trawl.false_claims)
        if pcap_log.has_file and not trawl.has_file:
            faults.append("only pcap-log has its packets")
        if faults:
            place = f"from frame {min(flow) + 1}, {name or 'no file'}"
            result.failures.append(f"{describe(alert)} ({place}): {'; '.join(faults)}")


def export_name(line: bytes, manifests: dict[str, Json]) -> str | None:
    """The ID in a file's name is a hash of the tap, the node and the alert's line."""
    if not manifests:
        return None
    manifest = next(iter(manifests.values()))
    origin = f"{manifest['tap']['name']}\n{manifest['node']}\n".encode()
    name = f"alert-{sha256(origin + line).hexdigest()[:32]}.pcapng"
    return name if name in manifests else None


def describe(alert: Json) -> str:
    fields = "timestamp", "proto", "src_ip", "src_port", "dest_ip", "dest_port"
    flow = " ".join(str(alert[name]) for name in fields if name in alert)
    return f"rule {alert['alert']['signature_id']} at {flow}"


def print_row(*cells: object) -> None:
    print("|", " | ".join(map(str, cells)), "|", flush=True)


def summarize(results: list[Result], output: Path) -> None:
    total = sum((result.counts for result in results), Counter[str]())
    counts = {column: total[column] for column in COLUMNS}
    replayed = sum(not result.skipped for result in results)
    print_row(f"all {replayed} captures", *counts.values())
    print()
    for result in results:
        if result.skipped:
            print(f"not replayed: {result.capture}: {result.skipped}")
    for result in results:
        if result.failures:
            print(
                f"FAILED: {result.capture}, kept in {result.kept}",
                *result.failures,
                sep="\n  ",
            )
    report = {"total": counts, "captures": list(map(vars, results))}
    output.write_text(json.dumps(report, indent=2) + "\n")


def parse_arguments() -> Namespace:
    parser = ArgumentParser("dev/bench evidence", usage="see dev/bench --help")
    for name in ("--captures", "--output"):
        parser.add_argument(name, type=Path, required=True)
    for name in ("--rules", "--binaries", "--suricata"):
        parser.add_argument(name, required=True)
    parser.add_argument("--directory", type=Path, default="/var/tmp")
    parser.add_argument("--pause", type=float, default=0.01)
    arguments = parser.parse_args()
    for directory in (arguments.captures, arguments.directory):
        if not directory.is_dir():
            parser.error(f"{directory} is not a directory")
    return arguments


def main() -> None:
    arguments = parse_arguments()
    captures = sorted(filter(Path.is_file, arguments.captures.rglob("*")))
    work = Path(tempfile.mkdtemp(prefix="trawl-replay.", dir=arguments.directory))
    print_row("capture", *COLUMNS.values())
    print_row("---", *("--:" for _ in COLUMNS))
    results = []
    with ThreadPoolExecutor(SENSORS) as pool:
        for result in pool.map(
            lambda path: run_capture(path, arguments, work), captures
        ):
            results.append(result)
            if not result.skipped:
                print_row(result.capture, *(result.counts[name] for name in COLUMNS))
    summarize(results, arguments.output)
    if any(result.failures for result in results):
        sys.exit(1)
    shutil.rmtree(work)
    if not any(result.counts["alerts"] for result in results):
        sys.exit("Suricata raised no alert; check the rules with 'suricata -T'")


if __name__ == "__main__":
    main()
