"""Runs the script of a NixOS test: driver.py DESCRIPTION, which dev/nix/stand-in/test.nix writes.

It needs an empty working directory, and a network namespace that it may change.
"""

import contextlib
import json
import os
import runpy
import shlex
import signal
import sys
from collections.abc import Iterator
from pathlib import Path
from typing import Any

from container import Container
from machine import Machine
from node import Node, retry, run, say

# The default of NixOS for a whole test.
GLOBAL_TIMEOUT = 3600


class Image(Machine):
    """A node that boots the disk which its script has made."""

    def power_on(self) -> None:
        self.disks = {os.environ["NIX_DISK_IMAGE"]: "virtio"}
        super().power_on()


def make_node(name: str, description: dict[str, Any]) -> Node:
    vlans = description["vlans"]
    cables = {interface: f"{name}-{vlan}" for interface, vlan in vlans.items()}
    node: Node
    if description["etc"]:
        node = Container(name, description["etc"], cables)
    else:
        node = Image(Path(name).absolute(), cables)
        node.cores, node.memory_mib = description["cores"], description["memorySize"]
        node.options = shlex.split(" ".join(description["options"]))
        node.has_serial_port = not os.environ.get("WITHOUT_SERIAL_PORT")
        for cable in cables.values():
            run("ip", "tuntap", "add", cable, "mode", "tap")
    for interface, vlan in vlans.items():
        run("ip", "link", "set", cables[interface], "master", f"vlan{vlan}", "up")
    return node


def make_hubs(vlans: set[int]) -> None:
    """A hub gives every frame to every port, and sends none of its own."""
    run("sysctl", "--quiet", "--ignore", "net.ipv6.conf.default.disable_ipv6=1")
    hub = ["type", "bridge", "ageing_time", "0", "mcast_snooping", "0"]
    for vlan in vlans:
        run("ip", "link", "add", f"vlan{vlan}", "up", *hub)


@contextlib.contextmanager
def subtest(name: str) -> Iterator[None]:
    say(f"subtest: {name}")
    yield


def time_out(*_: object) -> None:
    raise TimeoutError(f"the test has not ended within {GLOBAL_TIMEOUT} s")


def main() -> None:
    test = json.loads(Path(sys.argv[1]).read_text())
    make_hubs(
        {vlan for node in test["nodes"].values() for vlan in node["vlans"].values()}
    )
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    signal.signal(signal.SIGALRM, time_out)
    signal.alarm(GLOBAL_TIMEOUT)
    with contextlib.ExitStack() as stack:
        nodes = {
            name: stack.enter_context(make_node(name, description))
            for name, description in test["nodes"].items()
        }
        names = {"machines": list(nodes.values()), "retry": retry, "subtest": subtest}
        runpy.run_path(test["script"], names | nodes)


if __name__ == "__main__":
    main()
