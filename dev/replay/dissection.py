"""Asks tshark which flows each frame belongs to: one for each of its IP headers."""

import subprocess
from dataclasses import dataclass, replace
from io import BytesIO
from ipaddress import ip_address
from pathlib import Path
from xml.etree.ElementTree import Element, iterparse

FIN, SYN, RST, ACK = 1, 2, 4, 16
TRANSPORTS = {"icmp": 1, "tcp": 6, "udp": 17, "icmpv6": 58, "sctp": 132}
LOSS_FIELDS = {"tcp.analysis.lost_segment", "tcp.analysis.ack_lost_segment"}

Endpoint = tuple[str, int]


@dataclass(frozen=True)
class Segment:
    flags: int
    sequence: int
    acknowledgement: int
    length: int
    follows_loss: bool = False


@dataclass
class Layer:
    source: Endpoint
    destination: Endpoint
    protocol: int
    # Tells apart connections on the same ports, ICMP errors about different flows,
    # and datagrams that lack a fragment.
    instance: str = ""
    segment: Segment | None = None
    lacks_fragment: bool = False

    @property
    def endpoints(self) -> frozenset[Endpoint]:
        return frozenset((self.source, self.destination))

    @property
    def flow(self) -> tuple[frozenset[Endpoint], int, str]:
        return self.endpoints, self.protocol, self.instance


def dissect(path: Path) -> list[list[Layer]]:
    """Returns the layers of each frame, from the outermost to the innermost."""
    protocols = " ".join(["ip", "ipv6", "ipv6.fragments", *TRANSPORTS])
    command = ["tshark", "-n", "-r", str(path), "-T", "pdml", "-J", protocols]
    pdml = subprocess.run(command, capture_output=True, check=True).stdout
    frames: list[list[Layer]] = []
    for _, element in iterparse(BytesIO(pdml)):
        if element.tag == "packet":
            layers, fragments = parse_packet(element)
            # tshark dissects a datagram only in the frame that completes it.
            for index, depth in fragments:
                if index < len(frames):
                    inner = [replace(layer, segment=None) for layer in layers[depth:]]
                    frames[index][depth:] = inner
            frames.append(layers)
            element.clear()
    return frames


def parse_packet(packet: Element) -> tuple[list[Layer], list[tuple[int, int]]]:
    """Also returns the frame index and the layer of each reassembled fragment."""
    layers: list[Layer] = []
    fragments = []
    has_transport = True
    for protocol in packet:
        name = protocol.get("name", "")
        pairs = [(f.get("name", ""), f.get("show", "")) for f in protocol.iter("field")]
        fields = dict(pairs)
        if name in ("ip", "ipv6") and f"{name}.dst" in fields:
            layers.append(parse_ip(name, pairs))
            has_transport = False
        elif name in TRANSPORTS and not has_transport:
            add_transport(layers[-1], name, fields)
            has_transport = True
        for field, value in pairs:
            if field in ("ip.fragment", "ipv6.fragment") and name not in TRANSPORTS:
                fragments.append((int(value) - 1, len(layers) - 1))
                layers[-1].lacks_fragment, layers[-1].instance = False, ""
    return layers, fragments


def parse_ip(name: str, pairs: list[tuple[str, str]]) -> Layer:
    fields = dict(pairs)
    source, destination = (
        str(ip_address(fields[f"{name}.{end}"])) for end in ("src", "dst")
    )
    protocols = [value for field, value in pairs if field.endswith((".proto", ".nxt"))]
    layer = Layer((source, 0), (destination, 0), int(protocols[-1]))
    marks = "ip.flags.mf", "ip.frag_offset", "ipv6.fraghdr.more", "ipv6.fraghdr.offset"
    if any(fields.get(mark, "0") not in ("0", "False") for mark in marks):
        layer.lacks_fragment = True
        layer.instance = fields.get("ip.id") or fields.get("ipv6.fraghdr.ident", "")
    return layer


def add_transport(layer: Layer, name: str, fields: dict[str, str]) -> None:
    layer.protocol = TRANSPORTS[name]
    layer.source = layer.source[0], int(fields.get(f"{name}.srcport", 0))
    layer.destination = layer.destination[0], int(fields.get(f"{name}.dstport", 0))
    if name.startswith("icmp"):
        quoted = ".src", ".dst", ".srcport", ".dstport"
        layer.instance = " ".join(fields[f] for f in fields if f.endswith(quoted))
    elif name == "tcp":
        layer.instance = fields.get("tcp.stream", "")
        numbers = [
            fields.get(f"tcp.{f}", "") for f in ("flags", "seq_raw", "ack_raw", "len")
        ]
        if all(numbers):
            flags, sequence, acknowledgement, length = (int(n, 0) for n in numbers)
            follows_loss = not LOSS_FIELDS.isdisjoint(fields)
            layer.segment = Segment(
                flags, sequence, acknowledgement, length, follows_loss
            )
