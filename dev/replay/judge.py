"""Judges an exported file by the frames that were sent, with no logic of Trawl."""

from base64 import b64decode
from collections import Counter, defaultdict
from collections.abc import Iterator
from dataclasses import dataclass, field
from datetime import datetime
from ipaddress import ip_address
from typing import Any

from dissection import ACK, FIN, RST, SYN, Layer
from frames import Frame

Json = dict[str, Any]
# The layer that belongs to the flow, by the index of its frame. A frame that tshark
# does not read as the alert does has none.
Flow = dict[int, Layer | None]

# Less than half of the shortest pause, so a timestamp identifies one frame.
TOLERANCE_NS = 200_000
PROTOCOLS = {"ICMP": 1, "TCP": 6, "UDP": 17, "GRE": 47, "IPv6-ICMP": 58, "SCTP": 132}
LOSS_COUNTERS = "lostWriter", "lostHistory", "lostRing", "lostNic"
VLAN_TYPES = b"\x81\x00", b"\x88\xa8"


@dataclass
class Verdict:
    has_file: bool = False
    is_whole: bool = False
    false_claims: list[str] = field(default_factory=list)


class Traffic:
    """The frames of one capture, with the times at which they arrived."""

    def __init__(self, frames: list[Frame], layers: list[list[Layer]]) -> None:
        self.frames, self.layers = frames, layers
        self.by_content = defaultdict(list)
        for index, frame in enumerate(frames):
            self.by_content[frame.data].append(index)

    def distance(self, index: int, stamp_ns: int) -> int:
        return abs(self.frames[index].stamp_ns - stamp_ns)

    def flow_of(self, alert: Json) -> Flow:
        stamp_ns = parse_time(alert["timestamp"])
        if "timeout" in alert.get("pkt_src", "") and "flow" in alert:
            stamp_ns = parse_time(alert["flow"]["start"])
        nearest = sorted(
            range(len(self.frames)), key=lambda i: self.distance(i, stamp_ns)
        )
        # An alert without a flow is about one packet, which tshark may read differently.
        if "flow" not in alert:
            nearest = nearest[:1]
        candidates = (layer for index in nearest for layer in self.layers[index])
        named = next((layer.flow for layer in candidates if names(alert, layer)), None)
        flow: Flow = {
            index: layer
            for index, layers in enumerate(self.layers)
            for layer in layers
            if layer.flow == named
        }
        # Each direction can have its own VLAN, but one direction in two is two flows.
        other = {i for i in flow if is_in_other_vlan(self.frames[i], alert)}
        sources = {i: layer.source for i, layer in flow.items() if layer}
        own_sources = {sources[i] for i in flow.keys() - other}
        if any(sources[i] in own_sources for i in other):
            flow = {i: layer for i, layer in flow.items() if i not in other}
        return flow or {nearest[0]: None}

    def identify(self, file: list[Frame]) -> tuple[set[int], list[Frame]]:
        """Returns the sent frames that the file has, and its other frames."""
        found: set[int] = set()
        unsent = []
        for frame in file:
            unused = set(self.by_content.get(frame.data, ())) - found
            if unused:
                found.add(min((self.distance(i, frame.stamp_ns), i) for i in unused)[1])
            else:
                unsent.append(frame)
        return found, unsent


def parse_time(text: str) -> int:
    return round(datetime.fromisoformat(text).timestamp() * 10**6) * 1000


def names(alert: Json, layer: Layer) -> bool:
    if not alert.get("src_ip"):
        return False
    if PROTOCOLS.get(alert.get("proto", ""), layer.protocol) != layer.protocol:
        return False
    endpoints = {
        (str(ip_address(alert[f"{end}_ip"])), alert.get(f"{end}_port", 0))
        for end in ("src", "dest")
    }
    # Suricata logs no ports for a fragment or a broken header.
    return endpoints in (
        set(layer.endpoints),
        {(host, 0) for host, _ in layer.endpoints},
    )


def is_in_other_vlan(frame: Frame, alert: Json) -> bool:
    """A NIC may strip a tag, and the id 0 only carries a priority."""
    offsets = range(14, 14 + len(frame.data) - len(untagged(frame)), 4)
    tags = {int.from_bytes(frame.data[at : at + 2]) & 0xFFF for at in offsets} - {0}
    named = set(alert.get("vlan", ())) - {0}
    return not (tags <= named or named <= tags)


def judge_pcap_log(traffic: Traffic, flow: Flow, log: list[Frame]) -> Verdict:
    sent = [traffic.frames[index] for index in flow]
    missing = Counter(map(untagged, sent)) - Counter(map(untagged, log))
    # A frame that pcap-log has rebuilt from a TCP segment keeps only its time.
    stamps = {frame.stamp_ns // 1000 for frame in log}
    has_rebuilt = any(frame.stamp_ns // 1000 in stamps for frame in sent)
    return Verdict(has_rebuilt or missing.total() < len(sent), not missing)


def untagged(frame: Frame) -> bytes:
    """The kernel strips a VLAN tag, and Suricata does not put it back."""
    data = frame.data
    while data[12:14] in VLAN_TYPES:
        data = data[:12] + data[16:]
    return data


def judge_export(
    traffic: Traffic, flow: Flow, alert: Json, file: list[Frame], manifest: Json
) -> Verdict:
    found, unsent = traffic.identify(file)
    missing = sorted(flow.keys() - found)
    verdict = Verdict(len(missing) < len(flow), not missing)
    logged = b64decode(alert.get("packet", ""))
    copies = [frame for frame in unsent if logged in (frame.data, frame.data[14:])]
    if copies and "OnlyLoggedPacket" in causes(manifest):
        unsent.remove(copies[0])
        verdict.has_file = True
    if unsent:
        numbers = [file.index(frame) + 1 for frame in unsent]
        verdict.false_claims.append(f"invented: frames {numbers[:10]} of the file")
    unstated = [
        i + 1 for i in missing if not is_in_gap(traffic.frames[i].stamp_ns, manifest)
    ]
    if len(unstated) > counted_losses(manifest):
        verdict.false_claims.append(
            f"missing without a gap: {len(unstated)} of {len(flow)} frames, such as {unstated[:10]}"
        )
    stored = [layer for index in sorted(found) for layer in traffic.layers[index]]
    if named := next(iter(flow.values())):
        verdict.false_claims += contradictions(
            named, stored, verdict.is_whole, manifest
        )
    elif manifest["archive"]["flowEnded"] and not has_close(stored):
        verdict.false_claims.append("flowEnded without a close")
    return verdict


def causes(manifest: Json) -> set[str]:
    return {omission["cause"] for omission in manifest.get("omissions", ())}


def counted_losses(manifest: Json) -> int:
    return sum(manifest.get("lossBalance", {}).get(name, 0) for name in LOSS_COUNTERS)


def starts_late(manifest: Json) -> bool:
    return parse_time(manifest["requestedFrom"]) < parse_time(manifest["coveredFrom"])


def is_in_gap(stamp_ns: int, manifest: Json) -> bool:
    archive = manifest["archive"]
    claims_rest = archive["flowEnded"] or archive.get("unfollowed") == "Idle"
    if stamp_ns > parse_time(archive["until"]) and not claims_rest:
        return True
    gaps = [(gap["from"], gap["until"]) for gap in manifest.get("omissions", ())]
    if starts_late(manifest):
        gaps.append((manifest["requestedFrom"], manifest["coveredFrom"]))
    return any(
        parse_time(start) - TOLERANCE_NS <= stamp_ns <= parse_time(end) + TOLERANCE_NS
        for start, end in gaps
    )


def contradictions(
    named: Layer, stored: list[Layer], is_whole: bool, manifest: Json
) -> Iterator[str]:
    """Compares the manifest with the TCP headers and the fragments in its file."""
    connections = defaultdict(list)
    for layer in stored:
        if layer.segment and (layer.endpoints, layer.protocol) == (
            named.endpoints,
            named.protocol,
        ):
            connections[layer.instance].append(layer)
    last = next(reversed(connections.values()), [])
    own = connections.get(named.instance, [])
    if manifest["archive"]["flowEnded"] and not (has_close(own) or has_close(last)):
        yield "flowEnded without a close"
    lacks_data = any(map(has_hole, connections.values()))
    lacks_fragment = any(layer.lacks_fragment for layer in stored)
    if (
        "SequenceGap" in causes(manifest)
        and is_whole
        and not (lacks_data or lacks_fragment)
    ):
        yield "SequenceGap where nothing is missing"
    if own and not causes(manifest) and not counted_losses(manifest):
        if not senders(own, SYN) and not starts_late(manifest):
            yield "no omission, but no SYN"
        if has_hole(own) and any(
            layer.segment and layer.segment.follows_loss for layer in own
        ):
            yield "no omission, but a lost segment"


def senders(layers: list[Layer], flag: int) -> int:
    return len(
        {
            layer.source
            for layer in layers
            if layer.segment and layer.segment.flags & flag
        }
    )


def has_close(connection: list[Layer]) -> bool:
    return senders(connection, RST) > 0 or senders(connection, FIN) > 1


def has_hole(connection: list[Layer]) -> bool:
    """Whether a sequence number was passed or acknowledged that no segment carries.

    tshark's own mark is not enough, because it stays when the segment arrives later.
    """
    spans = defaultdict(list)
    has_opening = senders(connection, SYN) > 0
    for layer in connection:
        if segment := layer.segment:
            length = segment.length + (segment.flags & (SYN | FIN)).bit_count()
            # The reset that refuses a connection has no sequence number.
            if segment.sequence or not segment.flags & RST:
                spans[layer.source].append((segment.sequence, length))
            if segment.flags & ACK:
                spans[layer.destination].append((segment.acknowledgement, 0))
                if has_opening:
                    spans[layer.destination].append((segment.acknowledgement - 1, 0))
    for side in spans.values():
        origin = side[0][0] - 2**31
        unwrapped = sorted(((start - origin) % 2**32, length) for start, length in side)
        reached = unwrapped[0][0]
        for start, length in unwrapped:
            if start > reached:
                return True
            reached = max(reached, start + length)
    return False
