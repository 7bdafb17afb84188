// Reads the first records of a topic's only partition from a rack, and says how many bytes each broker sent for it.
//
// Arguments: HOST:PORT TOPIC RACK COUNT. Output: a line "NODE BYTES" for each broker.

import java.time.Duration;
import java.util.List;
import java.util.Map;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.ByteArrayDeserializer;

public class NearbyConsumer {
    public static void main(String[] arguments) {
        Map<String, Object> settings = Map.of("bootstrap.servers", arguments[0], "client.rack", arguments[2]);
        ByteArrayDeserializer bytes = new ByteArrayDeserializer();
        try (KafkaConsumer<byte[], byte[]> consumer = new KafkaConsumer<>(settings, bytes, bytes)) {
            List<TopicPartition> partition = List.of(new TopicPartition(arguments[1], 0));
            consumer.assign(partition);
            consumer.seekToBeginning(partition);
            for (int missing = Integer.parseInt(arguments[3]); missing > 0; ) {
                missing -= consumer.poll(Duration.ofSeconds(1)).count();
            }
            consumer.metrics().forEach((name, metric) -> {
                if (name.name().equals("incoming-byte-total") && name.group().equals("consumer-node-metrics")) {
                    System.out.println(name.tags().get("node-id") + " " + metric.metricValue());
                }
            });
        }
    }
}
