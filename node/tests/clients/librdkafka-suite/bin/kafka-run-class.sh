#!/usr/bin/env bash
# Replaces the script of this name in Kafka's distribution, with which a test runs its Java producer.
exec java -XX:TieredStopAtLevel=1 -cp "$CLASSPATH:$CLASSES" "$@"
