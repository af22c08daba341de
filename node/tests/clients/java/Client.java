import static java.nio.charset.StandardCharsets.UTF_8;
import static java.util.stream.Collectors.joining;

import java.io.PrintStream;
import java.time.Duration;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Properties;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.Future;
import java.util.stream.IntStream;
import java.util.stream.StreamSupport;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.admin.NewTopic;
import org.apache.kafka.clients.consumer.ConsumerRecord;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.clients.producer.RecordMetadata;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.header.Headers;
import org.apache.kafka.common.header.internals.RecordHeader;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;

class Client {
    static final String TOPIC = System.getenv("TOPIC");
    static final String VALUE = System.getenv("VALUE");
    static final int PARTITIONS = Integer.parseInt(System.getenv("PARTITIONS"));
    static final short REPLICAS = Short.parseShort(System.getenv("REPLICAS"));
    static final int RECORDS = Integer.parseInt(System.getenv("RECORDS"));
    static final PrintStream OUT = new PrintStream(System.out, false, UTF_8);

    static Map<String, Object> settings(Map<String, Object> more) {
        var settings = new HashMap<String, Object>(more);
        settings.put("bootstrap.servers", System.getenv("KAFKA"));
        return settings;
    }

    static void show(String kind, int partition, long offset, String key, Headers headers, String value) {
        var named = StreamSupport.stream(headers.spliterator(), false)
                .map(header -> header.key() + "=" + new String(header.value(), UTF_8)).collect(joining(","));
        OUT.printf("%s %d %d %s %s %s%n", kind, partition, offset, key, named, value);
    }

    static void produce(String kind, String codec, boolean idempotent) throws Exception {
        var settings = settings(Map.of("compression.type", codec, "enable.idempotence", idempotent));
        try (var producer = new KafkaProducer<>(settings, new StringSerializer(), new StringSerializer())) {
            var records = new ArrayList<ProducerRecord<String, String>>();
            var sent = new ArrayList<Future<RecordMetadata>>();
            for (int number = 0; number < RECORDS; number++) {
                var record = new ProducerRecord<>(TOPIC, "" + number, VALUE + number);
                record.headers().add(new RecordHeader("codec", codec.getBytes(UTF_8)));
                record.headers().add(new RecordHeader("idempotent", ("" + idempotent).getBytes(UTF_8)));
                records.add(record);
                sent.add(producer.send(record));
            }
            for (int number = 0; number < RECORDS; number++) {
                var record = records.get(number);
                var place = sent.get(number).get();
                show(kind, place.partition(), place.offset(), record.key(), record.headers(), record.value());
            }
        }
    }

    static KafkaConsumer<String, String> consumer(Map<String, Object> settings) {
        return new KafkaConsumer<>(settings(settings), new StringDeserializer(), new StringDeserializer());
    }

    static void consume() {
        try (var consumer = consumer(Map.of("isolation.level", System.getenv().getOrDefault("ISOLATION", "read_uncommitted")))) {
            var partitions = IntStream.range(0, PARTITIONS).mapToObj(number -> new TopicPartition(TOPIC, number)).toList();
            var last = consumer.endOffsets(partitions);
            var first = consumer.beginningOffsets(partitions);
            first.forEach((place, offset) -> OUT.println("first " + place.partition() + " " + offset));
            last.forEach((place, offset) -> OUT.println("last " + place.partition() + " " + offset));
            consumer.assign(partitions);
            consumer.seekToBeginning(partitions);
            while (partitions.stream().anyMatch(place -> consumer.position(place) < last.get(place))) {
                poll("read", consumer);
            }
        }
    }

    /** Shows the records that have come, and counts them. */
    static int poll(String kind, KafkaConsumer<String, String> consumer) {
        var records = consumer.poll(Duration.ofMillis(100));
        for (ConsumerRecord<String, String> record : records) {
            show(kind, record.partition(), record.offset(), record.key(), record.headers(), record.value());
        }
        return records.count();
    }

    static final Map<String, Object> CLASSIC = Map.of("session.timeout.ms", 6000, "heartbeat.interval.ms", 500);
    static final Map<String, Object> NEWER = Map.of("group.protocol", "consumer");

    static KafkaConsumer<String, String> join(Map<String, Object> protocol) {
        var settings = new HashMap<String, Object>(protocol);
        settings.putAll(Map.of("group.id", TOPIC + "-group", "auto.offset.reset", "earliest"));
        var member = consumer(settings);
        member.subscribe(List.of(TOPIC));
        return member;
    }

    /** Polls until both members have the same number of partitions. */
    static void share(String kind, KafkaConsumer<String, String> one, KafkaConsumer<String, String> two) {
        while (one.assignment().size() != PARTITIONS / 2 || two.assignment().size() != PARTITIONS / 2) {
            poll(kind, one);
            poll(kind, two);
        }
    }

    static String partitions(KafkaConsumer<String, String> member) {
        return member.assignment().stream().map(place -> "" + place.partition()).collect(joining(","));
    }

    static void readAsGroup(int count) throws Exception {
        try (var one = join(CLASSIC)) {
            while (count > 0) {
                count -= poll("grouped", one);
            }
            one.commitSync();
            try (var two = join(CLASSIC)) {
                share("grouped", one, two);
                OUT.println("shared " + partitions(one) + " " + partitions(two));
            }
        }

        // The group goes on in the newer protocol.
        try (var one = join(NEWER); var two = join(NEWER)) {
            share("resumed", one, two);
            produce("later", "none", true);
            for (count = RECORDS; count > 0; ) {
                count -= poll("resumed", one) + poll("resumed", two);
            }
        }
    }

    public static void main(String[] arguments) throws Exception {
        if (System.getenv("READ_ONLY") != null) {
            consume();
            OUT.flush();
            return;
        }
        var build = new Properties();
        build.load(KafkaProducer.class.getResourceAsStream("/kafka/kafka-version.properties"));
        OUT.println("version " + build.getProperty("version"));
        var deleted = List.of(TOPIC + "-deleted");
        var codecs = System.getenv("CODECS").split(" ");
        try (var admin = Admin.create(settings(Map.of()))) {
            for (var topic : List.of(TOPIC, TOPIC + "-deleted")) {
                admin.createTopics(List.of(new NewTopic(topic, PARTITIONS, REPLICAS))).all().get();
            }
            for (var codec : codecs) {
                produce("sent", codec, false);
                produce("sent", codec, true);
            }
            consume();

            admin.deleteTopics(deleted).all().get();
            try {
                admin.deleteTopics(deleted).all().get();
            } catch (ExecutionException error) {
                OUT.println("unknown " + error.getCause().getClass().getSimpleName());
            }
        }

        readAsGroup(codecs.length * 2 * RECORDS);
        OUT.flush();
    }
}
