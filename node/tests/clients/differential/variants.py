"""Changes one field of a valid request to a null, empty, negative, duplicate or unknown value."""

from .messages import NO_UUID, NUMBERS, element


def values(message, field, value, name):
    """The other values of a field by their kind. Texts contain `name`, so that cases do not share what they create."""
    kind = field["type"]
    if kind == "bool":
        others = {"opposite": not value}
    elif kind in NUMBERS:
        # Each partition costs time.
        others = {"0": 0, "-1": -1, "-99": -99, "unknown": 9 if field["name"] in ("NumPartitions", "Count") else 99}
        if field["name"].endswith("ProducerId"):
            others["unknown"] = 1 << 40
    elif kind.startswith("[]"):
        others = {"empty": [], "duplicate": value and value * 2}
    else:
        texts = {"empty": "", "unknown": f"{name}-other", "illegal": f"{name} ?"}
        data = {"empty": b"", "unknown": b"\x7f" * 70}
        others = {"string": texts, "uuid": {"empty": NO_UUID, "unknown": b"\x7f" * 16}, "bytes": data, "records": data}.get(kind, {})
    return others | ({"null": None} if message.is_nullable(field) else {})


def variants(message, request, name):
    """Returns the changed requests by their labels, such as `Topics.Name=null`."""

    def walk(field, value, label):
        for kind, other in values(message, field, value, name).items():
            # Brokers count these differently, and must get the same variants.
            if other != value or label.endswith(("ProducerId", "Epoch", "GenerationId")):
                yield f"{label[1:]}={kind}", other
        if isinstance(value, list) and value:
            suffix = "" if isinstance(value[0], dict) else "[]"
            yield from ((key, [other, *value[1:]]) for key, other in walk(element(field), value[0], label + suffix))
        elif isinstance(value, dict):
            for inner in message.fields(field):
                found = walk(inner, value.get(inner["name"], message.default(inner)), f"{label}.{inner['name']}")
                yield from ((key, {**value, inner["name"]: other}) for key, other in found)

    return {"valid": request, **dict(walk(message.root, request, ""))}
