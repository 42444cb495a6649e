"""Seeded EVE logs of Suricata that cover the last day: an office, and a scan."""

import random
import time
from collections.abc import Iterator
from itertools import count, islice
from pathlib import Path

DAY_SECONDS = 86_400
# Stands for the time of its line.
NOW = "@"
RESOLVER = "10.0.0.53"


def ends(chance: random.Random, client: str, server: str, port: int) -> str:
    return (
        f'"flow_id":{chance.getrandbits(50)},"src_ip":"{client}",'
        f'"src_port":{chance.randrange(32768, 61000)},"dest_ip":"{server}",'
        f'"dest_port":{port},"proto":"{"UDP" if server == RESOLVER else "TCP"}"'
    )


def record(kind: str, flow: str, details: str) -> str:
    return (
        f'{{"timestamp":"{NOW}","event_type":"{kind}",{flow},"{kind}":{{{details}}}}}\n'
    )


def connection(flow: str, size: int) -> str:
    details = (
        f'"pkts_toserver":{size // 3000 + 1},"pkts_toclient":{size // 1400 + 1},'
        f'"bytes_toserver":{size // 20 + 70},"bytes_toclient":{size},'
        f'"start":"{NOW}","end":"{NOW}","age":0,"state":"closed","reason":"timeout"'
    )
    return record("flow", flow, details)


def alert(flow: str, rule: int) -> str:
    details = (
        f'"action":"allowed","gid":1,"signature_id":{9_000_000 + rule},"rev":1,'
        f'"signature":"LOCAL rule {rule}","category":"Misc activity","severity":3'
    )
    return record("alert", flow, details)


def lookup(flow: str, name: str, address: str) -> list[str]:
    asked = f'"rrname":"{name}","rrtype":"A"'
    common = f'"version":3,"rcode":"NOERROR","queries":[{{{asked}}}]'
    answers = f'"answers":[{{{asked},"ttl":300,"rdata":"{address}"}}]'
    return [
        record("dns", flow, f'"type":"request",{common}'),
        record("dns", flow, f'"type":"response",{common},{answers}'),
        connection(flow, 120),
    ]


def office() -> Iterator[str]:
    """5,000 hosts visit 50,000 names of skewed popularity. One visit in 200 has an alert."""
    chance = random.Random(3)
    for visit in count():
        host, site = chance.randrange(5000), int(50_000 ** chance.random())
        client = f"10.1.{host // 250}.{host % 250 + 1}"
        server = f"198.19.{site // 250}.{site % 250 + 1}"
        name = f"www{site}.site{site % 977}.example"
        yield from lookup(ends(chance, client, RESOLVER, 53), name, server)
        flow = ends(chance, client, server, 443 if visit % 5 else 80)
        if visit % 5:
            yield record("tls", flow, f'"sni":"{name}","version":"TLS 1.3"')
        else:
            request = f'"hostname":"{name}","url":"/page/{visit:x}","http_method":"GET"'
            yield record("http", flow, f'{request},"status":200')
        if visit % 200 == 0:
            yield alert(flow, int(300 ** chance.random()))
        yield connection(flow, int(500 * 4000 ** chance.random()))


def scan() -> Iterator[str]:
    """One host asks for a new name or probes a new address in nearly every record."""
    chance, scanner = random.Random(4), "10.1.0.1"
    for probe in count():
        target = f"10.{64 + probe // 65536 % 64}.{probe // 256 % 256}.{probe % 256}"
        flow = ends(chance, scanner, target, chance.randrange(5000, 6000))
        if probe % 20 == 0:
            asking = ends(chance, scanner, RESOLVER, 53)
            yield from lookup(asking, f"{probe:x}.tunnel.example", target)
            yield alert(flow, probe % 7)
        yield connection(flow, 60)


def write(path: Path, records: Iterator[str], lines: int) -> None:
    start, second, prefix = int(time.time()) - DAY_SECONDS, -1, ""
    with path.open("w") as file:
        for number, line in enumerate(islice(records, lines)):
            passed, micros = divmod(DAY_SECONDS * 10**6 * number // lines, 10**6)
            if passed != second:
                second = passed
                prefix = time.strftime("%Y-%m-%dT%H:%M:%S", time.gmtime(start + second))
            file.write(line.replace(NOW, f"{prefix}.{micros:06}+0000"))
