import java.time.Duration;
import java.util.Properties;
import org.apache.kafka.common.serialization.Serdes;
import org.apache.kafka.streams.KafkaStreams;
import org.apache.kafka.streams.KeyValue;
import org.apache.kafka.streams.StreamsBuilder;
import org.apache.kafka.streams.kstream.Consumed;
import org.apache.kafka.streams.kstream.Materialized;
import org.apache.kafka.streams.kstream.TimeWindows;

/** Counts by key in a table, and in tumbling windows. Both are in RocksDB, with changelogs. See stateful.py. */
class Client {
    static final String TOPIC = System.getenv("TOPIC");
    static final Duration WINDOW = Duration.ofMillis(Long.parseLong(System.getenv("WINDOW_MS")));

    public static void main(String[] arguments) {
        var builder = new StreamsBuilder();
        var events = builder.stream(TOPIC, Consumed.with(Serdes.String(), Serdes.String())
                .withTimestampExtractor((record, previous) -> Long.parseLong(record.value().toString().split(" ")[0])));
        // With groupBy, the records also pass through a repartition topic.
        events.groupBy((key, event) -> key)
                .aggregate(() -> "0", (key, event, count) -> event.endsWith("delete") ? null : "" + (Long.parseLong(count) + 1),
                        Materialized.as("counts"))
                .toStream()
                .to(TOPIC + "-counts");
        events.filter((key, event) -> event.endsWith("add"))
                .groupByKey()
                .windowedBy(TimeWindows.ofSizeAndGrace(WINDOW, Duration.ofHours(1)))
                .count(Materialized.as("windows"))
                .toStream()
                .map((windowed, count) -> KeyValue.pair(windowed.key() + "@" + windowed.window().start(), "" + count))
                .to(TOPIC + "-windows");

        var settings = new Properties();
        settings.put("bootstrap.servers", System.getenv("KAFKA"));
        settings.put("application.id", TOPIC);
        settings.put("state.dir", System.getenv("STATE"));
        settings.put("replication.factor", System.getenv("REPLICAS"));
        settings.put("default.key.serde", Serdes.StringSerde.class);
        settings.put("default.value.serde", Serdes.StringSerde.class);
        settings.put("commit.interval.ms", 1_000);
        // Without a cache, every update is written.
        settings.put("statestore.cache.max.bytes", 0);
        // Streams does not leave its group when it stops, so the next run waits for this timeout.
        settings.put("session.timeout.ms", 10_000);
        var streams = new KafkaStreams(builder.build(), settings);
        Runtime.getRuntime().addShutdownHook(new Thread(streams::close));
        streams.start();
    }
}
