"""What the tests share: the cables of a machine, and its image."""

from pathlib import Path

from machine import run

REPOSITORY = Path(__file__).resolve().parents[2]


def connect(gateway: str, address: str, prefix: int) -> dict:
    """Makes the tap devices, and returns a trawl.json for the far end of `lan`."""
    run("ip", "link", "set", "lo", "up")
    for tap in ("lan", "cable"):
        run("ip", "tuntap", "add", tap, "mode", "tap")
        run("ip", "link", "set", tap, "addrgenmode", "none", "up")
    run("ip", "address", "add", f"{gateway}/{prefix}", "dev", "lan")
    return {
        "name": "sensor-1",
        "management": {
            "interface": "enp0s3",
            "address": f"{address}/{prefix}",
            "gateway": gateway,
        },
    }


def disk(image: str) -> Path:
    return next(
        path
        for path in Path(image).glob("*.raw")
        if not path.name.endswith((".hash.raw", ".store.raw"))
    )
