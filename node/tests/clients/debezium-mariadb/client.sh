#!/usr/bin/env bash
# Debezium follows a MariaDB table into a topic, and a file sink writes the topic to changes.txt. The worker is restarted once, so that
# it must recover the schema from its history topic.
set -euo pipefail
mkdir debezium
cd debezium
PATH=$PATH:/usr/sbin

server=(--no-defaults --user="$(id -un)" --datadir="$PWD/data")
mariadb-install-db "${server[@]}" --auth-root-authentication-method=normal --skip-test-db >&2
mariadbd "${server[@]}" --socket="$PWD/socket" --bind-address=127.0.0.1 --port="$DATABASE_PORT" --server-id=1 --log-bin --binlog-format=ROW &
database=$!
sql() { mariadb --no-defaults --socket=socket --user=root --execute="$1"; }
until sql 'SELECT 1' >/dev/null 2>&1; do kill -0 $database; sleep 0.2; done
sql "CREATE DATABASE shop; CREATE TABLE shop.orders (id INT PRIMARY KEY, item TEXT); INSERT INTO shop.orders VALUES (1, 'cup'), (2, 'pot')"

cat >worker.properties <<END
bootstrap.servers=$KAFKA
listeners=http://127.0.0.1:0
plugin.discovery=service_load
key.converter=org.apache.kafka.connect.storage.StringConverter
value.converter=org.apache.kafka.connect.json.JsonConverter
value.converter.schemas.enable=false
offset.storage.file.filename=$PWD/connect.offsets
offset.flush.interval.ms=500
END
cat >source.properties <<END
name=$TOPIC-source
connector.class=io.debezium.connector.mariadb.MariaDbConnector
database.hostname=127.0.0.1
database.port=$DATABASE_PORT
database.user=root
database.server.id=2
database.include.list=shop
topic.prefix=$TOPIC
topic.creation.default.replication.factor=$REPLICAS
topic.creation.default.partitions=1
topic.creation.default.compression.type=lz4
schema.history.internal.kafka.bootstrap.servers=$KAFKA
schema.history.internal.kafka.topic=$TOPIC.history
tombstones.on.delete=false
END
cat >sink.properties <<END
name=$TOPIC-sink
connector.class=org.apache.kafka.connect.file.FileStreamSinkConnector
file=$PWD/changes.txt
topics.regex=${TOPIC}[.]shop[.]orders
consumer.override.metadata.max.age.ms=1000
value.converter=org.apache.kafka.connect.storage.StringConverter
END

start() {
    java -XX:TieredStopAtLevel=1 -cp "$CLASSES" org.apache.kafka.connect.cli.ConnectStandalone {worker,source,sink}.properties >&2 &
    worker=$!
}
stop() { kill "$worker" && { wait "$worker" || true; }; }
wait_for() { until grep -qs "$1" changes.txt; do kill -0 "$worker"; sleep 0.2; done; }

start
wait_for pot
sql "ALTER TABLE shop.orders ADD size INT; UPDATE shop.orders SET item = 'mug', size = 3 WHERE id = 1"
wait_for mug
stop
sql "DELETE FROM shop.orders WHERE id = 2; INSERT INTO shop.orders VALUES (3, 'jug', 5)"
start
wait_for jug
stop
