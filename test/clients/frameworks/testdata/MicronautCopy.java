package copy;

import io.micronaut.configuration.kafka.annotation.KafkaListener;
import io.micronaut.configuration.kafka.annotation.OffsetStrategy;
import io.micronaut.configuration.kafka.annotation.Topic;
import io.micronaut.messaging.annotation.SendTo;
import io.micronaut.runtime.Micronaut;

/** Copies the topic GROUP-in to GROUP-out. It reads the system properties group and kafka.bootstrap.servers. */
@KafkaListener(
    groupId = "${group}",
    producerClientId = "${group}",
    producerTransactionalId = "${group}",
    offsetStrategy = OffsetStrategy.SEND_TO_TRANSACTION)
public class MicronautCopy {
    public static void main(String[] args) {
        Micronaut.run(MicronautCopy.class, args);
    }

    @Topic("${group}-in")
    @SendTo("${group}-out")
    public String copy(String value) {
        return value;
    }
}
