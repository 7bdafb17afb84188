// Sends a bad and then a good order with each codec, first alone and then in transactions, and prints the error of each bad one.
//
// Argument: HOST:PORT.

import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.concurrent.ExecutionException;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.serialization.StringSerializer;

public class BrokenContract {
    public static void main(String[] arguments) throws Exception {
        for (String codec : List.of("none", "gzip", "snappy", "lz4", "zstd")) {
            Map<String, Object> settings = new HashMap<>(Map.of("bootstrap.servers", arguments[0], "compression.type", codec));
            try (var producer = new KafkaProducer<>(settings, new StringSerializer(), new StringSerializer())) {
                sendBad(producer);
                producer.send(order(1)).get();
            }
            settings.put("transactional.id", codec);
            try (var producer = new KafkaProducer<>(settings, new StringSerializer(), new StringSerializer())) {
                producer.initTransactions();
                producer.beginTransaction();
                producer.send(order(2)).get();
                sendBad(producer);
                producer.abortTransaction();
                producer.beginTransaction();
                producer.send(order(1));
                producer.commitTransaction();
            }
        }
    }

    static void sendBad(KafkaProducer<String, String> producer) throws InterruptedException {
        try {
            producer.send(order(-1)).get();
        } catch (ExecutionException error) {
            System.out.println(error.getCause());
        }
    }

    static ProducerRecord<String, String> order(int total) {
        return new ProducerRecord<>("orders", "{\"id\": 1, \"total\": " + total + "}");
    }
}
