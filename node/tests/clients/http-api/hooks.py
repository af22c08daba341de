"""What schemathesis leaves out, and how it sends NDJSON."""

import schemathesis

# Each partition is a Raft group. A thousand of them in each of many topics would only test the patience of the machine.
PARTITIONS_MAX = 8


@schemathesis.serializer("application/x-ndjson")
def ndjson(context, value):
    return value if isinstance(value, bytes) else str(value).encode(errors="replace")


@schemathesis.hook
def filter_case(context, case):
    # Without the replicas of this topic, nodes could be removed, and with them the one under test.
    if case.method.upper() in ("DELETE", "PATCH") and (case.path_parameters or {}).get("topic") == "kept":
        return False
    # The response never ends if the topic exists.
    if (case.query or {}).get("follow") in (True, "true"):
        return False
    partitions = case.body.get("partitions") if isinstance(case.body, dict) else None
    return not (isinstance(partitions, int) and PARTITIONS_MAX < partitions <= 1000)
