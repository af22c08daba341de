// The workloads of bench-transactions.py that use Kafka's Java client, which follows transaction version 2.
//
//     java -cp CLASSES TransactionsBench.java SERVERS SECONDS ROW...
//
// Prints each result as `figure NAME VALUE`. Each row has a topic of the same name.

import java.time.Duration;
import java.util.*;
import java.util.concurrent.atomic.*;
import java.util.stream.IntStream;
import org.apache.kafka.clients.consumer.*;
import org.apache.kafka.clients.producer.*;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.*;

public class TransactionsBench {
    static final int PARTITIONS = 4, SLICES = 3, READS = 5, RECORDS_PER_TRANSACTION = 400, TRANSACTIONS_PER_SECOND = 100;
    static final byte[] SMALL = new byte[100], LARGE = new byte[1024];
    static final long COMMIT_INTERVAL_NS = 100_000_000;
    static final AtomicReference<Exception> failure = new AtomicReference<>();
    static String servers;
    static int seconds;

    public static void main(String[] arguments) throws Exception {
        servers = arguments[0];
        seconds = Integer.parseInt(arguments[1]);
        for (String row : Arrays.copyOfRange(arguments, 2, arguments.length)) {
            switch (row) {
                case "java" -> smallTransactions(row);
                case "commit" -> commitLatency(row);
                case "throughput" -> throughput(row);
                case "read" -> readCommitted(row);
                default -> throw new IllegalArgumentException("unknown row " + row);
            }
        }
    }

    static void smallTransactions(String topic) throws Exception {
        try (var producer = producer(topic, false)) {
            // The first two periods are a warm-up.
            double rate = 0;
            for (int period = 0; period < 3; period++) {
                long began = System.nanoTime(), count = 0;
                for (; since(began) < seconds; count++) {
                    beginSmall(producer, topic);
                    producer.commitTransaction();
                }
                rate = count / since(began);
            }
            print("java", rate);
        }
    }

    static void commitLatency(String topic) throws Exception {
        try (var producer = producer(topic, false); var plain = producer(null, false)) {
            List<Double> commits = new ArrayList<>(), appends = new ArrayList<>();
            for (long first = System.nanoTime(); since(first) < seconds;) {
                long began = System.nanoTime();
                plain.send(new ProducerRecord<>(topic, 2, null, SMALL)).get();
                appends.add(since(began) * 1000);
                beginSmall(producer, topic);
                producer.flush();
                began = System.nanoTime();
                producer.commitTransaction();
                commits.add(since(began) * 1000);
            }
            print("commit", median(commits));
            print("append", median(appends));
        }
    }

    static void beginSmall(Producer<byte[], byte[]> producer, String topic) {
        producer.beginTransaction();
        for (int partition = 0; partition < 2; partition++) producer.send(new ProducerRecord<>(topic, partition, null, SMALL));
    }

    /** Alternates between the two producers, because the speed of a disk drifts. The first slice of each is a warm-up. */
    static void throughput(String topic) throws Exception {
        try (var producer = producer(topic, true); var plain = producer(null, true)) {
            List<Double> with = new ArrayList<>(), without = new ArrayList<>();
            for (int slice = 0; slice <= SLICES; slice++) {
                without.add(produceSlice(plain, topic, false));
                with.add(produceSlice(producer, topic, true));
            }
            print("throughput", median(with.subList(1, with.size())));
            print("plain", median(without.subList(1, without.size())));
        }
    }

    static double produceSlice(Producer<byte[], byte[]> producer, String topic, boolean isTransactional) throws Exception {
        long first = System.nanoTime(), count = 0;
        while (since(first) < (double) seconds / SLICES) {
            long began = System.nanoTime();
            if (isTransactional) producer.beginTransaction();
            for (; System.nanoTime() - began < COMMIT_INTERVAL_NS; count++) sendLarge(producer, topic, count);
            if (isTransactional) producer.commitTransaction();
        }
        producer.flush();
        if (failure.get() != null) throw failure.get();
        return count * LARGE.length / 1e6 / since(first);
    }

    static void sendLarge(Producer<byte[], byte[]> producer, String topic, long number) {
        var record = new ProducerRecord<byte[], byte[]>(topic, (int) (number % PARTITIONS), null, LARGE);
        producer.send(record, (metadata, error) -> failure.compareAndSet(null, error));
    }

    static void readCommitted(String topic) throws Exception {
        long committed = 0;
        try (var producer = producer(topic, true)) {
            for (int transaction = 0; transaction < seconds * TRANSACTIONS_PER_SECOND; transaction++) {
                producer.beginTransaction();
                for (int number = 0; number < RECORDS_PER_TRANSACTION; number++) sendLarge(producer, topic, number);
                // An abort would discard the records that are not sent yet.
                producer.flush();
                if (transaction % 10 == 0) {
                    producer.abortTransaction();
                } else {
                    producer.commitTransaction();
                    committed += RECORDS_PER_TRANSACTION;
                }
            }
        }
        var partitions = IntStream.range(0, PARTITIONS).mapToObj(index -> new TopicPartition(topic, index)).toList();
        Map<String, Object> settings = Map.of("bootstrap.servers", servers, "isolation.level", "read_committed");
        List<Double> rates = new ArrayList<>();
        for (int read = 0; read < READS; read++) {
            try (var consumer = new KafkaConsumer<>(settings, new ByteArrayDeserializer(), new ByteArrayDeserializer())) {
                consumer.assign(partitions);
                // The end offsets of this isolation level lag until the last markers are written.
                Map<TopicPartition, Long> ends = consumer.endOffsets(partitions);
                partitions.forEach(partition -> consumer.seek(partition, 0));
                long began = System.nanoTime(), count = 0;
                while (count < committed || partitions.stream().anyMatch(one -> consumer.position(one) < ends.get(one))) {
                    count += consumer.poll(Duration.ofMillis(10)).count();
                    if (since(began) > 60) break;
                }
                rates.add(count * LARGE.length / 1e6 / since(began));
                if (count != committed) throw new IllegalStateException("read " + count + " records, but " + committed + " are committed");
            }
        }
        print("read", median(rates));
    }

    /** Returns an idempotent producer, which is transactional if it has an id. */
    static Producer<byte[], byte[]> producer(String id, boolean isBulk) {
        Map<String, Object> settings = new HashMap<>(Map.of("bootstrap.servers", servers, "acks", "all", "linger.ms", 0));
        if (isBulk) settings.putAll(Map.of("linger.ms", 5, "batch.size", 256 * 1024));
        if (id != null) settings.put("transactional.id", id);
        var producer = new KafkaProducer<>(settings, new ByteArraySerializer(), new ByteArraySerializer());
        if (id != null) producer.initTransactions();
        return producer;
    }

    static double since(long began) {
        return (System.nanoTime() - began) / 1e9;
    }

    static double median(List<Double> values) {
        return values.stream().sorted().toList().get(values.size() / 2);
    }

    static void print(String name, double value) {
        System.out.println("figure " + name + " " + value);
    }
}
