"""Counts by key in a table with a changelog. See stateful.py."""

import os

import faust

TOPIC = os.environ["TOPIC"]

app = faust.App(
    TOPIC,
    broker=[f"kafka://{server}" for server in os.environ["KAFKA"].split(",")],
    datadir=os.environ["STATE"],
    topic_partitions=4,
    topic_replication_factor=int(os.environ["REPLICAS"]),
)
counts = app.Table("counts", default=int, key_type=str)
updates = app.topic(f"{TOPIC}-counts", key_type=str, value_serializer="raw")


@app.agent(app.topic(TOPIC, key_type=str, value_serializer="raw"))
async def count(events):
    async for key, event in events.items():
        if event.endswith(b"delete"):
            del counts[key]
            await updates.send(key=key, value=None)
        else:
            counts[key] += 1
            await updates.send(key=key, value=b"%d" % counts[key])


app.main()
