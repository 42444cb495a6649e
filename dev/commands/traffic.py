"""Seeded traffic with right checksums: an office's mix, and a flood of lookups."""

import random
import ssl
import struct
from collections.abc import Iterable, Iterator
from ipaddress import IPv4Address
from pathlib import Path

# The microseconds since the start, and the frame.
Frame = tuple[int, bytes]

START_MICROSECONDS = 1_700_000_000 * 10**6
TCP, UDP = 6, 17
FIN, SYN, PSH, ACK = 1, 2, 8, 16
SEGMENT_BYTES = 1448
CLIENTS, SERVERS = IPv4Address("10.1.0.1"), IPv4Address("198.18.0.1")
NOISE = random.Random(1).randbytes(16384)
# Every input has one such flow in its middle. No other has its port.
MARKED_ENDS = "10.0.0.1:40000", "198.51.100.1:8080"
MARKED_PORT = 8080
MARKED_PATH = b"/marked"


def checksum(data: bytes) -> bytes:
    padded = data + bytes(len(data) % 2)
    return (0xFFFF - int.from_bytes(padded) % 0xFFFF).to_bytes(2)


class Flow:
    """Side 0 is the client. It runs at 50 Mbit/s, with a round trip of 20 ms."""

    def __init__(
        self, hosts: tuple[IPv4Address, IPv4Address], ports: tuple[int, int], time: int
    ) -> None:
        self.hosts, self.ports, self.time = [host.packed for host in hosts], ports, time
        self.sequence = [time % 2**31, time % 2**30]
        self.frames: list[Frame] = []

    @staticmethod
    def numbered(number: int, port: int, time: int) -> "Flow":
        hosts = CLIENTS + number % 4999, SERVERS + number % 997
        return Flow(hosts, (10_000 + number % 50_000, port), time)

    def send(
        self, side: int, protocol: int, before_checksum: bytes, rest: bytes
    ) -> None:
        addresses = self.hosts[side] + self.hosts[1 - side]
        head = struct.pack("!HH", self.ports[side], self.ports[1 - side])
        head += before_checksum
        length = len(head) + 2 + len(rest)
        pseudo = addresses + struct.pack("!HH", protocol, length)
        ip = struct.pack("!HHIBB", 0x4500, 20 + length, 0x4000, 64, protocol)
        ip += checksum(ip + addresses) + addresses
        link = bytes([2, 0, 0, 0, 0, 1 - side, 2, 0, 0, 0, 0, side, 8, 0])
        self.time += 1 + length * 8 // 50
        transport = head + checksum(pseudo + head + rest) + rest
        self.frames.append((self.time, link + ip + transport))

    def segment(self, side: int, flags: int, data: bytes = b"") -> None:
        numbers = self.sequence[side], self.sequence[1 - side] if flags & ACK else 0
        fields = struct.pack("!IIBBH", *numbers, 0x50, flags, 65535)
        self.send(side, TCP, fields, bytes(2) + data)
        self.sequence[side] += len(data) + bool(flags & (SYN | FIN))

    def connection(self, request: bytes, response: bytes) -> list[Frame]:
        for side, flags in (0, SYN), (1, SYN | ACK), (0, ACK):
            self.segment(side, flags)
        for side, data in enumerate((request, response)):
            self.time += 10_000
            for number, at in enumerate(range(0, len(data), SEGMENT_BYTES)):
                self.segment(side, PSH | ACK, data[at : at + SEGMENT_BYTES])
                if number % 2:
                    self.segment(1 - side, ACK)
        for side, flags in (0, FIN | ACK), (1, FIN | ACK), (0, ACK):
            self.segment(side, flags)
        return self.frames

    def http(self, path: bytes, size: int) -> list[Frame]:
        request = b"GET %s HTTP/1.1\r\nHost: www.example.org\r\n\r\n" % path
        head = b"HTTP/1.1 200 OK\r\nContent-Length: %d\r\n\r\n" % size
        return self.connection(request, head + (NOISE * (size // 16384 + 1))[:size])

    def tls(self, hello: bytes, size: int) -> list[Frame]:
        parts = (NOISE[: size - at] for at in range(0, size, len(NOISE)))
        records = (b"\x17\3\3" + len(part).to_bytes(2) + part for part in parts)
        return self.connection(hello, b"".join(records))

    def lookup(self, number: int) -> list[Frame]:
        question = b"\x08host%04d\x07example\0\0\1\0\1" % (number % 10_000)
        answer = struct.pack("!HHHIH", 0xC00C, 1, 1, 60, 4) + self.hosts[1]
        for side, flags in enumerate((0x0100, 0x8180)):
            message = struct.pack("!6H", number % 65536, flags, 1, side, 0, 0)
            message += question + answer * side
            self.send(side, UDP, (8 + len(message)).to_bytes(2), message)
        return self.frames


def client_hello() -> bytes:
    sent, context = ssl.MemoryBIO(), ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    client = context.wrap_bio(ssl.MemoryBIO(), sent, server_hostname="www.example.org")
    try:
        client.do_handshake()
    except ssl.SSLWantReadError:
        pass
    return sent.read()


def marked(time: int) -> list[Frame]:
    client, server = (end.split(":") for end in MARKED_ENDS)
    hosts = IPv4Address(client[0]), IPv4Address(server[0])
    return Flow(hosts, (int(client[1]), MARKED_PORT), time).http(MARKED_PATH, 5000)


def mix(flows: int, largest_bytes: int) -> list[Frame]:
    """Five minutes. A few downloads have most bytes, and four in five of them are TLS."""
    chance, hello, frames = random.Random(2), client_hello(), marked(150 * 10**6)
    for rank in range(1, flows + 1):
        size, time = int(largest_bytes / rank**1.4), chance.randrange(300 * 10**6)
        if rank > flows // 2:
            frames += Flow.numbered(rank, 53, time).lookup(rank)
        elif rank % 5:
            frames += Flow.numbered(rank, 443, time).tls(hello, size)
        else:
            frames += Flow.numbered(rank, 80, time).http(b"/%d" % rank, size)
    return sorted(frames)


def lookups(flows: int) -> Iterator[Frame]:
    for number in range(flows):
        if number == flows // 2:
            yield from marked(600 * number - 30_000)
        yield from Flow.numbered(number, 53, 600 * number).lookup(number)


def write_pcapng(path: Path, frames: Iterable[Frame]) -> None:
    def block(kind: int, body: bytes) -> bytes:
        length = struct.pack("<I", 12 + len(body) + -len(body) % 4)
        return struct.pack("<I", kind) + length + body + bytes(-len(body) % 4) + length

    with path.open("wb") as file:
        file.write(block(0x0A0D0D0A, struct.pack("<IHHq", 0x1A2B3C4D, 1, 0, -1)))
        file.write(block(1, struct.pack("<HHI", 1, 0, 262_144)))
        for time, frame in frames:
            stamp = divmod(START_MICROSECONDS + time, 2**32)
            fields = struct.pack("<5I", 0, *stamp, len(frame), len(frame))
            file.write(block(6, fields + frame))
