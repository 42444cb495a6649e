"""An embedded sensor, as its owner sees it from a laptop: $HOME and $PATH are those of that laptop."""

import json
import re
import secrets
import shlex
import socket
import struct
import subprocess
import threading
import time
from collections.abc import Callable
from datetime import datetime, timedelta
from pathlib import Path

from cables import REPOSITORY, connect, disk
from machine import TIMEOUT, Machine, run, say
from servers import Time

LAPTOP, SENSOR = "192.0.2.1", "192.0.2.5"
RULE = b'alert udp any any -> any 6666 (msg:"datagram to the test port"; dsize:>0; priority:1; sid:1000002; rev:1;)'
DETECTING = "the tap mirror is Active, and the policy alerts is Armed"
AVAILABLE = "operator, gateway and worker are available"
KUBECTL = "kubectl --request-timeout 60s --namespace trawl-system"


def example() -> dict:
    """The trawl.json that an image comes with, for this machine and a site without the internet."""
    configuration = json.loads(
        (REPOSITORY / "images/examples/embedded.json").read_text()
    ) | connect(LAPTOP, SENSOR, 24)
    configuration["management"]["ntp"] = [LAPTOP]
    configuration["tap"]["interface"] = "enp0s4"
    configuration["policy"] |= {"duration": "5s"}
    return configuration | {
        "sshKeys": [(Path.home() / "key.pub").read_text().strip()],
        "rules": {"source": "file"},
    }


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


def copy_rules(sensor: Machine) -> None:
    sensor.succeed(f"echo {shlex.quote(RULE.decode())} | trawl-appliance rules -")


def connect_command(sensor: Machine) -> str:
    sensor.wait_for_console(f"trawlctl connect {SENSOR} --fingerprint SHA256:")
    return re.findall(
        r"trawlctl connect \S+ --fingerprint SHA256:\S{43}", sensor.console()
    )[-1]


def wait_for_object(name: str, is_wanted: Callable[[dict], bool]) -> dict:
    """Asks from the laptop, because a start of kubectl takes an emulated CPU many seconds."""
    deadline = time.monotonic() + 3 * TIMEOUT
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


def download(job: str) -> bytes:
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


def stick_to_capture(directory: Path, image: str) -> None:
    manual = (REPOSITORY / "docs/appliance.md").read_text()
    first, second = re.findall(r"^trawlctl .*", manual, re.MULTILINE)[:2]
    with Machine(directory, disk(image), 4) as sensor:
        sensor.disks["disk"] = "usb"
        sensor.add_disk("internal", 32)
        sensor.configure(example() | {"install": {"disk": "/dev/vda"}})
        sensor.start()
        sensor.wait_for_console("installed on /dev/vda; when the machine is off")
        sensor.wait_for_shutdown()

        del sensor.disks["disk"]
        start_traffic()
        sensor.start()
        # The manual has the fingerprint of another sensor.
        command = connect_command(sensor)
        assert command[:-43] == first[:-43], first
        refused = subprocess.run(
            shlex.split(first), capture_output=True, text=True, check=False
        )
        assert refused.returncode != 0 and command[-43:] in refused.stderr, refused
        copy_rules(sensor)
        sensor.wait_for_console("not synchronized")
        Time(LAPTOP).start()
        sensor.wait_for_console(DETECTING, AVAILABLE)
        type_command(command)
        type_command(second)
        assert b"everyday traffic" in (Path.home() / second.split()[-1]).read_bytes()
        capture_an_alert()
        sensor.check_network_policies()
        say(sensor.wait_until("trawl-appliance status"))

        say("400 days later, without a time server")
        sensor.shut_down()
        run(
            "iptables",
            "--append",
            "INPUT",
            "--protocol",
            "udp",
            "--dport",
            "123",
            "--jump",
            "DROP",
        )
        sensor.clock_offset = timedelta(days=400)
        sensor.start()
        sensor.wait_for_console(DETECTING, AVAILABLE)
        status = sensor.succeed("! trawl-appliance status")
        assert re.search(r"^PROBLEM clock ", status, re.MULTILINE) and re.search(
            r"^ok +certificate", status, re.MULTILINE
        ), status
        type_command(command)
        capture_an_alert()


def wrong_first_clock(directory: Path, image: str) -> None:
    """The capture under the wrong clock uses up the hourly limit of the policy, which must not last for years."""
    configuration = example()
    configuration["policy"]["maxCapturesPerHour"] = 1
    with Machine(directory, disk(image), 32) as sensor:
        sensor.configure(configuration)
        sensor.clock_offset = timedelta(days=3 * 365)
        start_traffic()
        sensor.start()
        command = connect_command(sensor)
        copy_rules(sensor)
        sensor.wait_for_console("not synchronized", DETECTING, AVAILABLE)
        type_command(command)
        earlier = capture_an_alert()

        say("a time server sets the clock back by three years")
        Time(LAPTOP).start()
        sensor.succeed("systemctl restart systemd-timesyncd")
        sensor.wait_until(f"[ $(date +%s) -lt {int(time.time()) + 86400} ]")
        wait_for_object("pods", has_no_future_containers)
        sensor.wait_until("trawl-appliance status")
        capture_an_alert()
        download(earlier)
        say(sensor.wait_until("trawl-appliance status"))

        # Stands for a first clock that is behind, since systemd does not boot with a date before its own release.
        say("the clock is set forward by eleven years")
        sensor.succeed("systemctl stop systemd-timesyncd; date --set '11 years'")
        sensor.wait_until(f"trawl-appliance status | grep '{DETECTING}'")
        type_command(command)
        capture_an_alert()
