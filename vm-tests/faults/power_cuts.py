"""Updates that are damaged or interrupted: power_cuts.py IMAGE PUBLISHED-UPDATE."""

import json
import sys
from pathlib import Path

from node import TIMEOUT, run, say
from sensor import LAPTOP, Sensor, connect, disk
from servers import Updates, start_proxy


def refuse_damaged_files(sensor, good):
    """Leaves the good update in /var/update."""
    sensor.succeed(
        f"mkdir /var/update; cd /var/update; for name in {' '.join(path.name for path in good.iterdir())}; do curl -fsSO http://{LAPTOP}/updates/$name; done"
    )
    sensor.refuses(
        "tar -c -C /var update | head -c 1000000 | trawl-appliance update --from -",
        "cannot be unpacked",
    )
    sensor.succeed("cd /var/update; echo >>*.efi; cp SHA256SUMS /var/sums")
    sensor.refuses("trawl-appliance update --from /var/update", ".efi is damaged")
    sensor.succeed("cd /var/update; sha256sum *.efi *.hash *.store >SHA256SUMS")
    sensor.refuses("trawl-appliance update --from /var/update", "signature")
    sensor.succeed(
        "cd /var/update; truncate --size=-1 *.efi; cp /var/sums SHA256SUMS; sync"
    )


def main(image, good):
    configuration = connect() | {"proxy": start_proxy(LAPTOP, Path.cwd())}
    server = Updates(LAPTOP)
    server.start()
    with Sensor(disk(image), 32) as sensor:
        sensor.credentials["trawl.config"] = json.dumps(configuration)
        # The power is cut at messages of systemd, which only the last console gets.
        sensor.kernel_parameters = "console=ttyS0,115200"

        def cut_power(when):
            say(f"power cut {when}")
            sensor.crash()
            run("mdir", "-a", "-i", sensor.partition("trawl-esp"), "::EFI/Linux")
            sensor.start()

        sensor.start()
        sensor.wait_for_console("Repartition Root Disk")
        cut_power("while the first boot makes the partitions")
        sensor.scenario("booted --version 1")
        sensor.succeed("echo kept >/var/lib/test; sync")

        server.directory = Path(good)
        refuse_damaged_files(sensor, Path(good))
        for suffix, what in ((".store", "the other slot"), (".efi", "the ESP")):
            server.stall_suffix = suffix
            server.stalled.clear()
            sensor.succeed("systemctl start --no-block trawl-update")
            assert server.stalled.wait(TIMEOUT), sensor.succeed(
                "journalctl -u trawl-update"
            )
            server.stall_suffix = None
            assert "tinyproxy" in server.via, "the update has bypassed the proxy"
            if suffix == ".efi":
                # Waits until the partial file is on the ESP.
                sensor.succeed(
                    "until [ -n \"$(find /boot/EFI/Linux -name '.*' -size +1M)\" ]; do sleep 1; done"
                )
            cut_power(f"while an update writes to {what}")
            sensor.scenario("booted --version 1")
        assert "version 2 is installed" in sensor.succeed(
            "tar -c -C /var update | trawl-appliance update --from - 2>&1"
        )
        cut_power("after the update")
        sensor.wait_for_console("Booting initrd")
        cut_power("in the first of two tries")
        sensor.scenario("booted --version 2")
        sensor.succeed("grep -x kept /var/lib/test")


main(*sys.argv[1:])
