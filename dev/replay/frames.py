"""Reads pcap and pcapng files with libpcap."""

import ctypes
import ctypes.util
from pathlib import Path
from typing import NamedTuple

ETHERNET = 1
NANOSECOND_PRECISION = 1
END_OF_FILE = -2
LIBPCAP = ctypes.util.find_library("pcap")


class Frame(NamedTuple):
    stamp_ns: int
    data: bytes
    is_cut: bool = False


class UnusableCapture(Exception):
    """The file is damaged, or its frames do not fit an Ethernet link."""


class PacketHeader(ctypes.Structure):
    _fields_ = (
        ("seconds", ctypes.c_long),
        ("nanoseconds", ctypes.c_long),
        ("caplen", ctypes.c_uint32),
        ("len", ctypes.c_uint32),
    )


def read_frames(path: Path) -> list[Frame]:
    pcap, error = ctypes.CDLL(LIBPCAP), ctypes.create_string_buffer(256)
    open_file = pcap.pcap_open_offline_with_tstamp_precision
    open_file.restype, pcap.pcap_geterr.restype = ctypes.c_void_p, ctypes.c_char_p
    file = ctypes.c_void_p(open_file(bytes(path), NANOSECOND_PRECISION, error))
    if not file:
        raise UnusableCapture(error.value.decode(errors="replace"))
    try:
        if (link_type := pcap.pcap_datalink(file)) != ETHERNET:
            raise UnusableCapture(f"link type {link_type} is not Ethernet")
        frames = []
        pointer, data = ctypes.POINTER(PacketHeader)(), ctypes.c_void_p()
        outputs = ctypes.byref(pointer), ctypes.byref(data)
        while (status := pcap.pcap_next_ex(file, *outputs)) == 1:
            header = pointer.contents
            stamp_ns = header.seconds * 10**9 + header.nanoseconds
            content = ctypes.string_at(data, header.caplen)
            frames.append(Frame(stamp_ns, content, header.caplen < header.len))
        if status != END_OF_FILE:
            raise UnusableCapture(pcap.pcap_geterr(file).decode(errors="replace"))
        return frames
    finally:
        pcap.pcap_close(file)


def read_replayable(path: Path) -> list[Frame]:
    frames = read_frames(path)
    if not frames:
        raise UnusableCapture("it has no frames")
    for number, frame in enumerate(frames, 1):
        if frame.is_cut:
            raise UnusableCapture(f"frame {number} was cut by a snaplen")
        if not 14 <= len(frame.data) <= 65535:
            raise UnusableCapture(f"frame {number} has {len(frame.data)} bytes")
    return frames
