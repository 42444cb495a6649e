"""The searches of the benchmark, as a command, as a page, and as EveBox's nearest request."""

import json
from collections import Counter
from collections.abc import Callable
from dataclasses import dataclass
from pathlib import Path
from urllib.parse import urlencode

# Long enough for every log.
PERIOD = "20000d"


@dataclass
class Subjects:
    """Values that the log has."""

    alert: str
    client: str
    busiest: str
    name: str
    """The rarest name of the newest lookups."""

    @staticmethod
    def find(trawlctl: Callable[..., bytes]) -> "Subjects":
        every = f"--since={PERIOD}", "--output=json"
        alert = json.loads(trawlctl("alerts", *every, "--limit=1"))
        listed = trawlctl("search", *every, "--type=dns", "--limit=500")
        lookups = [json.loads(line) for line in listed.splitlines()]
        resolvers = Counter(one["flow"]["destination"]["ip"] for one in lookups)
        names = Counter(one["details"]["dns"].get("query") for one in lookups)
        return Subjects(
            alert=alert["id"],
            client=alert["flow"]["source"]["ip"],
            busiest=resolvers.most_common()[0][0],
            name=[name for name, _ in names.most_common() if name][-1],
        )


@dataclass
class Search:
    name: str
    command: list[str]
    page: str
    evebox: tuple[str, dict[str, str]] | None = None


def page(path: str, **inputs: str) -> str:
    return f"{path}?{urlencode({'period': PERIOD, **inputs})}"


def records(title: str, evebox: dict[str, str] | None, **inputs: str) -> Search:
    flags = [f"--{key.replace('_', '-')}={value}" for key, value in inputs.items()]
    command = ["search", f"--since={PERIOD}", *flags]
    request = None if evebox is None else ("events", {"size": "100", **evebox})
    return Search(title, command, page("records", **inputs), request)


def searches(of: Subjects) -> list[Search]:
    def text(query: str) -> dict[str, str]:
        return {"query_string": query}

    by_rule = ["alerts", "--by-rule", f"--since={PERIOD}"]
    return [
        Search("alerts by rule", by_rule, page("alerts"), ("alerts", {})),
        records("newest records", {}),
        records("newest alerts", {"event_type": "alert"}, type="alert"),
        records("an address", text(f'"{of.client}"'), address=of.client),
        records("a rare name", text(f'"{of.name}"'), name=of.name),
        records("an absent port", text("dest_port:4444"), port="4444"),
        records("an absent URL", text('"/absent/x"'), url="/absent/x"),
        records("an absent message", text("absent"), message="absent"),
        records("a wide network", None, address="10.0.0.0/8"),
        records(
            "only exclusions",
            text("-dest_port:53 -dest_port:80 -dest_port:443"),
            exclude_port="53,80,443",
        ),
        Search("an alert", ["timeline", of.alert], f"record?id={of.alert}"),
        Search("a host", [], page("host", address=of.client)),
        Search("the resolver", [], page("host", address=of.busiest)),
        Search(
            "the resolver's timeline",
            ["timeline", of.alert, f"--address={of.busiest}"],
            f"record?id={of.alert}&address={of.busiest}",
        ),
    ]


def hunt(trawlctl: Callable[..., bytes], file: Path) -> list[str]:
    """Writes 100,000 indicators into the file, and returns the command that hunts for them."""
    since = f"--since={PERIOD}"
    file.write_text(
        indicators(trawlctl("search", since, "--output=json", "--type=dns"))
    )
    return ["hunt", since, f"--indicators={file}"]


def indicators(lookups: bytes) -> str:
    """The names of these lookups, among indicators of all kinds that no log has."""
    records = map(json.loads, lookups.splitlines())
    names = {one["details"]["dns"].get("query") for one in records} - {None}
    absent = (
        f"bad{number}.example\n198.18.{number // 256}.{number % 256}\n"
        f"2001:db8:{number:x}::/48\nhttp://worse{number}.example/gate\n"
        f"{number * 0x9E3779B97F4A7C15:064x}"
        for number in range(1, 20_001)
    )
    return "\n".join([*names, *absent])
