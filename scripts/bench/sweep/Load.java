// Load from Kafka's Java producer with its default settings. It has the arguments and the output of load.py.

import java.util.*;
import java.util.concurrent.Semaphore;
import java.util.concurrent.locks.LockSupport;
import org.apache.kafka.clients.producer.*;
import org.apache.kafka.common.serialization.ByteArraySerializer;

public class Load {
    static final int RECORD_BYTES = 1024, UNACKNOWLEDGED_MAX = 30_000, SAMPLED_ONE_IN = 7;

    public static void main(String[] arguments) throws Exception {
        var settings = new HashMap<String, Object>(Map.of("bootstrap.servers", arguments[0]));
        if (System.getenv("CA") != null) {
            settings.putAll(Map.of("security.protocol", "SSL", "ssl.truststore.type", "PEM", "ssl.truststore.location", System.getenv("CA")));
        }
        var producers = new ArrayList<Producer<byte[], byte[]>>();
        for (int count = Integer.parseInt(arguments[2]); count > 0; count--) {
            producers.add(new KafkaProducer<>(settings, new ByteArraySerializer(), new ByteArraySerializer()));
        }
        producers.forEach(producer -> producer.partitionsFor(arguments[1]));
        for (String phase : Arrays.copyOfRange(arguments, 4, arguments.length)) {
            String[] parts = phase.split(":");
            run(producers, arguments[1], arguments[3].equals("keyed"), Long.parseLong(parts[0]), Long.parseLong(parts[1]));
        }
    }

    static void run(List<Producer<byte[], byte[]>> producers, String topic, boolean keyed, long rate, long seconds) throws Exception {
        var latencies = Collections.synchronizedList(new ArrayList<Long>());
        var window = new Semaphore(UNACKNOWLEDGED_MAX);
        byte[] value = new byte[RECORD_BYTES];
        long began = System.nanoTime(), sent = 0;
        for (; System.nanoTime() - began < seconds * 1e9; sent++) {
            long due = rate == 0 ? System.nanoTime() : began + sent * 1_000_000_000 / rate;
            while (due > System.nanoTime()) LockSupport.parkNanos(1_000_000);
            window.acquire();
            boolean sampled = sent % SAMPLED_ONE_IN == 0;
            var record = new ProducerRecord<>(topic, keyed ? Long.toString(sent).getBytes() : null, value);
            producers.get((int) (sent % producers.size())).send(record, (metadata, error) -> {
                if (error != null) {
                    System.err.println(error);
                    System.exit(1);
                }
                if (sampled) latencies.add(System.nanoTime() - due);
                window.release();
            });
        }
        window.acquire(UNACKNOWLEDGED_MAX);
        double took = (System.nanoTime() - began) / 1e9;
        Collections.sort(latencies);
        System.out.printf(Locale.ROOT, "{\"messages\": %d, \"mb_per_s\": %f, \"ack_ms\": {\"p50\": %f, \"p99\": %f}}%n", sent,
            sent * RECORD_BYTES / 1e6 / took, latencies.get(latencies.size() / 2) / 1e6, latencies.get((int) (latencies.size() * 0.99)) / 1e6);
    }
}
