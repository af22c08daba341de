import java.util.Arrays;
import java.util.Map;
import java.util.Scanner;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.consumer.OffsetAndMetadata;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;

/** The driver for ../transactions.py. */
class Transactions {
    public static void main(String[] arguments) {
        String servers = System.getenv("KAFKA"), topic = System.getenv("TOPIC");
        var group = new KafkaConsumer<>(Map.of("bootstrap.servers", servers, "group.id", topic), new StringDeserializer(), new StringDeserializer());
        Map<String, Object> settings = Map.of("bootstrap.servers", servers, "transactional.id", System.getenv("TRANSACTIONAL_ID"),
                "transaction.timeout.ms", 600_000);
        var producer = new KafkaProducer<>(settings, new StringSerializer(), new StringSerializer());
        producer.initTransactions();
        for (var lines = new Scanner(System.in); lines.hasNextLine();) {
            var words = lines.nextLine().split(" ");
            try {
                switch (words[0]) {
                    case "begin" -> producer.beginTransaction();
                    case "send" -> {
                        for (var sent : Arrays.stream(words).skip(1).map(value -> producer.send(new ProducerRecord<>(topic, value, value))).toList()) {
                            sent.get();
                        }
                    }
                    case "offset" -> producer.sendOffsetsToTransaction(
                            Map.of(new TopicPartition(topic, 0), new OffsetAndMetadata(Long.parseLong(words[1]))), group.groupMetadata());
                    case "commit" -> producer.commitTransaction();
                    case "abort" -> producer.abortTransaction();
                }
                System.out.println("ok");
            } catch (Exception error) {
                System.out.println("error " + error + " " + error.getCause());
            }
        }
    }
}
