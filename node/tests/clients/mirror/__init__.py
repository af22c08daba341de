"""`quorate mirror` with real sources. Each test starts its own source, which is Apache Kafka except in mirror-standby, and its own target.

    mirror-guide      the steps of docs/guides/mirror.md, as they are written (guide.py)
    mirror-logins     TLS with each login and each kind of properties file, and the guide's permissions (guide.py)
    mirror-records    identical dumps of all that Kafka can store, while copiers are killed (records.py)
    mirror-groups     groups of Java, librdkafka and franz-go resume exactly (groups.py)
    mirror-streams    a Kafka Streams application continues its counts (applications.py)
    mirror-flink      a Flink job continues from a savepoint (applications.py)
    mirror-standby    a standby of another Quorate cluster is promoted after that cluster is killed (standby.py)
"""

from . import applications, groups, guide, records, standby

TESTS = {
    "mirror-guide": guide.test,
    "mirror-logins": guide.test_logins,
    "mirror-records": records.test,
    "mirror-groups": groups.test,
    "mirror-streams": applications.test_streams,
    "mirror-flink": applications.test_flink,
    "mirror-standby": standby.test,
}
