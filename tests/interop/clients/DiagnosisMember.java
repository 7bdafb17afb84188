// Consumers with their default settings, which log all that they do. diagnosis_member.py describes the input and the output.
//
// Argument: HOST:PORT. A member is a thread, and a crash halts the virtual machine, so a member that may crash needs one of its own.

import java.time.Duration;
import java.time.Instant;
import java.util.Collection;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import org.apache.kafka.clients.consumer.ConsumerRebalanceListener;
import org.apache.kafka.clients.consumer.ConsumerRecords;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.consumer.OffsetAndMetadata;
import org.apache.kafka.common.KafkaException;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.ByteArrayDeserializer;

public class DiagnosisMember implements ConsumerRebalanceListener {
    final Map<String, String> words = new HashMap<>();
    KafkaConsumer<byte[], byte[]> consumer;

    public static void main(String[] arguments) {
        for (String line; (line = IO.readln()) != null; ) {
            DiagnosisMember member = new DiagnosisMember();
            for (String word : line.split(" ")) {
                member.words.put(word.split("=")[0], word.split("=")[1]);
            }
            Thread.ofPlatform().start(() -> {
                try {
                    member.run(arguments[0]);
                } catch (Exception error) {
                    error.printStackTrace();
                    member.logError("error", error);
                }
            });
        }
        Runtime.getRuntime().halt(0);
    }

    void run(String bootstrap) throws InterruptedException {
        log("start", ", \"client_id\": \"" + words.get("client_id") + "\"");
        Map<String, Object> settings = Map.of(
            "bootstrap.servers", bootstrap,
            "group.id", words.get("group"),
            "group.protocol", words.get("protocol"),
            "client.id", words.get("client_id"),
            "auto.offset.reset", words.get("reset"),
            "enable.auto.commit", is("commits", "auto"));
        consumer = new KafkaConsumer<>(settings, new ByteArrayDeserializer(), new ByteArrayDeserializer());
        consumer.subscribe(List.of(words.get("topic")), this);
        if (is("stop", "crash")) {
            Thread.ofPlatform().start(this::crashLater);
        }
        Instant closeAt = is("stop", "close") ? Instant.now().plus(duration("stop_seconds")) : Instant.MAX;
        for (Instant called; (called = Instant.now()).isBefore(closeAt); ) {
            ConsumerRecords<byte[], byte[]> records = consumer.poll(Duration.ofSeconds(1));
            if (!records.isEmpty()) {
                log("batch", ", \"called\": " + seconds(called));
                if (!process(records)) {
                    break;
                }
            }
        }
        log("close", "");
        consumer.close();
        log("closed", "");
    }

    // Returns false if the application has failed, and closes its consumer.
    boolean process(ConsumerRecords<byte[], byte[]> records) throws InterruptedException {
        Map<TopicPartition, OffsetAndMetadata> finished = new HashMap<>();
        // The time for a record includes its commit. Otherwise, a slow broker could make a healthy member exceed its poll interval.
        Instant due = Instant.now();
        for (var record : records) {
            logOffset("begin", record.partition(), record.offset());
            if (is("bad_record", record.partition() + ":" + record.offset())) {
                log("fault", "");
                if (is("fault", "hang")) {
                    Thread.sleep(Long.MAX_VALUE);
                } else if (is("fault", "crash")) {
                    crash();
                }
                return false;
            }
            due = due.plus(duration("record_seconds"));
            Thread.sleep(Duration.between(Instant.now(), due));
            logOffset("end", record.partition(), record.offset());
            finished.put(new TopicPartition(record.topic(), record.partition()), new OffsetAndMetadata(record.offset() + 1));
            if (is("commits", "record")) {
                commit(finished);
                finished.clear();
            }
        }
        if (is("commits", "batch")) {
            commit(finished);
        }
        return true;
    }

    void commit(Map<TopicPartition, OffsetAndMetadata> offsets) {
        try {
            consumer.commitSync(offsets);
            offsets.forEach((partition, next) -> logOffset("committed", partition.partition(), next.offset()));
        } catch (KafkaException error) {
            // A rebalance refuses commits, and the next poll completes it.
            logError("refused", error);
        }
    }

    void crashLater() {
        try {
            Thread.sleep(duration("stop_seconds"));
        } catch (InterruptedException error) {
            logError("error", error);
        }
        crash();
    }

    void crash() {
        log("crash", "");
        Runtime.getRuntime().halt(1);
    }

    @Override
    public void onPartitionsAssigned(Collection<TopicPartition> partitions) {
        logPartitions("assigned", partitions);
    }

    @Override
    public void onPartitionsRevoked(Collection<TopicPartition> partitions) {
        logPartitions("revoked", partitions);
    }

    boolean is(String word, String value) {
        return words.get(word).equals(value);
    }

    Duration duration(String word) {
        return Duration.ofMillis((long) (1000 * Double.parseDouble(words.get(word))));
    }

    void logPartitions(String event, Collection<TopicPartition> partitions) {
        log(event, ", \"partitions\": " + partitions.stream().map(TopicPartition::partition).toList());
    }

    void logOffset(String event, int partition, long offset) {
        log(event, ", \"partition\": " + partition + ", \"offset\": " + offset);
    }

    void logError(String event, Exception error) {
        log(event, ", \"error\": \"" + error.getClass().getName() + "\"");
    }

    void log(String event, String fields) {
        String member = ", \"group\": \"" + words.get("group") + "\", \"member\": \"" + words.get("member") + "\"";
        IO.println("{\"time\": " + seconds(Instant.now()) + member + ", \"event\": \"" + event + "\"" + fields + "}");
    }

    static String seconds(Instant time) {
        return Double.toString(time.getEpochSecond() + time.getNano() / 1e9);
    }
}
