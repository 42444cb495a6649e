"""The judge finds each kind of false claim, and accepts the honest manifest."""

import unittest
from base64 import b64encode

from dissection import ACK, FIN, SYN, Layer, Segment
from frames import Frame
from judge import Traffic, Verdict, judge_export, judge_pcap_log

CLIENT, SERVER = ("192.0.2.1", 40000), ("192.0.2.2", 80)
# The client's numbers wrap around.
CONNECTION = [
    Layer(CLIENT, SERVER, 6, "0", Segment(SYN, 2**32 - 2, 0, 0)),
    Layer(SERVER, CLIENT, 6, "0", Segment(SYN | ACK, 500, 2**32 - 1, 0)),
    Layer(CLIENT, SERVER, 6, "0", Segment(ACK, 2**32 - 1, 501, 10)),
    Layer(CLIENT, SERVER, 6, "0", Segment(FIN | ACK, 9, 501, 0, follows_loss=True)),
    Layer(SERVER, CLIENT, 6, "0", Segment(FIN | ACK, 501, 10, 0)),
]
TUNNEL = Layer(("198.51.100.1", 0), ("198.51.100.2", 0), 47)
FRAMES = [Frame(second * 10**9, bytes([second]) * 60) for second in range(6)]
MISSING, UNCLOSED = "missing without a gap", "flowEnded without a close"


def at(second):
    return f"1970-01-01T00:00:{second:02}Z"


def gap(cause, second):
    return [{"cause": cause, "from": at(second), "until": at(second)}]


def false_claims(
    stored, sent=CONNECTION, named=CONNECTION[0], ended=False, until=9, **fields
):
    traffic = Traffic(FRAMES[: len(sent)], [[TUNNEL, layer] for layer in sent])
    alert = {"timestamp": at(0), "packet": b64encode(FRAMES[5].data)}
    alert["src_ip"], alert["src_port"] = named.source
    alert["dest_ip"], alert["dest_port"] = named.destination
    manifest = {"requestedFrom": at(0), "coveredFrom": at(0), **fields}
    manifest["archive"] = {"until": at(until), "flowEnded": ended}
    file = [FRAMES[index] for index in stored]
    verdict = judge_export(traffic, traffic.flow_of(alert), alert, file, manifest)
    return [claim.split(":")[0] for claim in verdict.false_claims]


class Judge(unittest.TestCase):
    def test_unsent_or_repeated_frame_is_invented(self):
        logged = gap("OnlyLoggedPacket", 5)
        assert false_claims(range(6)) == ["invented"]
        assert false_claims(range(6), omissions=logged) == []
        assert false_claims([0, *range(5)], omissions=logged) == ["invented"]

    def test_missing_frame_needs_its_own_gap_or_a_counted_loss(self):
        assert false_claims([0, 1, 3, 4], omissions=gap("NotArchived", 2)) == []
        assert false_claims([0, 1, 3, 4], omissions=gap("NotArchived", 3)) == [MISSING]
        assert false_claims([0, 1, 3, 4], lossBalance={"lostRing": 1}) == []
        assert false_claims([0, 1, 4], lossBalance={"lostRing": 1}) == [MISSING]

    def test_same_direction_in_another_vlan_is_another_flow(self):
        tags = [b"\x81\0\xa0" + bytes([vlan]) for vlan in (7, 8, 0)] + [b""]
        frames = [Frame(0, bytes(12) + tag + bytes(40)) for tag in tags]
        traffic = Traffic(frames, [[TUNNEL]] * len(frames))
        alert = {"timestamp": at(0), "vlan": [7]}
        alert["src_ip"], alert["dest_ip"] = TUNNEL.source[0], TUNNEL.destination[0]
        assert list(traffic.flow_of(alert)) == [0, 2, 3]
        answer = Layer(TUNNEL.destination, TUNNEL.source, 47)
        assert list(Traffic(frames[:2], [[TUNNEL], [answer]]).flow_of(alert)) == [0, 1]

    def test_only_an_open_flow_may_continue_after_its_window(self):
        assert false_claims([0], named=TUNNEL, until=0) == []
        assert MISSING in false_claims([0], named=TUNNEL, until=0, ended=True)

    def test_end_needs_a_close_of_the_named_flow(self):
        assert false_claims(range(5), ended=True) == []
        assert false_claims(range(4), CONNECTION[:4], ended=True) == [UNCLOSED]
        assert false_claims(range(5), named=TUNNEL, ended=True) == [UNCLOSED]

    def test_sequence_gap_is_stated_exactly_for_a_hole(self):
        lossy, stated = CONNECTION[:2] + CONNECTION[3:], gap("SequenceGap", 2)
        assert false_claims(range(4), lossy, omissions=stated) == []
        assert false_claims(range(4), lossy) == ["no omission, but a lost segment"]
        claims = false_claims(range(5), [*lossy, CONNECTION[2]], omissions=stated)
        assert claims == ["SequenceGap where nothing is missing"]

    def test_missing_opening_must_be_stated(self):
        assert false_claims(range(3), CONNECTION[2:]) == ["no omission, but no SYN"]

    def test_later_connection_on_the_same_ports_is_another_flow(self):
        later = Layer(CLIENT, SERVER, 6, "1", Segment(SYN, 7000, 0, 0))
        assert false_claims(range(5), [*CONNECTION, later], ended=True) == []

    def test_pcap_log_counts_only_frames_of_the_flow(self):
        traffic, flow = Traffic(FRAMES, []), {0: None, 1: None}
        assert judge_pcap_log(traffic, flow, FRAMES) == Verdict(True, True)
        assert judge_pcap_log(traffic, flow, FRAMES[1:]) == Verdict(True, False)
        assert judge_pcap_log(traffic, flow, FRAMES[2:]) == Verdict(False, False)


if __name__ == "__main__":
    unittest.main()
