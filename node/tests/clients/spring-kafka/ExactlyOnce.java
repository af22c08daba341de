import java.util.List;
import org.apache.kafka.clients.consumer.ConsumerRecord;
import org.springframework.beans.factory.annotation.Autowired;
import org.springframework.boot.SpringApplication;
import org.springframework.boot.autoconfigure.EnableAutoConfiguration;
import org.springframework.context.annotation.Configuration;
import org.springframework.kafka.annotation.KafkaListener;
import org.springframework.kafka.core.KafkaTemplate;

/** A listener whose container commits its results and offsets in one transaction. See exactly_once.py. */
@Configuration(proxyBeanMethods = false)
@EnableAutoConfiguration
public class ExactlyOnce {
    @Autowired
    KafkaTemplate<String, String> template;

    @KafkaListener(topics = "${TOPIC}", groupId = "${TOPIC}", batch = "true")
    void listen(List<ConsumerRecord<String, String>> records) throws InterruptedException {
        records.forEach(record -> template.send(record.topic() + "-out", record.key(), record.value()));
        // Keeps the transaction open, so that a kill is likely to interrupt one.
        Thread.sleep(200);
    }

    public static void main(String[] arguments) {
        SpringApplication.run(ExactlyOnce.class, "--spring.kafka.bootstrap-servers=" + System.getenv("KAFKA"),
                "--spring.kafka.producer.transaction-id-prefix=${TOPIC}-", "--spring.kafka.consumer.isolation-level=read-committed",
                "--spring.kafka.consumer.auto-offset-reset=earliest", "--spring.kafka.consumer.properties.session.timeout.ms=10000");
    }
}
