"""Valid requests, with the fields of all versions. Each function takes a broker, and first creates what its request needs.

A name is an API, optionally followed by a slash and a situation. Requests that list things come first, while both brokers have the same.
"""

from .broker import TIME_MS, add_partition, batch, join, offsets, produce, subscribe, sync

TIMEOUT = {"TimeoutMs": 30_000}
COMPACT = {"cleanup.policy": "compact"}
BY_NAME = [{"Name": "shared", "PartitionIndexes": [0]}]
BY_TOPIC = [{"Topic": "shared", "Partitions": [0]}]


def prepare(broker):
    """Creates one of each thing that can be listed."""
    for kind in (0, 1):
        broker.ok("FindCoordinator", 1, {"Key": "shared", "KeyType": kind})
    broker.committed()
    broker.transaction()
    for api in ("CreateAcls", "AlterClientQuotas", "AlterUserScramCredentials"):
        broker.ok(api, 1 if api == "CreateAcls" else 0, VARIED[api](broker))
    broker.ok(*broker.effect)


def shown_by(api, version, effect):
    """Adds a request that shows the effect of a sample."""

    def with_effect(sample):
        def build(broker, *arguments, **options):
            request = sample(broker, *arguments, **options)
            broker.effect = (api, version, effect(broker.name))
            return request

        return build

    return with_effect


def list_offsets(topic, timestamp, isolation=0):
    return {"ReplicaId": -1, "IsolationLevel": isolation, "Topics": [{"Name": topic, "Partitions": [{"Timestamp": timestamp}]}], **TIMEOUT}


def describe_configs(topic):
    return {"Resources": [{"ResourceType": 2, "ResourceName": topic, "ConfigurationKeys": ["retention.ms", "cleanup.policy"]}]}


def acl_filter(user):
    resource = {"ResourceTypeFilter": 2, "ResourceNameFilter": user, "PatternTypeFilter": 3}
    return {**resource, "PrincipalFilter": f"User:{user}", "HostFilter": "*", "Operation": 3, "PermissionType": 3}


def quota_filter(user):
    return {"Components": [{"EntityType": "user", "Match": user}]}


changes_end = shown_by("ListOffsets", 2, lambda name: list_offsets(name, -1))
changes_start = shown_by("ListOffsets", 2, lambda name: list_offsets(name, -2))
changes_topic = shown_by("Metadata", 1, lambda name: {"Topics": [{"Name": name}]})
changes_configs = shown_by("DescribeConfigs", 1, describe_configs)
changes_offsets = shown_by("OffsetFetch", 7, lambda name: {"GroupId": name, "Topics": None, "RequireStable": True})
changes_transaction = shown_by("DescribeTransactions", 0, lambda name: {"TransactionalIds": [name]})
changes_acls = shown_by("DescribeAcls", 1, acl_filter)
changes_quotas = shown_by("DescribeClientQuotas", 0, quota_filter)
changes_user = shown_by("DescribeUserScramCredentials", 0, lambda name: {"Users": [{"Name": name}]})


def fetch(topic, offset=1, isolation=0):
    partitions = [{"FetchOffset": offset, "PartitionMaxBytes": 100_000}]
    topics = [{"Topic": topic["Name"], "TopicId": topic["TopicId"], "Partitions": partitions}]
    return {"MaxWaitMs": 20, "MinBytes": 1, "IsolationLevel": isolation, "Topics": topics}


def with_transaction(broker, is_committed=None):
    """A topic whose last three records are in a transaction, which is open by default."""
    topic = broker.topic()
    producer = broker.transaction(topic)
    if is_committed is not None:
        broker.ok("EndTxn", 3, {**producer, "Committed": is_committed})
        broker.ok("ListOffsets", 2, list_offsets(broker.name, -1, 1), lambda found: found["Topics"][0]["Partitions"][0]["Offset"] == 7)
    return topic


@changes_end
def append(broker, records, configs=None):
    return produce(broker.topic(configs), records)


@changes_end
def append_again(broker, sequence):
    topic, producer = broker.topic(), broker.producer(is_transactional=False)
    broker.ok("Produce", 9, produce(topic, batch(producer)))
    return produce(topic, batch(producer, sequence=sequence))


@changes_end
def append_in_transaction(broker):
    topic = broker.topic()
    return produce(topic, batch(broker.transaction(topic), 0x10, 3), broker.name)


@changes_start
def delete_records(broker, configs=None):
    return {"Topics": [{"Name": broker.topic(configs)["Name"], "Partitions": [{"Offset": 2}]}], **TIMEOUT}


@changes_topic
def create_topic(broker, count, **fields):
    broker.topics.append(broker.name)
    return {"Topics": [{"Name": broker.name, "NumPartitions": count, "ReplicationFactor": count, **fields}]}


@changes_topic
def create_partition(broker, assignments):
    return {"Topics": [{"Name": broker.topic()["Name"], "Count": 2, "Assignments": assignments}], **TIMEOUT}


@changes_topic
def delete_topic(broker, by):
    topic = broker.topic()
    return {"Topics": [{by: topic[by]}], "TopicNames": [broker.name], **TIMEOUT}


@changes_configs
def alter_config(broker, name="retention.ms", value="7200000", **fields):
    configs = [{"Name": name, "Value": value, **fields}]
    return {"Resources": [{"ResourceType": 2, "ResourceName": broker.topic({"retention.ms": "3600000"})["Name"], "Configs": configs}]}


@changes_offsets
def commit(broker, member):
    renamed = {"GenerationId": "GenerationIdOrMemberEpoch", "MemberEpoch": "GenerationIdOrMemberEpoch"}
    return {"GroupId": broker.name, **{renamed.get(name, name): value for name, value in member.items()}, "Topics": offsets(broker.shared)}


def fetch_offsets(broker):
    group = {"GroupId": "shared", "Topics": [{**broker.shared, "PartitionIndexes": [0]}]}
    return {"GroupId": "shared", "Topics": BY_NAME, "Groups": [group]}


@changes_offsets
def delete_offset(broker):
    return {"GroupId": broker.committed(), "Topics": [{"Name": "shared", "Partitions": [{}]}]}


def leave(member):
    members = [{"MemberId": member["MemberId"], "GroupInstanceId": member["GroupInstanceId"]}]
    return {"GroupId": member["GroupId"], "MemberId": member["MemberId"], "Members": members}


def move_to_directory(broker):
    path = broker.ok("DescribeLogDirs", 1, {"Topics": BY_TOPIC})["Results"][0]["LogDir"]
    return {"Dirs": [{"Path": path, "Topics": [{"Name": "shared", "Partitions": [0]}]}]}


def end_of_epoch(broker):
    epoch = broker.ok("Metadata", 7, {"Topics": [{"Name": "shared"}]})["Topics"][0]["Partitions"][0]["LeaderEpoch"]
    return {"ReplicaId": -1, "Topics": [{"Topic": "shared", "Partitions": [{"LeaderEpoch": epoch}]}]}


@changes_acls
def create_acl(broker):
    acl = {name.removesuffix("Filter").replace("Pattern", "ResourcePattern"): value for name, value in acl_filter(broker.name).items()}
    return {"Creations": [acl]}


def delete_acl(broker):
    broker.ok("CreateAcls", 1, create_acl(broker))
    broker.ok(*broker.effect, lambda found: found["Resources"])
    return {"Filters": [acl_filter(broker.name)]}


@changes_user
def set_password(broker):
    return {"Upsertions": [{"Name": broker.name, "Mechanism": 1, "Iterations": 4096, "Salt": bytes(16), "SaltedPassword": bytes(32)}]}


def delete_password(broker):
    broker.ok("AlterUserScramCredentials", 0, set_password(broker))
    broker.ok(*broker.effect)
    return {"Deletions": [{"Name": broker.name, "Mechanism": 1}]}


@changes_quotas
def set_quota(broker):
    broker.ok("AlterUserScramCredentials", 0, set_password(broker))
    entity = [{"EntityType": "user", "EntityName": broker.name}]
    return {"Entries": [{"Entity": entity, "Ops": [{"Key": "producer_byte_rate", "Value": 1_000_000}]}]}


# These are also sent with each field changed.
VARIED = {
    "ApiVersions": lambda _: {"ClientSoftwareName": "test", "ClientSoftwareVersion": "1"},
    "Metadata": lambda _: {"Topics": [{"Name": "shared"}]},
    "DescribeCluster": lambda _: {},
    "DescribeQuorum": lambda _: {"Topics": [{"TopicName": "__cluster_metadata", "Partitions": [{}]}]},
    "DescribeConfigs": lambda _: describe_configs("shared"),
    "ListConfigResources": lambda _: {"ResourceTypes": [2]},
    "DescribeLogDirs": lambda _: {"Topics": BY_TOPIC},
    "ListPartitionReassignments": lambda _: {"Topics": BY_NAME},
    "ElectLeaders": lambda _: {"TopicPartitions": BY_TOPIC},
    "ListGroups": lambda _: {"StatesFilter": ["Empty"], "TypesFilter": ["classic"]},
    "ListTransactions": lambda _: {"StateFilters": ["Ongoing"]},
    "DescribeTransactions": lambda _: {"TransactionalIds": ["shared"]},
    "DescribeAcls": lambda _: acl_filter("shared"),
    "DescribeClientQuotas": lambda _: quota_filter("shared"),
    "DescribeUserScramCredentials": lambda _: {"Users": [{"Name": "shared"}]},
    "SaslHandshake": lambda _: {"Mechanism": "PLAIN"},
    "SaslAuthenticate": lambda _: {"AuthBytes": b"\0nobody\0wrong"},
    "FindCoordinator": lambda _: {"Key": "shared", "CoordinatorKeys": ["shared"]},
    "FindCoordinator/transaction": lambda _: {"Key": "shared", "CoordinatorKeys": ["shared"], "KeyType": 1},
    "Fetch": lambda broker: fetch(broker.shared),
    "ListOffsets": lambda _: list_offsets("shared", TIME_MS + 1),
    "OffsetForLeaderEpoch": end_of_epoch,
    "OffsetFetch": fetch_offsets,
    "Produce": lambda broker: append(broker, batch()),
    "Produce/transaction": append_in_transaction,
    "DescribeProducers": lambda broker: {"Topics": [{"Name": with_transaction(broker)["Name"], "PartitionIndexes": [0]}]},
    "DeleteRecords": delete_records,
    "CreateTopics": lambda broker: create_topic(broker, 1, Configs=[{"Name": "retention.ms", "Value": "3600000"}]),
    "CreateTopics/assigned": lambda broker: create_topic(broker, -1, Assignments=[{"BrokerIds": [1]}]),
    "CreatePartitions": lambda broker: create_partition(broker, [{"BrokerIds": [1]}]),
    "DeleteTopics": lambda broker: delete_topic(broker, "Name"),
    "DeleteTopics/id": lambda broker: delete_topic(broker, "TopicId"),
    "AlterConfigs": alter_config,
    "IncrementalAlterConfigs": alter_config,
    "AlterPartitionReassignments": lambda _: {"Topics": [{"Name": "shared", "Partitions": [{"Replicas": [1]}]}]},
    "AlterReplicaLogDirs": move_to_directory,
    "JoinGroup": lambda broker: join(broker.name),
    "SyncGroup": lambda broker: sync(broker.joined()),
    "Heartbeat": lambda broker: broker.member(),
    "Heartbeat/static": lambda broker: broker.member("instance"),
    "LeaveGroup": lambda broker: leave(broker.member()),
    "LeaveGroup/static": lambda broker: leave(broker.member("instance")),
    "DescribeGroups": lambda broker: {"Groups": [broker.member()["GroupId"]]},
    "DeleteGroups": changes_offsets(lambda broker: {"GroupsNames": [broker.committed()]}),
    "OffsetDelete": delete_offset,
    "OffsetCommit": lambda broker: commit(broker, {}),
    "OffsetCommit/member": lambda broker: commit(broker, broker.member()),
    "ConsumerGroupHeartbeat": lambda broker: subscribe(broker.name),
    "ConsumerGroupHeartbeat/member": lambda broker: broker.consumer(),
    "ConsumerGroupDescribe": lambda broker: {"GroupIds": [broker.consumer()["GroupId"]]},
    "InitProducerId": lambda _: {"TransactionalId": None, "TransactionTimeoutMs": 60_000},
    "InitProducerId/again": lambda broker: {**broker.producer(), "TransactionTimeoutMs": 60_000},
    "AddPartitionsToTxn": changes_transaction(lambda broker: add_partition(broker.producer(), broker.shared)),
    "AddOffsetsToTxn": changes_transaction(lambda broker: {**broker.producer(), "GroupId": broker.name}),
    "TxnOffsetCommit": lambda broker: commit(broker, broker.transaction()),
    "EndTxn": changes_transaction(lambda broker: {**broker.transaction(), "Committed": True}),
    "DeleteAcls": delete_acl,
    "CreateAcls": create_acl,
    "AlterClientQuotas": set_quota,
    "AlterUserScramCredentials": set_password,
    "AlterUserScramCredentials/delete": delete_password,
}

# These are sent only as they are.
FIXED = {
    **{f"ListOffsets/{time}": lambda _, time=time: list_offsets("shared", time) for time in range(-5, 0)},
    "ListOffsets/later": lambda _: list_offsets("shared", TIME_MS + 9),
    "ListOffsets/open": lambda broker: list_offsets(with_transaction(broker)["Name"], -1, 1),
    "Fetch/end": lambda broker: fetch(broker.shared, 3),
    "Fetch/open": lambda broker: fetch(with_transaction(broker), 0, 1),
    "Fetch/committed": lambda broker: fetch(with_transaction(broker, True), 3, 1),
    "Fetch/aborted": lambda broker: fetch(with_transaction(broker, False), 3, 1),
    "Produce/retry": lambda broker: append_again(broker, 0),
    "Produce/gap": lambda broker: append_again(broker, 9),
    "Produce/keyless": lambda broker: append(broker, batch(key=None), COMPACT),
    "Produce/large": lambda broker: append(broker, batch(key=bytes(2000)), {"max.message.bytes": "2048"}),
    "Produce/checksum": lambda broker: append(broker, batch()[:-2] + b"w\0"),
    "Produce/two-batches": lambda broker: append(broker, batch() * 2),
    "Produce/no-records": lambda broker: append(broker, batch(count=0)),
    "Produce/control": lambda broker: append(broker, batch(attributes=0x20)),
    "DeleteRecords/compact": lambda broker: delete_records(broker, COMPACT),
    "DeleteRecords/compact,delete": lambda broker: delete_records(broker, {"cleanup.policy": "compact,delete"}),
    "CreateTopics/existing": lambda broker: broker.topic() and create_topic(broker, 1),
    "IncrementalAlterConfigs/delete": lambda broker: alter_config(broker, ConfigOperation=1),
    "IncrementalAlterConfigs/append": lambda broker: alter_config(broker, "cleanup.policy", "compact", ConfigOperation=2),
    "DeleteGroups/active": lambda broker: {"GroupsNames": [broker.member()["GroupId"]]},
    "OffsetCommit/outsider": lambda broker: broker.member() and commit(broker, {}),
    "OffsetCommit/consumer": lambda broker: commit(broker, broker.consumer()),
    "TxnOffsetCommit/outsider": lambda broker: broker.member() and commit(broker, broker.transaction()),
    "EndTxn/empty": lambda broker: {**broker.producer(), "Committed": True},
}
