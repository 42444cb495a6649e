"""The commands, pages and exports of a sensor on one machine."""

import socket
import subprocess
import tempfile
import time
from collections.abc import Callable, Iterable, Iterator
from functools import partial
from pathlib import Path

from searches import Subjects, hunt, searches
from sensor import FAR_END, POLICY, Sensor, fetch
from timing import milliseconds
from traffic import MARKED_PORT, Frame

Action = tuple[str, Callable[[], object]]

# The histories take packets in batches.
SETTLE_SECONDS = 3


def send(frames: Iterable[Frame]) -> tuple[str, str]:
    """Gives the frames to the sensor as fast as they can be sent, and returns their period."""

    def now() -> str:
        return time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime())

    began = now()
    with socket.socket(socket.AF_PACKET, socket.SOCK_RAW) as link:
        link.bind((FAR_END, 0))
        for _, frame in frames:
            link.send(frame)
    time.sleep(SETTLE_SECONDS)
    return began, now()


def of_records(sensor: Sensor, log: Path, work: Path) -> Iterator[Action]:
    for search in searches(Subjects.find(sensor.run)):
        yield f"page: {search.name}", partial(fetch, sensor.pages + search.page)
        if search.command:
            yield f"command: {search.name}", partial(sensor.run, *search.command)
    hunting = hunt(sensor.run, work / "indicators.txt")
    yield "`hunt` for 100,000 indicators", partial(sensor.run, *hunting)
    testing = [
        "policy",
        "test",
        "--captures",
        f"--filename={POLICY}",
        f"--events={log}",
    ]
    yield "`policy test` of the log", partial(sensor.run, *testing)


def of_packets(
    sensor: Sensor, standalone: Path, period: tuple[str, str], work: Path
) -> Iterator[Action]:
    def export(wanted: str) -> None:
        with tempfile.TemporaryDirectory(dir=work) as target:
            selection = f"--filter={wanted}", f"--since={period[0]}"
            places = f"--output={sensor.output}", f"--to={target}"
            command = [str(standalone), "export", *selection, *places]
            done = subprocess.run(command, capture_output=True, check=False)
            # 4 is a warning, such as that the history has only the start of a flow.
            if done.returncode != 4:
                done.check_returncode()

    def download(name: str) -> None:
        with tempfile.TemporaryDirectory(dir=work) as target:
            sensor.run("capture", "download", name, f"--output={target}/x.pcapng")

    yield "export of one flow", partial(export, f"tcp port {MARKED_PORT}")
    yield "export of all stored packets", partial(export, "ip")
    past = f"--from={period[0]}", f"--to={period[1]}", "--max-size=1Gi"
    tap = sensor.run("tap", "list", "--output=name").decode().strip().split("/")[-1]
    sensor.run("capture", "create", "past", f"--tap={tap}", *past, "--wait")
    yield "`capture download` of these", partial(download, "past")
    for command in "capture list", "capture describe past", "tap list", "policy list":
        yield (
            f"`{command.removesuffix(' past')}`",
            partial(sensor.run, *command.split()),
        )
    for page in "", "captures", "policies", "health":
        yield f"page: {page or 'start'}", partial(fetch, sensor.pages + page)


def measure(
    sensor: Sensor, standalone: Path, log: Path, frames: Iterable[Frame], work: Path
) -> Iterator[tuple[str, str]]:
    """The title and the cell of each row."""
    period = send(frames)
    packets = of_packets(sensor, standalone, period, work)
    for actions in packets, of_records(sensor, log, work):
        for title, action in actions:
            yield title, f"{milliseconds(action):,.0f}"
