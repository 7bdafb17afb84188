import java.time.Duration;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Scanner;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.TimeUnit;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;

/** Java clients that move to a mirror. tests/interop/mirror/clients.rs describes the roles and the output. */
public record Switch(String role, String name, String servers, String topic, CountDownLatch finish) implements Runnable {
    /** No timeout of a client may end before that of the test. */
    private static final int TIMEOUT_MS = 600_000;

    public static void main(String[] arguments) {
        var tasks = new HashMap<String, Switch>();
        for (var input = new Scanner(System.in); input.hasNextLine(); ) {
            String[] words = input.nextLine().split(" ");
            if (words[0].equals("finish")) {
                tasks.get(words[1]).finish.countDown();
            } else {
                var task = new Switch(words[0], words[1], words[2], words[3], new CountDownLatch(1));
                tasks.put(task.name, task);
                new Thread(task).start();
            }
        }
        System.exit(0);
    }

    @Override
    public void run() {
        try {
            switch (role) {
                case "idempotent" -> produce();
                case "idle", "open" -> transact();
                default -> consume();
            }
            report("ended", "");
        } catch (Exception error) {
            error.printStackTrace();
            report("ended", error + ", caused by " + error.getCause());
        }
    }

    private void consume() {
        var settings = new HashMap<String, Object>(Map.of("bootstrap.servers", servers, "auto.offset.reset", "earliest"));
        if (!role.equals("tail")) {
            settings.putAll(Map.of("group.id", name, "group.protocol", role, "auto.commit.interval.ms", 200));
        }
        try (var consumer = new KafkaConsumer<>(settings, new StringDeserializer(), new StringDeserializer())) {
            if (role.equals("tail")) {
                var partition = new TopicPartition(topic, 0);
                consumer.assign(List.of(partition));
                consumer.seekToEnd(List.of(partition));
                consumer.position(partition);
                report("ready", "");
            } else {
                consumer.subscribe(List.of(topic));
            }
            while (finish.getCount() > 0) {
                consumer.poll(Duration.ofMillis(100)).forEach(record -> report("read", record.value()));
            }
        }
    }

    private void produce() throws InterruptedException {
        try (var producer = producer(Map.of("bootstrap.servers", servers, "enable.idempotence", true, "delivery.timeout.ms", TIMEOUT_MS))) {
            for (int number = 0; !finish.await(50, TimeUnit.MILLISECONDS); number++) {
                String value = Integer.toString(number);
                producer.send(new ProducerRecord<>(topic, value), (stored, error) -> {
                    if (error == null) {
                        report("wrote", value);
                    } else {
                        report("ended", error);
                    }
                });
            }
        }
    }

    private void transact() throws Exception {
        try (var producer = producer(Map.of("bootstrap.servers", servers, "transactional.id", name, "transaction.timeout.ms", TIMEOUT_MS))) {
            producer.initTransactions();
            producer.beginTransaction();
            producer.send(new ProducerRecord<>(topic, "0")).get();
            producer.commitTransaction();
            producer.beginTransaction();
            if (role.equals("open")) {
                producer.send(new ProducerRecord<>(topic, "1")).get();
            }
            report("ready", "");
            finish.await();
            producer.send(new ProducerRecord<>(topic, "2")).get();
            producer.commitTransaction();
        }
    }

    private static KafkaProducer<String, String> producer(Map<String, Object> settings) {
        return new KafkaProducer<>(settings, new StringSerializer(), new StringSerializer());
    }

    private void report(String event, Object value) {
        System.out.println(name + " " + event + " " + value);
    }
}
