"""A sensor keeps working and deletes nothing when its clock is wrong: clock.py EMBEDDED-IMAGE."""

import contextlib
import json
import re
import secrets
import shlex
import socket
import struct
import subprocess
import sys
import threading
import time
from collections.abc import Callable, Iterator
from datetime import datetime, timedelta
from pathlib import Path

from node import TIMEOUT, run, say
from sensor import ADDRESS, LAPTOP, Sensor, connect, disk, embedded_example
from servers import Time

RULE = b'alert udp any any -> any 6666 (msg:"datagram to the test port"; dsize:>0; priority:1; sid:1000002; rev:1;)'
DETECTING = "the tap mirror is Active, and the policy alerts is Armed"
AVAILABLE = "operator, gateway and worker are available"
KUBECTL = "kubectl --request-timeout 60s --namespace trawl-system"


def send(port: int, payload: bytes) -> None:
    """A datagram of a new flow, into the mirror cable."""
    udp = (
        struct.pack("!HHHH", 1024 + secrets.randbelow(60000), port, 8 + len(payload), 0)
        + payload
    )
    header = struct.pack(
        "!BxH4xBB2x4s4s",
        0x45,
        20 + len(udp),
        64,
        17,
        bytes([10, 9, 0, 1]),
        bytes([10, 9, 0, 2]),
    )
    checksum = 0xFFFF - sum(struct.unpack("!10H", header)) % 0xFFFF
    with socket.socket(socket.AF_PACKET, socket.SOCK_RAW) as cable:
        cable.bind(("cable", 0))
        cable.send(
            bytes.fromhex("020000000002 020000000001 0800")
            + header[:10]
            + struct.pack("!H", checksum)
            + header[12:]
            + udp
        )


def start_traffic() -> None:
    def forever() -> None:
        while True:
            send(9000, b"everyday traffic of the office")
            time.sleep(1)

    threading.Thread(target=forever, daemon=True).start()


def type_command(command: str) -> None:
    say(f"$ {command}")
    run(*shlex.split(command), cwd=Path.home())


def copy_rules(sensor: Sensor) -> None:
    sensor.succeed(f"echo {shlex.quote(RULE.decode())} | trawl-appliance rules -")


def connect_command(sensor: Sensor) -> str:
    sensor.wait_for_console(f"trawlctl connect {ADDRESS} --fingerprint SHA256:")
    return re.findall(
        r"trawlctl connect \S+ --fingerprint SHA256:\S{43}", sensor.get_console_log()
    )[-1]


def wait_for_object(name: str, is_wanted: Callable[[dict], bool]) -> dict:
    """Asks from the laptop, because a start of kubectl takes an emulated CPU many seconds."""
    deadline = time.monotonic() + 2 * TIMEOUT
    while True:
        answer = subprocess.run(
            [*KUBECTL.split(), "get", name, "--output=json"],
            capture_output=True,
            check=False,
        )
        if answer.returncode == 0 and is_wanted(found := json.loads(answer.stdout)):
            return found
        assert time.monotonic() < deadline, answer
        time.sleep(10)


def last_capture() -> str:
    policy = wait_for_object("capturepolicy/alerts", lambda found: "status" in found)
    return policy["status"].get("lastCaptureRef", {}).get("name", "")


def capture_an_alert() -> str:
    """Returns the name of the capture. Alerts are repeated, because pods may restart after the clock was set."""
    mark = secrets.token_hex(16).encode()
    earlier, deadline = last_capture(), time.monotonic() + 2 * TIMEOUT
    while (job := last_capture()) == earlier:
        assert time.monotonic() < deadline, "an alert starts no capture"
        send(6666, mark)
        time.sleep(30)
    status = wait_for_object(
        f"capturejob/{job}",
        lambda found: found.get("status", {}).get("phase") in ("Completed", "Failed"),
    )["status"]
    assert status["phase"] == "Completed", status
    assert mark in download(job), f"{job} lacks the datagram that raised its alert"
    return job


def is_downloadable(job: dict) -> bool:
    return any(
        (condition["type"], condition["status"]) == ("Downloadable", "True")
        for condition in job["status"]["conditions"]
    )


def download(job: str) -> bytes:
    wait_for_object(f"capturejob/{job}", is_downloadable)
    name = f"{secrets.token_hex(4)}.pcapng"
    type_command(f"trawlctl capture download {job} -o {name}")
    return (Path.home() / name).read_bytes()


def has_no_future_containers(pods: dict) -> bool:
    starts = [
        container["state"]["running"]["startedAt"]
        for pod in pods["items"]
        for container in pod["status"].get("containerStatuses", [])
        if "running" in container["state"]
    ]
    return all(
        datetime.fromisoformat(start).timestamp() < time.time() + 60 for start in starts
    )


def are_available(deployments: dict) -> bool:
    return all(
        deployment["status"].get("availableReplicas", 0)
        >= deployment["spec"]["replicas"]
        for deployment in deployments["items"]
    )


def alerts() -> set[str]:
    """Waits until a search finds any."""
    deadline = time.monotonic() + TIMEOUT
    while True:
        command = ["trawlctl", "alerts", "--rule=1000002", "--output=json"]
        answer = subprocess.run(command, capture_output=True, check=False)
        if answer.stdout:
            return {json.loads(line)["id"] for line in answer.stdout.splitlines()}
        assert time.monotonic() < deadline, answer
        time.sleep(10)


def stored(sensor: Sensor) -> set[str]:
    """Captures, files of the archive and the history, and days of observations wherever they are."""
    # A tap has a resume file only while one of its archived flows is open.
    script = """cd /var/lib/trawl
    find captures -name '*.pcapng' | grep .
    find archive -type f ! -name 'clock.*' ! -name '*.resume*' | grep .
    find history -name '*.segment' | grep .
    find search* -maxdepth 2 -name '2???????' -printf '%f\\n' | grep ."""
    return set(sensor.wait_until_succeeds(script).split())


@contextlib.contextmanager
def nothing_deleted(sensor: Sensor, title: str) -> Iterator[None]:
    say(title)
    before = stored(sensor)
    yield
    lost = before - stored(sensor)
    assert not lost, lost


def restart(sensor: Sensor, days_ahead: int) -> None:
    sensor.shutdown()
    sensor.clock_offset = timedelta(days=days_ahead)
    sensor.start()
    # Back at the right time, the policy's hourly limit is still used up.
    sensor.wait_for_console("the tap mirror is Active", AVAILABLE)
    type_command(connect_command(sensor))
    # The console does not report on every Deployment, such as trawl-mirror.
    wait_for_object("deployments", are_available)


def main(image: str) -> None:
    configuration = embedded_example() | connect()
    del configuration["history"]
    configuration["management"]["ntp"] = [LAPTOP]
    # The capture under a wrong clock uses up the hourly limit, which must not last for years.
    configuration["policy"] = {
        "duration": "5s",
        "maxCapturesPerHour": 1,
    }
    with Sensor(disk(image), 32) as sensor:
        sensor.configure(configuration)
        sensor.clock_offset = timedelta(days=3 * 365)
        start_traffic()
        sensor.start()
        command = connect_command(sensor)
        copy_rules(sensor)
        sensor.wait_for_console("not synchronized", DETECTING, AVAILABLE)
        type_command(command)
        earlier = capture_an_alert()

        with nothing_deleted(
            sensor, "a time server sets the clock back by three years"
        ):
            Time(LAPTOP).start()
            sensor.succeed("systemctl restart systemd-timesyncd")
            sensor.wait_until_succeeds(
                f"[ $(date +%s) -lt {int(time.time()) + 86400} ]"
            )
            wait_for_object("pods", has_no_future_containers)
            wait_for_object("deployments", are_available)
            print(sensor.wait_until_succeeds("trawl-appliance status"))
            job, found = capture_an_alert(), alerts()
            download(earlier)

        with nothing_deleted(sensor, "a start 400 days ahead, without a time server"):
            run("iptables", "-A", "INPUT", "-p", "udp", "--dport", "123", "-j", "DROP")
            restart(sensor, 400)
            capture_an_alert()
            # The operator has seen the deadline pass.
            wait_for_object(f"capturejob/{job}", lambda job: not is_downloadable(job))
            status = sensor.fail("trawl-appliance status")
            for line in ("^PROBLEM clock ", "^ok +certificate", "expiry is postponed"):
                assert re.search(line, status, re.MULTILINE), status

        # Stands for a first clock that is behind, since systemd does not boot with a date before its own release.
        with nothing_deleted(sensor, "the clock is set forward by eleven years"):
            sensor.succeed("systemctl stop systemd-timesyncd; date --set '11 years'")
            sensor.wait_until_succeeds(
                f"(trawl-appliance status || true) | grep '{DETECTING}'"
            )
            type_command(command)
            capture_an_alert()

        with nothing_deleted(sensor, "a start twelve years earlier, at the right time"):
            restart(sensor, 0)
            assert found <= alerts(), found
            download(job)


main(sys.argv[1])
