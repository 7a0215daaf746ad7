import java.io.*;
import java.time.Duration;
import java.util.*;
import java.util.function.BiConsumer;
import org.apache.kafka.clients.consumer.*;
import org.apache.kafka.clients.producer.*;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.*;

/** Runs jobs with the Java client. jobs_test.go describes the jobs, and programs_test.go the input and output. */
public class Jobs {
    record Job(String name, String input, String output, String subscription, String protocol, Map<String, Object> settings) {
        void consume(BiConsumer<Consumer<String, String>, ConsumerRecord<String, String>> process) {
            var all = new HashMap<>(settings);
            all.putAll(Map.of("group.id", name, "group.protocol", protocol, "auto.offset.reset", "earliest", "enable.auto.commit", "false"));
            var consumer = new KafkaConsumer<>(all, new StringDeserializer(), new StringDeserializer());
            try (consumer) {
                if (subscription.startsWith("^")) consumer.subscribe(new SubscriptionPattern(subscription));
                else consumer.subscribe(List.of(subscription));
                while (true) {
                    for (var r : consumer.poll(Duration.ofSeconds(1))) {
                        process.accept(consumer, r);
                        if (r.value().equals("last")) return;
                    }
                }
            }
        }

        void copy() {
            var all = new HashMap<>(settings);
            all.put("transactional.id", name);
            var producer = new KafkaProducer<>(all, new StringSerializer(), new StringSerializer());
            try {
                producer.initTransactions();
                consume((consumer, r) -> {
                    producer.beginTransaction();
                    for (int p = 0; p < 3; p++) producer.send(new ProducerRecord<>(output, p, null, name));
                    var offsets = Map.of(new TopicPartition(input, 0), new OffsetAndMetadata(r.offset() + 1));
                    producer.sendOffsetsToTransaction(offsets, consumer.groupMetadata());
                    producer.commitTransaction();
                });
            } finally {
                producer.close(Duration.ZERO);
            }
        }

        void run() {
            try {
                if (output.isEmpty()) consume((consumer, r) -> consumer.commitSync());
                else copy();
                System.out.println(name + " succeeded");
            } catch (RuntimeException e) {
                System.out.println(name + " " + e + ", cause: " + e.getCause());
            }
        }
    }

    public static void main(String[] args) {
        new BufferedReader(new InputStreamReader(System.in)).lines().forEach(line -> {
            String[] fields = line.split("\t");
            var settings = new HashMap<String, Object>();
            Arrays.stream(fields).skip(5).map(f -> f.split("=", 2)).forEach(f -> settings.put(f[0], f[1]));
            new Thread(new Job(fields[0], fields[1], fields[2], fields[3], fields[4], settings)::run).start();
        });
    }
}
