#!/usr/bin/env bash
# Replaces the script of this name in Kafka's distribution, with which a test creates its topics.
exec java -XX:TieredStopAtLevel=1 -cp "$CLASSES" org.apache.kafka.tools.TopicCommand "$@"
