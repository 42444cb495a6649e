"""Disks and USB sticks: what is refused, what is corrected, and what is erased."""

import json
import sys
import time
from datetime import timedelta

from node import run, say
from sensor import Sensor, connect, disk


def plug_stick(sensor: Sensor, configuration: dict) -> None:
    stick = sensor.add_disk("stick", 0.1, "usb")
    run("mformat", "-i", stick, "-F", "::")
    run(
        "mcopy",
        "-i",
        stick,
        "-",
        "::trawl.json",
        input=json.dumps(configuration).encode(),
    )


def refuse_targets(sensor: Sensor) -> None:
    """/dev/vda is empty, /dev/vdb too small, and /dev/vdc gets a file."""
    sensor.succeed(
        "mkfs.vfat /dev/vdc; mount --mkdir /dev/vdc /run/other; echo kept >/run/other/file"
    )
    sensor.refuses(
        "trawl-appliance install /dev/vdc --overwrite",
        "is in use: it is mounted at /run/other",
    )
    sensor.succeed("umount /run/other")
    for target, words in (
        ("vdc", "has data (vfat)"),
        ("vdb", "too small"),
        ("vdx", "there is no disk"),
        ("sda", "runs from"),
        ("sda1", "partition"),
    ):
        sensor.refuses(f"trawl-appliance install /dev/{target}", words)
    assert (
        sensor.succeed(
            "mount /dev/vdc /run/other; cat /run/other/file; umount /run/other"
        )
        == "kept\n"
    )


def install_unattended(image: str, configuration: dict) -> None:
    with Sensor(disk(image), 4) as sensor:
        sensor.disks["disk"] = "usb"
        sensor.add_disk("internal", 32)
        sensor.configure(configuration | {"install": {"disk": "/dev/vda"}})
        sensor.start()
        sensor.wait_for_console("installed on /dev/vda; when the machine is off")
        sensor.wait_for_shutdown()

        del sensor.disks["disk"]
        sensor.start()
        sensor.wait_for_console("this is sensor-1", "the state partition is mounted")


def main(image: str) -> None:
    configuration = connect() | {
        "server": "https://192.0.2.1:6443",
        "token": "unused",
    }
    install_unattended(image, configuration)
    with Sensor(disk(image), 4) as sensor:
        sensor.disks["disk"] = "sata"
        sensor.start()
        sensor.wait_for_console("Trawl: its disk was not found")
        sensor.crash()

        sensor.disks["disk"] = "usb"
        for name, gib in (("internal", 32), ("data", 8), ("other", 32)):
            sensor.add_disk(name, gib)
        sensor.configure(configuration | {"management": {"interface": "enp9s0"}})
        sensor.start()
        sensor.wait_for_console("there is no interface enp9s0")
        refuse_targets(sensor)
        sensor.succeed("mkfs.ext4 -q /dev/vda")
        say(sensor.succeed("trawl-appliance install /dev/vda --overwrite"))

        del sensor.disks["disk"]
        corrected = configuration | {"dataDisk": "/dev/vdb"}
        plug_stick(sensor, corrected)
        sensor.clock_offset = timedelta(days=3 * 365)
        sensor.reboot()
        sensor.wait_for_console(
            "trawl.json was taken from the USB stick",
            "enp0s3 has 192.0.2.5",
            "/dev/vdb has history and captures",
        )
        sensor.succeed(
            "journalctl -u trawl-first-boot | grep 'taken from the USB stick'; grep enp9s0 /config/trawl.previous.json"
        )
        sensor.succeed(
            "systemctl is-active trawl-captured; findmnt /var/lib/trawl/history | grep vdb"
        )
        sensor.succeed("echo kept | tee /var/lib/trawl/captures/file /var/lib/file")
        sensor.succeed(
            "findmnt /var/lib/trawl/archive | grep vdb && touch /var/lib/trawl/archive/file"
        )

        sensor.shutdown()
        plug_stick(
            sensor, corrected | {"install": {"disk": "/dev/vdc", "overwrite": True}}
        )
        sensor.clock_offset = timedelta()
        sensor.start()
        sensor.wait_for_console("its field install could erase data")
        assert int(sensor.succeed("date +%s")) < time.time() + 60, (
            "a correction of the firmware's clock is undone"
        )
        assert sensor.succeed(
            "cat /var/lib/trawl/captures/file /var/lib/file"
        ).split() == ["kept", "kept"]

        own = corrected | {"usb": False, "history": {"size": "1Gi", "encrypted": True}}
        sensor.succeed(
            f"mount -o remount,rw /config; echo '{json.dumps(own)}' >/config/trawl.json; sync"
        )
        sensor.refuses("trawl-appliance reset sensor-2", "nothing was erased")
        sensor.shut_down_by("trawl-appliance reset sensor-1")
        plug_stick(sensor, corrected | {"name": "sensor-2"})
        sensor.start()
        sensor.wait_for_console(
            "this is sensor-1",
            "the state partition is mounted",
            "/dev/vdb has history and captures",
        )
        sensor.succeed(
            "[ ! -e /var/lib/file ] && [ ! -e /var/lib/trawl/captures/file ]"
        )
        sensor.succeed("[ ! -e /var/lib/trawl/archive/file ]")
        sensor.wait_until_succeeds("test -s /run/trawl/history.key")


main(sys.argv[1])
