import java.util.Properties;
import org.apache.kafka.common.serialization.Serdes;
import org.apache.kafka.streams.KafkaStreams;
import org.apache.kafka.streams.StreamsBuilder;

/** Counts by key, through a repartition topic and a store with a changelog. See exactly_once.py. */
class ExactlyOnce {
    public static void main(String[] arguments) {
        String topic = System.getenv("TOPIC");
        var builder = new StreamsBuilder();
        builder.<String, String>stream(topic).groupBy((key, value) -> key).count()
                .toStream().mapValues((key, count) -> key + " " + count).to(topic + "-out");

        var settings = new Properties();
        settings.put("bootstrap.servers", System.getenv("KAFKA"));
        settings.put("application.id", topic);
        settings.put("processing.guarantee", "exactly_once_v2");
        settings.put("state.dir", System.getenv("STATE"));
        settings.put("replication.factor", System.getenv("REPLICAS"));
        settings.put("default.key.serde", Serdes.StringSerde.class);
        settings.put("default.value.serde", Serdes.StringSerde.class);
        settings.put("commit.interval.ms", 500);
        // Without a cache, every update is written.
        settings.put("statestore.cache.max.bytes", 0);
        // The next run waits for this timeout.
        settings.put("session.timeout.ms", 10_000);
        new KafkaStreams(builder.build(), settings).start();
    }
}
