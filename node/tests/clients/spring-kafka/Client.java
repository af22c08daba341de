// A Spring Boot application that declares a topic with configs, sends to it and listens. It prints what it finds.

import java.util.List;
import java.util.concurrent.CountDownLatch;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.admin.NewTopic;
import org.apache.kafka.common.config.ConfigResource;
import org.springframework.boot.SpringApplication;
import org.springframework.boot.autoconfigure.EnableAutoConfiguration;
import org.springframework.context.annotation.Bean;
import org.springframework.context.annotation.Configuration;
import org.springframework.kafka.annotation.KafkaListener;
import org.springframework.kafka.config.TopicBuilder;
import org.springframework.kafka.core.KafkaAdmin;
import org.springframework.kafka.core.KafkaTemplate;

@Configuration(proxyBeanMethods = false)
@EnableAutoConfiguration
public class Client {
    static final CountDownLatch REMAINING = new CountDownLatch(20);

    @Bean
    NewTopic topic() {
        int replicas = Integer.parseInt(System.getenv("REPLICAS"));
        return TopicBuilder.name(System.getenv("TOPIC")).partitions(6).replicas(replicas)
                .config("min.insync.replicas", String.valueOf(replicas / 2 + 1)).config("compression.type", "zstd").build();
    }

    @KafkaListener(topics = "${TOPIC}", groupId = "shop::${TOPIC}")
    void listen(String value) {
        System.out.println("received " + value);
        REMAINING.countDown();
    }

    @SuppressWarnings("unchecked")
    public static void main(String[] arguments) throws Exception {
        String topic = System.getenv("TOPIC");
        try (var context = SpringApplication.run(Client.class, "--spring.kafka.bootstrap-servers=" + System.getenv("KAFKA"),
                "--spring.kafka.consumer.auto-offset-reset=earliest", "--spring.main.banner-mode=off", "--logging.level.root=warn")) {
            KafkaTemplate<String, String> template = context.getBean(KafkaTemplate.class);
            for (int number = 0; number < 20; number++) {
                template.send(topic, "key" + number, "order" + number).get();
            }
            REMAINING.await();
            System.out.println("partitions " + template.partitionsFor(topic).size());
            try (var admin = Admin.create(context.getBean(KafkaAdmin.class).getConfigurationProperties())) {
                var resource = new ConfigResource(ConfigResource.Type.TOPIC, topic);
                admin.describeConfigs(List.of(resource)).all().get().get(resource).entries().stream()
                        .filter(entry -> entry.source().name().equals("DYNAMIC_TOPIC_CONFIG"))
                        .forEach(entry -> System.out.println("config " + entry.name() + "=" + entry.value()));
            }
        }
    }
}
