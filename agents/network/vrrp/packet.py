"""Advertisements of VRRP 2 (RFC 3768 5.1) and VRRP 3 (RFC 9568 5.1) as bytes. The password is that of RFC 2338."""

import hmac
import struct
from dataclasses import dataclass
from typing import Final

from agents.common.net.local_addresses import Address
from agents.network.vrrp.settings import Instance

PROTOCOL: Final = 112
HOPS: Final = 255
_ADVERTISEMENT: Final = 1
_HEAD: Final = struct.Struct("!BBBBHH")
_PASSWORD_BYTES: Final = 8


class Rejected(Exception):
    """Raised for a packet of this virtual router that must be discarded. The text has the reason."""


@dataclass(frozen=True, slots=True)
class Advert:
    priority: int
    interval_ms: int
    source: Address


def encode(instance: Instance, priority: int, source: Address, target: Address) -> bytes:
    body = b"".join(each.packed for each in instance.addresses)
    if instance.version == 2:
        timing = bool(instance.password) << 8 | instance.interval_ms // 1000
        body += instance.password.ljust(_PASSWORD_BYTES, b"\0")
    else:
        timing = instance.interval_ms // 10
    head = (instance.version << 4 | _ADVERTISEMENT, instance.id, priority, len(instance.addresses), timing)
    summed = _HEAD.pack(*head, 0) + body
    if instance.version == 3 and instance.pseudo_header:
        summed = _with_pseudo_header(summed, source, target)
    return _HEAD.pack(*head, _checksum(summed)) + body


def decode(instance: Instance, data: bytes, source: Address, target: Address, hops: int) -> Advert | None:
    """Return the advertisement; None if it is not for this virtual router. Raise Rejected (RFC 9568 7.1)."""
    if len(data) < _HEAD.size or data[1] != instance.id:
        return None
    kind, _, priority, count, timing, _ = _HEAD.unpack_from(data)
    size = len(source.packed)
    end = _HEAD.size + count * size
    if hops != HOPS and instance.to[0].is_multicast:  # Unicast peers may be behind a router.
        raise Rejected("it comes from another network")
    if kind != instance.version << 4 | _ADVERTISEMENT:
        raise Rejected(f"it is no advertisement of version {instance.version}")
    if len(data) != end + _PASSWORD_BYTES * (instance.version == 2):
        raise Rejected("its length is wrong")
    plain = source.version == 4 and not _checksum(data)
    if not plain and (instance.version == 2 or _checksum(_with_pseudo_header(data, source, target))):
        raise Rejected("its checksum is wrong")
    listed = {data[at : at + size] for at in range(_HEAD.size, end, size)}
    # With a common address it is a rival, even if the lists differ. Otherwise another site has the same id.
    if instance.addresses and listed.isdisjoint(each.packed for each in instance.addresses):
        raise Rejected("it has other addresses")
    if instance.version == 3:
        return Advert(priority, (timing & 0xFFF) * 10 or instance.interval_ms, source)
    wanted = instance.password.ljust(_PASSWORD_BYTES, b"\0")
    if timing >> 8 != bool(instance.password) or (instance.password and not hmac.compare_digest(data[end:], wanted)):
        raise Rejected("it has another password")
    if timing & 0xFF != instance.interval_ms // 1000:
        raise Rejected("it has another interval")
    return Advert(priority, instance.interval_ms, source)


def _with_pseudo_header(data: bytes, source: Address, target: Address) -> bytes:
    # The layouts of IPv4 and IPv6 differ only in zeros and in the order of words, so they have the same sum.
    return source.packed + target.packed + struct.pack("!HH", PROTOCOL, len(data)) + data


def _checksum(data: bytes) -> int:
    """Return the checksum of RFC 1071 for an even number of bytes."""
    total: int = sum(struct.unpack(f"!{len(data) // 2}H", data))
    while total >> 16:
        total = (total & 0xFFFF) + (total >> 16)
    return ~total & 0xFFFF
