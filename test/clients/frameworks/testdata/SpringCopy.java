package copy;

import java.util.Map;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;
import org.springframework.context.annotation.AnnotationConfigApplicationContext;
import org.springframework.context.annotation.Bean;
import org.springframework.kafka.annotation.EnableKafka;
import org.springframework.kafka.annotation.KafkaListener;
import org.springframework.kafka.annotation.TopicPartition;
import org.springframework.kafka.config.ConcurrentKafkaListenerContainerFactory;
import org.springframework.kafka.core.DefaultKafkaConsumerFactory;
import org.springframework.kafka.core.DefaultKafkaProducerFactory;
import org.springframework.kafka.core.KafkaTemplate;
import org.springframework.kafka.transaction.KafkaTransactionManager;

/** Copies the topic GROUP-in to GROUP-out. It reads the system properties group and kafka.bootstrap.servers. */
@EnableKafka
public class SpringCopy {
    private static final String GROUP = System.getProperty("group");
    private static final String SERVERS = System.getProperty("kafka.bootstrap.servers");

    private final DefaultKafkaProducerFactory<String, String> producers = new DefaultKafkaProducerFactory<>(
        Map.of("bootstrap.servers", SERVERS, "transactional.id", GROUP + "-"), new StringSerializer(), new StringSerializer());
    private final KafkaTemplate<String, String> template = new KafkaTemplate<>(producers);

    public static void main(String[] args) {
        new AnnotationConfigApplicationContext(SpringCopy.class).registerShutdownHook();
    }

    @Bean
    DefaultKafkaProducerFactory<String, String> producerFactory() {
        return producers;
    }

    @Bean
    ConcurrentKafkaListenerContainerFactory<String, String> kafkaListenerContainerFactory() {
        var factory = new ConcurrentKafkaListenerContainerFactory<String, String>();
        factory.setConsumerFactory(new DefaultKafkaConsumerFactory<>(
            Map.of("bootstrap.servers", SERVERS), new StringDeserializer(), new StringDeserializer()));
        factory.getContainerProperties().setKafkaAwareTransactionManager(new KafkaTransactionManager<>(producers));
        return factory;
    }

    @KafkaListener(groupId = "${group}", topicPartitions = @TopicPartition(topic = "${group}-in", partitions = "0-2"))
    public void copy(String value) {
        template.send(GROUP + "-out", value);
    }
}
