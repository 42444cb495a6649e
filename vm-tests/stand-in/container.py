"""A node that boots no disk image: systemd runs its units in a container."""

import os
import subprocess
from pathlib import Path

from node import Node, run

SCRIPT = Path(__file__).with_name("container")


class Container(Node):
    """`cables` has the name of the far end for each interface."""

    def __init__(self, name: str, etc: str, cables: dict[str, str]) -> None:
        super().__init__(name)
        self.etc = etc
        namespace = f"trawl-container-{name}"
        run("ip", "netns", "add", namespace)
        for interface, cable in cables.items():
            peer = ["peer", "name", interface, "netns", namespace]
            run("ip", "link", "add", cable, "type", "veth", *peer)

    def power_on(self) -> None:
        assert "NIX_DISK_IMAGE" not in os.environ, (
            f"on NixOS, {self.name} would take the disk of another machine"
        )
        run(SCRIPT, "start", self.name, self.etc)

    def crash(self) -> None:
        run(SCRIPT, "stop", self.name)
        self.booted = False

    def run_shell(self, line: str) -> tuple[int, bytes, bytes]:
        result = subprocess.run(
            [SCRIPT, "in", self.name, "bash", "-c", line],
            stdin=subprocess.DEVNULL,
            capture_output=True,
            check=False,
        )
        return result.returncode, result.stdout, result.stderr
