import java.time.Duration;
import java.util.List;
import java.util.Map;
import java.util.concurrent.ForkJoinPool;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.common.serialization.StringDeserializer;

/** The group member for ../mirror/groups.py. */
class Member {
    public static void main(String[] arguments) {
        Map<String, Object> settings = Map.of("bootstrap.servers", System.getenv("KAFKA"), "group.id", System.getenv("GROUP"),
                "auto.offset.reset", "earliest", "auto.commit.interval.ms", 100);
        var input = ForkJoinPool.commonPool().submit(() -> System.in.read());
        try (var member = new KafkaConsumer<>(settings, new StringDeserializer(), new StringDeserializer())) {
            member.subscribe(List.of(System.getenv("TOPICS").split(" ")));
            while (!input.isDone()) {
                member.poll(Duration.ofMillis(100)).forEach(record -> System.out.println(record.topic() + " " + record.offset()));
            }
        }
    }
}
