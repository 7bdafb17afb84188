import java.time.Duration;
import java.util.BitSet;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.concurrent.atomic.AtomicInteger;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.admin.AlterConfigOp;
import org.apache.kafka.clients.admin.ConfigEntry;
import org.apache.kafka.clients.admin.NewTopic;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.consumer.KafkaShareConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.config.ConfigResource;
import org.apache.kafka.common.serialization.IntegerDeserializer;
import org.apache.kafka.common.serialization.IntegerSerializer;
import org.apache.kafka.common.serialization.LongDeserializer;
import org.apache.kafka.common.serialization.Serdes;
import org.apache.kafka.streams.KafkaStreams;
import org.apache.kafka.streams.StreamsBuilder;
import org.apache.kafka.streams.StreamsConfig;
import org.apache.kafka.streams.errors.StreamsUncaughtExceptionHandler.StreamThreadExceptionResponse;

/**
 * A Kafka Streams application with group.protocol=streams that counts exactly once, and a ledger that checks its results.
 * Arguments: the brokers, and one or both of these roles. The program runs until its standard input ends.
 *
 * "instance=FOLDER" is an instance of the application, with two threads and its state in the folder.
 * "ledger" creates the topics and writes numbers. It checks that each key gets each count once, and that a share group gets every number.
 * It prints "done N" for the counts that it has read, and "problem: …" for each anomaly.
 */
public final class StreamsLedger {
    private static final String APPLICATION = "counter";
    private static final String QUEUE = "workers";
    private static final String INPUT = "numbers";
    private static final String OUTPUT = "counts";
    private static final int KEYS = 12;
    private static final Duration POLL = Duration.ofMillis(100);
    private static final Duration CATCHES_UP_WITHIN = Duration.ofSeconds(120);

    private static final AtomicInteger PROBLEMS = new AtomicInteger();
    private static final AtomicInteger COUNTED = new AtomicInteger();
    private static final BitSet DELIVERED = new BitSet();
    private static volatile boolean isEnding;
    private static String brokers;

    public static void main(String[] arguments) throws Exception {
        brokers = arguments[0];
        boolean isLedger = List.of(arguments).contains("ledger");
        if (isLedger) {
            prepare();
            inBackground(StreamsLedger::checkCounts);
            inBackground(StreamsLedger::readQueue);
        }
        for (String argument : arguments) {
            if (argument.startsWith("instance=")) {
                startInstance(argument.substring("instance=".length()));
            }
        }
        inBackground(() -> {
            System.in.readAllBytes();
            isEnding = true;
        });
        if (isLedger) {
            compare(produce());
        }
        while (!isEnding) {
            Thread.sleep(POLL.toMillis());
        }
        Runtime.getRuntime().halt(PROBLEMS.get() == 0 ? 0 : 1);
    }

    private static void startInstance(String folder) {
        StreamsBuilder builder = new StreamsBuilder();
        builder.<Integer, Integer>stream(INPUT).groupBy((key, number) -> number % KEYS).count().toStream().to(OUTPUT);
        KafkaStreams streams = new KafkaStreams(builder.build(), new StreamsConfig(settings(
            "application.id", APPLICATION, "group.protocol", "streams", "processing.guarantee", "exactly_once_v2",
            "state.dir", folder, "num.stream.threads", 2, "statestore.cache.max.bytes", 0, "commit.interval.ms", 200,
            "default.key.serde", Serdes.IntegerSerde.class, "default.value.serde", Serdes.IntegerSerde.class)));
        streams.setUncaughtExceptionHandler(error -> {
            System.out.println("a thread is replaced: " + error + ", " + error.getCause());
            return StreamThreadExceptionResponse.REPLACE_THREAD;
        });
        streams.start();
    }

    private static void prepare() throws Exception {
        try (Admin admin = Admin.create(settings())) {
            admin.createTopics(List.of(new NewTopic(INPUT, 4, (short) -1), new NewTopic(OUTPUT, 1, (short) -1))).all().get();
            set(admin, APPLICATION, "streams.num.standby.replicas", "1");
            set(admin, QUEUE, "share.auto.offset.reset", "earliest");
        }
    }

    private static void set(Admin admin, String group, String name, String value) throws Exception {
        AlterConfigOp change = new AlterConfigOp(new ConfigEntry(name, value), AlterConfigOp.OpType.SET);
        admin.incrementalAlterConfigs(Map.of(new ConfigResource(ConfigResource.Type.GROUP, group), List.of(change))).all().get();
    }

    /** Writes numbers until the end, and returns how many. */
    private static int produce() throws InterruptedException {
        int sent = 0;
        try (var producer = new KafkaProducer<>(settings("linger.ms", 100), new IntegerSerializer(), new IntegerSerializer())) {
            for (; !isEnding; sent++) {
                producer.send(new ProducerRecord<>(INPUT, sent, sent), (written, error) -> {
                    if (error != null) {
                        report("a number could not be written: " + error);
                    }
                });
                Thread.sleep(20);
            }
        }
        return sent;
    }

    private static void checkCounts() {
        var consumer = new KafkaConsumer<>(settings("isolation.level", "read_committed", "auto.offset.reset", "earliest"),
            new IntegerDeserializer(), new LongDeserializer());
        consumer.assign(List.of(new TopicPartition(OUTPUT, 0)));
        long[] counts = new long[KEYS];
        while (true) {
            for (var record : consumer.poll(POLL)) {
                if (record.value() != counts[record.key()] + 1) {
                    report("key " + record.key() + " has count " + record.value() + " after " + counts[record.key()]);
                }
                counts[record.key()] = record.value();
                System.out.println("done " + COUNTED.incrementAndGet());
            }
        }
    }

    private static void readQueue() {
        var consumer = new KafkaShareConsumer<>(settings("group.id", QUEUE), new IntegerDeserializer(), new IntegerDeserializer());
        consumer.subscribe(List.of(INPUT));
        while (true) {
            for (var record : consumer.poll(POLL)) {
                synchronized (DELIVERED) {
                    DELIVERED.set(record.value());
                }
            }
        }
    }

    private static int delivered() {
        synchronized (DELIVERED) {
            return DELIVERED.cardinality();
        }
    }

    private static void compare(int sent) throws InterruptedException {
        long deadline = System.nanoTime() + CATCHES_UP_WITHIN.toNanos();
        while ((COUNTED.get() < sent || delivered() < sent) && System.nanoTime() < deadline) {
            Thread.sleep(POLL.toMillis());
        }
        String result = sent + " numbers, " + COUNTED.get() + " counts, " + delivered() + " delivered to the share group";
        if (COUNTED.get() != sent || delivered() != sent) {
            report(result);
        }
        System.out.println(result);
    }

    private static void report(String problem) {
        PROBLEMS.incrementAndGet();
        System.out.println("problem: " + problem);
    }

    private static Map<String, Object> settings(Object... pairs) {
        Map<String, Object> settings = new HashMap<>(Map.of("bootstrap.servers", brokers));
        for (int at = 0; at < pairs.length; at += 2) {
            settings.put((String) pairs[at], pairs[at + 1]);
        }
        return settings;
    }

    private interface Work {
        void run() throws Exception;
    }

    private static void inBackground(Work work) {
        new Thread(() -> {
            try {
                work.run();
            } catch (Exception error) {
                report("a client failed: " + error);
            }
        }).start();
    }
}
