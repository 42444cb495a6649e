"""Replays one capture to a new Suricata and a new Trawl, and exports their alerts.

main.py runs this in the capture's directory, as the first process of new network,
mount and PID namespaces. The link and all programs end with it.
"""

import json
import os
import re
import socket
import struct
import subprocess
import sys
import time
from collections.abc import Callable
from pathlib import Path

from frames import Frame, read_frames

ROOT = Path(__file__).resolve().parents[2]
SENDER, RECEIVER = "sender0", "suricata0"
ETH_P_ALL, SO_TIMESTAMPNS = 3, 35
MIN_PAUSE = 0.001
# A large rule set takes minutes to load.
START_TIMEOUT = 600
SETTINGS = {
    "{threads}": "1",
    "{flow-mib}": "320",
    "{stream-mib}": "320",
    "{reassembly-mib}": "448",
    "{http-mib}": "448",
    "{defrag-mib}": "64",
    "{flow-buckets}": "16384",
    "{extra-types}": "",
    "ring-size: 16384": "ring-size: 4096",
    "defrag: yes": "defrag: no",
    "\noutputs:": "\noutputs:\n  - pcap-log: {enabled: yes, filename: log.pcap, limit: 1gb, conditional: alerts}",
}


def create_link(mtu: int) -> None:
    # Otherwise the kernel sends frames of its own.
    if (ipv6 := Path("/proc/sys/net/ipv6/conf/default/disable_ipv6")).exists():
        ipv6.write_text("1")
    for command in (
        "mount -t sysfs sysfs /sys",
        f"ip link add {SENDER} type veth peer name {RECEIVER}",
        f"ip link set {SENDER} mtu {mtu} up",
        f"ip link set {RECEIVER} mtu {mtu} up",
    ):
        subprocess.run(command.split(), check=True)


def write_configuration() -> None:
    text = (ROOT / "crates/adapters/analyzer/config/suricata.yaml").read_text()
    for name, value in SETTINGS.items():
        text = text.replace(name, value)
    Path("suricata.yaml").write_text(text)
    Path("rule-files.yaml").write_text("%YAML 1.1\n---\nrule-files: []")
    Path("site.yaml").write_text("%YAML 1.1\n---\nunix-command.enabled: no")
    policies = (
        (ROOT / f"deploy/samples/capturepolicy-{name}.yaml").read_text()
        for name in ("suricata", "low-severity")
    )
    Path("policy.yaml").write_text("---\n".join(policies))


def read(name: str) -> str:
    return Path(name).read_text(errors="replace")


def wait_until(condition: Callable[[], bool], seconds: float) -> bool:
    deadline = time.monotonic() + seconds
    while not (is_met := condition()) and time.monotonic() < deadline:
        time.sleep(0.1)
    return is_met


def start(
    log: str, command: list[str], is_ready: Callable[[], bool]
) -> subprocess.Popen[bytes]:
    with open(log, "wb") as output:
        program = subprocess.Popen(command, stdout=output, stderr=output)
    wait_until(lambda: program.poll() is not None or is_ready(), START_TIMEOUT)
    if program.poll() is not None or not is_ready():
        sys.exit(f"{command[0]} has not started: {read(log)[-500:]}")
    return program


def start_trawl(binaries: str) -> list[subprocess.Popen[bytes]]:
    unit = (ROOT / "deploy/systemd/trawl-captured.service").read_text()
    os.environ.update(re.findall(r"^Environment=(\w+)=(.*)", unit, re.MULTILINE))
    del os.environ["TRAWL_ARCHIVE_KEY"]
    os.environ["XDG_STATE_HOME"] = str(Path.cwd() / "state")
    # The directory's own path can be too long for a socket.
    address = "--socket=/proc/1/cwd/captured.sock"
    serve = [f"{binaries}/trawl-captured", "serve", "--socket-group=0", address]
    serve += [f"--archive-dir={Path.cwd()}/archive", "--archive-keep-free=16Mi"]
    watch = [f"{binaries}/trawl-standalone", "-i", RECEIVER, "-o", "trawl", address]
    watch += ["--policy=policy.yaml", "--eve=eve.json", "--log-level=info"]
    return [
        start("captured.log", serve, Path("captured.sock").exists),
        start("standalone.log", watch, lambda: "watching" in read("standalone.log")),
    ]


def send(frames: list[Frame], max_pause: float) -> list[int]:
    """Returns the kernel's timestamp of each frame, which all receivers share."""
    stamps, timespec = [], struct.Struct("ll")
    with (
        socket.socket(socket.AF_PACKET, socket.SOCK_RAW) as sender,
        socket.socket(socket.AF_PACKET, socket.SOCK_RAW) as receiver,
    ):
        sender.bind((SENDER, 0))
        receiver.bind((RECEIVER, ETH_P_ALL))
        receiver.setsockopt(socket.SOL_SOCKET, SO_TIMESTAMPNS, 1)
        receiver.settimeout(10)
        # The window of an alert begins before its flow, and should be recorded.
        time.sleep(1.5)
        for previous, frame in zip(frames[:1] + frames, frames):
            pause = (frame.stamp_ns - previous.stamp_ns) / 10**9
            time.sleep(max(MIN_PAUSE, min(pause, max_pause)))
            sender.send(frame.data)
            _, [(_, _, stamp)], _, _ = receiver.recvmsg(
                1, socket.CMSG_SPACE(timespec.size)
            )
            seconds, nanoseconds = timespec.unpack(stamp)
            stamps.append(seconds * 10**9 + nanoseconds)
    return stamps


def analyzed_frames() -> int:
    counts = re.findall(r'"decoder":\{"pkts":(\d+)', read("eve.json"))
    return max(map(int, counts), default=0)


def replay(capture: str, rules: str, binaries: str, suricata: str, pause: str) -> None:
    frames = read_frames(Path(capture))
    create_link(max(1500, *(len(frame.data) for frame in frames)))
    write_configuration()
    options = "--af-packet -c ./suricata.yaml -l . --set=stats.interval=1 -S"
    command = [suricata, *options.split(), rules]
    analyzer = start(
        "suricata.log", command, lambda: "Engine started" in read("suricata.log")
    )
    trawl = start_trawl(binaries)
    Path("stamps.json").write_text(json.dumps(send(frames, float(pause))))
    if not wait_until(lambda: analyzed_frames() >= len(frames), 60):
        sys.exit(f"Suricata has analyzed {analyzed_frames()} of {len(frames)} frames")
    # It raises the alerts of open flows when it stops.
    analyzer.terminate()
    analyzer.wait(60)
    alerts = {
        line for line in read("eve.json").split("\n") if '"event_type":"alert"' in line
    }
    # An alert that Trawl ignores never gets an outcome.
    wait_until(lambda: read("standalone.log").count('"archived":') >= len(alerts), 15)
    with open("export.log", "wb") as log:
        export = [
            f"{binaries}/trawl-standalone",
            "export",
            "-o",
            "trawl",
            "--since=30d",
        ]
        subprocess.run(
            export, stdout=log, stderr=log, check=False, timeout=120 + len(alerts)
        )
    if any(program.poll() is not None for program in trawl):
        sys.exit("a program of Trawl has exited")


if __name__ == "__main__":
    if os.getpid() != 1:
        sys.exit("run dev/bench evidence --captures instead")
    replay(*sys.argv[1:])
