import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.Comparator;
import java.util.HashMap;
import java.util.Map;
import java.util.Optional;
import org.apache.flink.api.common.eventtime.WatermarkStrategy;
import org.apache.flink.api.common.serialization.SimpleStringSchema;
import org.apache.flink.configuration.Configuration;
import org.apache.flink.connector.base.DeliveryGuarantee;
import org.apache.flink.connector.kafka.sink.KafkaRecordSerializationSchema;
import org.apache.flink.connector.kafka.sink.KafkaSink;
import org.apache.flink.connector.kafka.sink.TransactionNamingStrategy;
import org.apache.flink.connector.kafka.source.KafkaSource;
import org.apache.flink.core.execution.SavepointFormatType;
import org.apache.flink.streaming.api.environment.StreamExecutionEnvironment;

/**
 * Copies a topic into two exactly-once sinks, and resumes from the newest checkpoint. See exactly_once.py.
 *
 * With SAVEPOINT, it stops with a savepoint once that directory is created, and the next run resumes from it. See mirror/applications.py.
 */
public class ExactlyOnce {
    static final String SERVERS = System.getenv("KAFKA"), TOPIC = System.getenv("TOPIC");

    static KafkaSink<String> sink(String topic, TransactionNamingStrategy naming) {
        var records = KafkaRecordSerializationSchema.<String>builder().setTopic(topic)
                .setKeySerializationSchema((String value) -> value.split(" ")[0].getBytes())
                .setValueSerializationSchema(new SimpleStringSchema()).build();
        return KafkaSink.<String>builder().setBootstrapServers(SERVERS).setRecordSerializer(records)
                .setDeliveryGuarantee(DeliveryGuarantee.EXACTLY_ONCE).setTransactionalIdPrefix(topic).setTransactionNamingStrategy(naming).build();
    }

    static Optional<Path> newestCheckpoint(Path state) throws IOException {
        try (var files = Files.walk(Files.createDirectories(state))) {
            return files.filter(file -> file.endsWith("_metadata")).map(Path::getParent)
                    .max(Comparator.comparing(directory -> Long.parseLong(directory.getFileName().toString().replace("chk-", ""))));
        }
    }

    static Optional<Path> onlyEntry(Path directory) throws IOException {
        if (!Files.exists(directory)) {
            return Optional.empty();
        }
        try (var entries = Files.list(directory)) {
            return entries.findAny();
        }
    }

    public static void main(String[] arguments) throws Exception {
        var state = Path.of(System.getenv("STATE"));
        var settings = new HashMap<>(Map.of(
                "execution.checkpointing.interval", "1s",
                "execution.checkpointing.dir", state.toUri().toString(),
                "execution.checkpointing.externalized-checkpoint-retention", "RETAIN_ON_CANCELLATION",
                "io.tmp.dirs", Files.createDirectories(Path.of(state + "-tmp")).toString(),
                "rest.bind-address", "127.0.0.1"));
        var savepoints = Optional.ofNullable(System.getenv("SAVEPOINT")).map(Path::of);
        var restored = savepoints.isPresent() ? onlyEntry(savepoints.get()) : newestCheckpoint(state);
        restored.ifPresent(checkpoint -> settings.put("execution.state-recovery.path", checkpoint.toUri().toString()));
        // A sink would try to commit the transactions in its state again, which the other cluster does not know.
        boolean hasMoved = savepoints.isPresent() && restored.isPresent();
        settings.put("execution.state-recovery.ignore-unclaimed-state", "" + hasMoved);
        var suffix = hasMoved ? "-moved" : "";
        var job = StreamExecutionEnvironment.createLocalEnvironment(2, Configuration.fromMap(settings));
        var source = KafkaSource.<String>builder().setBootstrapServers(SERVERS).setTopics(TOPIC).setGroupId(TOPIC)
                .setValueOnlyDeserializer(new SimpleStringSchema()).build();
        var values = job.fromSource(source, WatermarkStrategy.noWatermarks(), "source").uid("source");
        // After a restart, the first sink finds its open transactions by probing ids, and the second by listing them.
        values.sinkTo(sink(TOPIC + "-out", TransactionNamingStrategy.INCREMENTING)).uid("out" + suffix);
        values.sinkTo(sink(TOPIC + "-pooled", TransactionNamingStrategy.POOLING)).uid("pooled" + suffix);
        if (savepoints.isEmpty() || hasMoved) {
            job.execute();
            return;
        }
        var running = job.executeAsync();
        while (!Files.exists(savepoints.get())) {
            Thread.sleep(100);
        }
        running.stopWithSavepoint(false, savepoints.get().toUri().toString(), SavepointFormatType.CANONICAL).get();
        System.exit(0);
    }
}
