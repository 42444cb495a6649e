"""The console names the cause of each mistake: bad_input.py JOINING-IMAGE EMBEDDED-IMAGE."""

import json
import shlex
import sys
from pathlib import Path

from node import run
from sensor import ADDRESS, LAPTOP, REPOSITORY, Sensor, connect, disk, embedded_example
from servers import K3s

SNAKE_OIL = "/usr/share/ovmf/PkKek-1-snakeoil"
# enp0s16 and enp0s17, with a cable between them.
LOOP = """
-netdev hubport,id=a,hubid=0 -device virtio-net-pci,netdev=a,addr=10,romfile=,disable-legacy=on,iommu_platform=on
-netdev hubport,id=b,hubid=0 -device virtio-net-pci,netdev=b,addr=11,romfile=
"""


def unsigned(image):
    with Sensor(image, 4, secure_boot=True) as sensor:
        sensor.start()
        sensor.wait_for_console("Access Denied")


def small_disk_without_configuration(image):
    """The daemon still captures, also in the lockdown of Secure Boot."""
    run(*f"openssl pkey -in {SNAKE_OIL}.key -passin pass:snakeoil -out db.key".split())
    run(REPOSITORY / "images/sign", "db.key", f"{SNAKE_OIL}.pem", image, "signed.raw")
    with Sensor(Path("signed.raw"), 4, secure_boot=True) as sensor:
        sensor.options = LOOP.split()
        sensor.start()
        sensor.wait_for_console(
            "too small: it has 4 GiB and needs 21 GiB",
            "not found; create trawl.json",
            "enp0s4 ",
        )
        sensor.succeed("journalctl -k | grep 'Secure boot enabled'")
        sensor.scenario("capture --interface enp0s16 --cable enp0s17 --mode zero-copy")


def wrong_interface_and_token(image, network):
    configuration = network | {"server": f"https://{LAPTOP}:6443", "token": "wrong"}
    with Sensor(image, 32) as sensor:
        sensor.configure(configuration | {"management": {"interface": "enp9s0"}})
        sensor.start()
        sensor.wait_for_console("there is no interface enp9s0; put one of these")
        corrected = shlex.quote(json.dumps(configuration))
        sensor.succeed(
            f"mount -o remount,rw /config; echo {corrected} >/config/trawl.json"
        )
        sensor.reboot()
        sensor.wait_for_console(
            "enp0s3 has 192.0.2.5", "https://192.0.2.1:6443 is unreachable"
        )
        K3s(LAPTOP, Path.cwd()).start()
        sensor.wait_for_console("refuses the token; run")


def small_machine_and_wrong_port(image, network):
    """The owner can log in to correct them."""
    with Sensor(image, 32) as sensor:
        sensor.memory_mib = 3072
        sensor.configure(
            embedded_example() | network | {"firewall": {"tcpPorts": [9100, 70000]}}
        )
        sensor.start()
        sensor.wait_for_console(
            "this machine is too small for Suricata: it needs",
            "firewall.tcpPorts[1]: must be a port from 1 to 65535",
            "trawlctl connect",
        )
        sensor.wait_for_unit("sshd.service")
        run(
            "ssh",
            "-oStrictHostKeyChecking=accept-new",
            f"root@{ADDRESS}",
            "iptables --list-rules trawl-ports | grep 9100",
        )


def main(joining, embedded):
    network = connect()
    unsigned(joining)
    small_disk_without_configuration(joining)
    wrong_interface_and_token(joining, network)
    small_machine_and_wrong_port(embedded, network)


main(*map(disk, sys.argv[1:]))
