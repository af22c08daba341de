"""Finds the differences between two responses, apart from what any two brokers would differ in."""

import re
import struct

from .broker import errors
from .messages import NO_UUID

# The texts of errors and of help, and lists that the manual has tables for.
IGNORED = re.compile(r".*(ErrorMessage|Documentation)|ApiKeys|SupportedFeatures|FinalizedFeatures")
# Addresses, IDs, sizes, times and counters. Only their presence is compared.
OPAQUE = re.compile(
    r"Port|ClusterId|LogDir|MemberId|Leader|ProducerId|(Topic|ReplicaDirectory)Id|(Total|Usable)Bytes|PartitionSize"
    r"|(Leader|Member|Group|Assignment|Coordinator|FinalizedFeatures)Epoch|Last(Fetch|CaughtUp)Timestamp|TransactionStartTimeMs"
)
INTERNAL = ("__consumer_offsets", "__transaction_state", "_quorate/audit")


def batches(data):
    """The offsets of each batch, with the checksum of its records unless that depends on a producer ID."""
    while data:
        base, size, epoch, _, crc, attributes, last = struct.unpack_from(">qiibIhi", data)
        kind = "marker" if attributes & 0x20 else "transactional" if attributes & 0x10 else crc
        yield f"{base}-{base + last}:{kind}{':no-epoch' * (epoch < 0)}"
        data = data[12 + size :]


def normalized(value, name=""):
    if isinstance(value, dict):
        # Clients read nothing else of an entry that has failed.
        if value.get("ErrorCode"):
            return {"ErrorCode": value["ErrorCode"]}
        return {key: normalized(inner, key) for key, inner in value.items() if not IGNORED.fullmatch(key)}
    if isinstance(value, list):
        public = (one for one in value if not (isinstance(one, dict) and any(inner in INTERNAL for inner in one.values())))
        # Clients merge repeated entries, and do not rely on their order.
        return [one for _, one in sorted({repr(one): one for one in map(normalized, public)}.items())]
    if name == "Records":
        return ",".join(batches(value))
    if name == "SessionId":
        return value != 0
    return "set" if OPAQUE.fullmatch(name) and value not in (None, "", -1, NO_UUID) else value


def differences(kafka, quorate):
    """Returns lines such as `Topics.Offset 3 -> 4`, with Kafka's value first."""
    kafka, quorate = normalized(kafka), normalized(quorate)
    codes = [",".join(sorted(set(map(str, errors(response))))) or "0" for response in (kafka, quorate)]
    return [f"error {codes[0]} -> {codes[1]}"] if codes[0] != codes[1] else sorted(set(walk(kafka, quorate, "")))


def walk(kafka, quorate, path):
    if isinstance(kafka, dict) and isinstance(quorate, dict) and kafka.keys() == quorate.keys():
        for name in kafka:
            yield from walk(kafka[name], quorate[name], f"{path}.{name}")
    elif isinstance(kafka, list) and isinstance(quorate, list) and path.endswith("Configs"):
        ones, others = ({config["Name"]: config for config in configs} for configs in (kafka, quorate))
        for name in ones | others:
            yield from walk(ones.get(name), others.get(name), f"{path}[{name}]")
    elif isinstance(kafka, list) and isinstance(quorate, list) and len(kafka) == len(quorate):
        for one, other in zip(kafka, quorate, strict=True):
            yield from walk(one, other, path)
    elif kafka != quorate:
        yield f"{path[1:]} {brief(kafka)} -> {brief(quorate)}"


def brief(value):
    return f"[{len(value)}]" if isinstance(value, list) else "{}" if isinstance(value, dict) else repr(value)
