"""Encodes and decodes Kafka's messages as dictionaries, by the specifications in the jar of its Java client."""

import io
import json
import re
import struct
import zipfile
from pathlib import Path

NUMBERS = {"bool": "?", "int8": "b", "int16": "h", "uint16": "H", "int32": "i", "int64": "q", "float64": "d"}
NO_UUID = bytes(16)


def specifications(classes):
    [jar] = Path(classes).parent.glob("kafka-clients-*.jar")
    with zipfile.ZipFile(jar) as files:
        texts = (files.read(name).decode() for name in files.namelist() if re.fullmatch(r"common/message/\w+\.json", name))
        found = (json.loads(re.sub(r"^\s*//.*", "", text, flags=re.MULTILINE)) for text in texts)
        return {specification["name"]: specification for specification in found}


def varint(number):
    return bytes([number]) if number < 128 else bytes([number & 127 | 128]) + varint(number >> 7)


def read_varint(stream):
    [byte] = stream.read(1)
    return byte if byte < 128 else byte & 127 | read_varint(stream) << 7


def element(field):
    return {**field, "type": field["type"][2:], "nullableVersions": "none"}


class Message:
    """One version of a request or a response."""

    def __init__(self, specification, version):
        self.root, self.version = {"type": specification["name"], "fields": specification["fields"]}, version
        self.common = {common["name"]: common["fields"] for common in specification.get("commonStructs", [])}
        self.is_flexible = self.is_in(specification["flexibleVersions"])

    def is_in(self, versions):
        first, _, last = versions.replace("+", "-32767").partition("-")
        return versions != "none" and int(first) <= self.version <= int(last or first)

    def is_nullable(self, field):
        return self.is_in(field.get("nullableVersions", "none"))

    def all_fields(self, field):
        return field.get("fields") or self.common[field["type"]]

    def fields(self, field):
        return [inner for inner in self.all_fields(field) if self.is_in(inner["versions"])]

    def default(self, field):
        kind, text = field["type"], str(field.get("default", ""))
        if text == "null" and self.is_nullable(field):
            return None
        if kind in NUMBERS:
            return text.lower() == "true" if kind == "bool" else int(text or "0", 0)
        return [] if kind.startswith("[]") else {"string": "", "uuid": NO_UUID, "bytes": b"", "records": b""}.get(kind, {})

    def encode(self, field, value):
        kind = field["type"]
        if kind in NUMBERS:
            return struct.pack(f">{NUMBERS[kind]}", value)
        if kind == "uuid":
            return value
        if kind[0].isupper():
            return self.encode_struct(field, value)
        value = value.encode() if isinstance(value, str) else value
        length = -1 if value is None else len(value)
        head = varint(length + 1) if self.is_flexible else struct.pack(">h" if kind == "string" else ">i", length)
        return head + (b"".join(self.encode(element(field), one) for one in value or []) if kind.startswith("[]") else value or b"")

    def encode_struct(self, field, value):
        assert set(value) <= {inner["name"] for inner in self.all_fields(field)}, f"{field['type']} has other fields than {list(value)}"
        parts, tagged = [], []
        for inner in self.fields(field):
            data = self.encode(inner, value.get(inner["name"], self.default(inner)))
            if "tag" not in inner:
                parts.append(data)
            elif inner["name"] in value:
                tagged.append(varint(inner["tag"]) + varint(len(data)) + data)
        return b"".join([*parts, varint(len(tagged)), *sorted(tagged)] if self.is_flexible else parts)

    def decode(self, field, stream):
        kind = field["type"]
        if kind in NUMBERS:
            return struct.unpack(f">{NUMBERS[kind]}", stream.read(struct.calcsize(NUMBERS[kind])))[0]
        if kind == "uuid":
            return stream.read(16)
        if kind[0].isupper():
            return None if self.is_nullable(field) and stream.read(1) == b"\xff" else self.decode_struct(field, stream)
        length = read_varint(stream) - 1 if self.is_flexible else self.decode({"type": "int16" if kind == "string" else "int32"}, stream)
        if length < 0:
            assert self.is_nullable(field), f"{field['name']} is null in version {self.version} of {self.root['type']}"
            return None
        if kind.startswith("[]"):
            return [self.decode(element(field), stream) for _ in range(length)]
        return stream.read(length).decode() if kind == "string" else stream.read(length)

    def decode_struct(self, field, stream):
        fields = self.fields(field)
        value = {inner["name"]: self.default(inner) if "tag" in inner else self.decode(inner, stream) for inner in fields}
        for _ in range(read_varint(stream) if self.is_flexible else 0):
            tag, data = read_varint(stream), io.BytesIO(stream.read(read_varint(stream)))
            value |= {inner["name"]: self.decode(inner, data) for inner in fields if inner.get("tag") == tag}
        return value
