// Writes, reads, commits offsets, ends transactions and reads with a share group, and prints each success.
//
// tests/system/failover/pause_table/clients.rs describes the arguments and the output. The coordinators get the names in the variables
// GROUP, SHARE_GROUP and TRANSACTIONAL_ID; transactions write to TRANSACTIONS_TOPIC.

import java.time.Duration;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.consumer.KafkaShareConsumer;
import org.apache.kafka.clients.consumer.OffsetAndMetadata;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.KafkaException;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;

public class Pauses {
    static final Duration POLL = Duration.ofSeconds(1);
    static final Map<String, Object> COMMON = new HashMap<>();
    static String topic;
    static int partitions;
    static long intervalMs;

    interface Work {
        void run() throws InterruptedException;
    }

    public static void main(String[] arguments) throws Exception {
        COMMON.put("bootstrap.servers", arguments[0]);
        topic = arguments[1];
        partitions = Integer.parseInt(arguments[2]);
        intervalMs = Long.parseLong(arguments[3]);
        if (arguments[4].equals("tuned")) {
            COMMON.put("request.timeout.ms", 2000);
            COMMON.put("socket.connection.setup.timeout.ms", 1000);
        }
        repeat(Pauses::write);
        repeat(Pauses::read);
        repeat(Pauses::commit);
        repeat(Pauses::transact);
        repeat(Pauses::share);
        System.in.readAllBytes();
        Runtime.getRuntime().halt(0);
    }

    // After an exception, the work starts again with a new client, as an application would.
    static void repeat(Work work) {
        new Thread(() -> {
            while (true) {
                try {
                    work.run();
                } catch (KafkaException | IllegalStateException error) {
                    System.out.println("error " + error);
                } catch (InterruptedException interrupted) {
                    return;
                }
            }
        }).start();
    }

    static Map<String, Object> settings(Map<String, Object> own) {
        Map<String, Object> all = new HashMap<>(COMMON);
        all.putAll(own);
        return all;
    }

    static KafkaProducer<String, String> producer(Map<String, Object> own) {
        return new KafkaProducer<>(settings(own), new StringSerializer(), new StringSerializer());
    }

    static KafkaConsumer<String, String> consumer(Map<String, Object> own) {
        return new KafkaConsumer<>(settings(own), new StringDeserializer(), new StringDeserializer());
    }

    static void write() throws InterruptedException {
        try (KafkaProducer<String, String> producer = producer(Map.of())) {
            for (long number = 0; ; number++) {
                for (int partition = 0; partition < partitions; partition++) {
                    String line = "write " + partition + " " + number;
                    producer.send(
                        new ProducerRecord<>(topic, partition, null, Long.toString(number)),
                        (stored, error) -> System.out.println(error == null ? line : "error " + error));
                }
                Thread.sleep(intervalMs);
            }
        }
    }

    static void read() {
        try (KafkaConsumer<String, String> consumer = consumer(Map.of("group.id", topic, "auto.offset.reset", "earliest"))) {
            consumer.subscribe(List.of(topic));
            while (true) {
                consumer.poll(POLL).forEach(r -> System.out.println("read " + r.partition() + " " + r.value() + " " + r.offset()));
            }
        }
    }

    static void commit() throws InterruptedException {
        try (KafkaConsumer<String, String> consumer = consumer(Map.of("group.id", System.getenv("GROUP"), "enable.auto.commit", false))) {
            for (long offset = 0; ; offset++) {
                consumer.commitSync(Map.of(new TopicPartition(topic, 0), new OffsetAndMetadata(offset)));
                System.out.println("commit");
                Thread.sleep(intervalMs);
            }
        }
    }

    static void transact() throws InterruptedException {
        try (KafkaProducer<String, String> producer = producer(Map.of("transactional.id", System.getenv("TRANSACTIONAL_ID")))) {
            producer.initTransactions();
            while (true) {
                producer.beginTransaction();
                for (int partition = 0; partition < partitions; partition++) {
                    producer.send(new ProducerRecord<>(System.getenv("TRANSACTIONS_TOPIC"), partition, null, "x"));
                }
                producer.commitTransaction();
                System.out.println("transaction");
                Thread.sleep(intervalMs);
            }
        }
    }

    static void share() {
        Map<String, Object> settings = settings(Map.of("group.id", System.getenv("SHARE_GROUP")));
        try (KafkaShareConsumer<String, String> consumer = new KafkaShareConsumer<>(settings, new StringDeserializer(), new StringDeserializer())) {
            consumer.subscribe(List.of(topic));
            while (true) {
                consumer.poll(POLL).forEach(r -> System.out.println("share " + r.partition()));
            }
        }
    }
}
