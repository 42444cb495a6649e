"""The commands on capture files, each beside the program that does the same."""

import shlex
import subprocess
from collections.abc import Iterator
from pathlib import Path

from timing import Command, cpu_milliseconds
from traffic import MARKED_ENDS, MARKED_PATH, MARKED_PORT

FILTER = f"tcp port {MARKED_PORT}"
RULE = (
    'alert http any any -> any any (msg:"LOCAL marked"; '
    f'http.uri; content:"{MARKED_PATH.decode()}"; sid:1;)\n'
)
# Stands in for Suricata once, and keeps the settings and the arguments that it gets.
RECORDER = """#!/bin/sh
[ "$1" = -V ] || {{ cp -r . {0} && printf '%s\\n' "$@" >{0}/arguments; }}
exec suricata "$@"
"""


def plain_suricata(analyze: list[str], capture: Path, work: Path) -> Command:
    """Suricata by itself on the file, with the settings of `capture analyze`."""
    settings, recorder = work / "settings", work / "suricata"
    if not settings.exists():
        # Suricata runs without privileges.
        work.chmod(0o711)
        settings.mkdir()
        settings.chmod(0o777)
        recorder.write_text(RECORDER.format(shlex.quote(str(settings))))
        recorder.chmod(0o755)
        Command([*analyze, f"--suricata={recorder}"]).run()
    script = 'suricata "$@" && grep -m1 -o "LOCAL marked" eve.json && rm eve.json'
    arguments = (settings / "arguments").read_text().splitlines()
    return Command(["sh", "-c", script, "sh", *arguments], capture, settings)


def comparisons(
    trawlctl: str, capture: Path, work: Path
) -> Iterator[tuple[str, list[str], Command, bytes]]:
    """A title, the arguments of Trawl, the peer, and what both must print."""
    file, compressed = str(capture), f"{capture}.zst"
    subprocess.run(["zstd", "--quiet", file], check=True)
    tcpdump = Command(["tcpdump", "--count", "-r", file, FILTER])
    matched = tcpdump.run()[1].splitlines()[-1].split()[0]
    yield (
        "`filter test` beside `tcpdump --count`",
        [trawlctl, "filter", "test", FILTER, file],
        tcpdump,
        matched + b" ",
    )
    tshark = ["tshark", "-n", "-q", "-r"]
    summary = ["-z", "io,phs", "-z", "conv,tcp", "-z", "conv,udp"]
    for title, path in ("", file), (" of zstd", compressed):
        yield (
            f"`capture view`{title} beside tshark",
            [trawlctl, "capture", "view", path],
            Command([*tshark, path, *summary]),
            b"UDP",
        )
    yield (
        "`capture follow` beside tshark",
        [trawlctl, "capture", "follow", file, f"--flow=tcp {' '.join(MARKED_ENDS)}"],
        Command([*tshark, file, "-z", f"follow,tcp,ascii,{','.join(MARKED_ENDS)}"]),
        MARKED_PATH,
    )
    openssl = Command(["openssl", "dgst", "-sha256", file])
    yield (
        "`capture verify` beside `openssl dgst`",
        [trawlctl, "capture", "verify", "--no-signature-check", file],
        openssl,
        openssl.run()[1].split()[-1],
    )
    (work / "marked.rules").write_text(RULE)
    analyze = [trawlctl, "capture", "analyze", f"--rules={work}/marked.rules", file]
    yield (
        "`capture analyze` beside `suricata -r`",
        analyze,
        plain_suricata(analyze, capture, work),
        b"LOCAL marked",
    )


def measure(trawlctl: str, capture: Path, work: Path) -> Iterator[tuple[str, str]]:
    """The title and the cell of each row."""
    for title, arguments, peer, expected in comparisons(trawlctl, capture, work):
        own, of_peer = cpu_milliseconds([Command(arguments), peer], expected)
        yield title, f"{own:,.0f} ({of_peer / own:,.2f})"
