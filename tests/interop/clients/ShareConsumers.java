// Cases for Java's KafkaShareConsumer. Each has its own topic and group, and they run at the same time.
//
// Argument: HOST:PORT of a broker that allows locks of one second. Output: a line for each case. The exit status is 1 if one failed.

import static org.apache.kafka.clients.consumer.AcknowledgeType.ACCEPT;
import static org.apache.kafka.clients.consumer.AcknowledgeType.REJECT;
import static org.apache.kafka.clients.consumer.AcknowledgeType.RELEASE;
import static org.apache.kafka.clients.consumer.AcknowledgeType.RENEW;

import java.time.Duration;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.Set;
import java.util.TreeMap;
import java.util.UUID;
import java.util.concurrent.Callable;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.Executors;
import java.util.concurrent.Future;
import java.util.concurrent.atomic.AtomicInteger;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.admin.AlterConfigOp;
import org.apache.kafka.clients.admin.ConfigEntry;
import org.apache.kafka.clients.admin.NewTopic;
import org.apache.kafka.clients.consumer.AcknowledgeType;
import org.apache.kafka.clients.consumer.ConsumerRecord;
import org.apache.kafka.clients.consumer.KafkaShareConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.KafkaException;
import org.apache.kafka.common.config.ConfigResource;
import org.apache.kafka.common.errors.InvalidRecordStateException;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;

public class ShareConsumers {
    private static final Duration TIMEOUT = Duration.ofSeconds(40);
    private static final ExecutorService THREADS = Executors.newCachedThreadPool();
    private static String address;
    private static Admin admin;

    private interface Case {
        void run(Queue queue) throws Exception;
    }

    public static void main(String[] arguments) throws Exception {
        address = arguments[0];
        admin = Admin.create(Map.of("bootstrap.servers", address));
        Map<String, Case> cases = Map.of(
                "only a released record comes back", ShareConsumers::acknowledgements,
                "a renewed lock outlasts its duration", ShareConsumers::renewal,
                "a group can forbid renewals", ShareConsumers::forbiddenRenewal,
                "batch_optimized acquires whole batches", ShareConsumers::wholeBatches,
                "record_limit acquires no more than the limit", ShareConsumers::recordLimit,
                "a delayed record is never early", ShareConsumers::delay,
                "members finish the records of each key in order", ShareConsumers::keyOrder);
        Map<String, Future<?>> results = new TreeMap<>();
        cases.forEach((name, body) -> results.put(name, THREADS.submit(() -> {
            body.run(new Queue());
            return null;
        })));
        int status = 0;
        for (Map.Entry<String, Future<?>> result : results.entrySet()) {
            try {
                result.getValue().get();
                System.out.println("passed   " + result.getKey());
            } catch (ExecutionException failure) {
                System.out.println("FAILED   " + result.getKey());
                failure.getCause().printStackTrace(System.out);
                status = 1;
            }
        }
        System.exit(status);
    }

    private static void acknowledgements(Queue queue) throws Exception {
        queue.write("accepted", "released", "rejected");
        try (Member member = queue.join()) {
            expect(List.of("accepted#1", "released#1", "rejected#1"), member.take(ACCEPT, RELEASE, REJECT));
            expect(List.of("released#2"), member.take(ACCEPT));
        }
        queue.expectNothingLeft();
    }

    private static void renewal(Queue queue) throws Exception {
        // Long enough for a renewal on a busy machine.
        int lockMs = 4000;
        queue.set("share.record.lock.duration.ms", String.valueOf(lockMs));
        try (Member member = queue.join()) {
            // The first delivery loads the client's classes, which takes time.
            queue.write("first");
            expect(List.of("first#1"), member.take(ACCEPT));
            queue.write("slow");
            expect(List.of("slow#1"), member.take(RENEW));
            expect(Optional.of(lockMs), member.consumer.acquisitionLockTimeoutMs());
            for (long end = System.currentTimeMillis() + lockMs + 500; System.currentTimeMillis() < end; ) {
                // The client returns a renewed record from the next poll.
                expect(List.of("slow#1"), member.take(RENEW));
                Thread.sleep(100);
            }
            expect(List.of("slow#1"), member.take(ACCEPT));
        }
        queue.set("share.record.lock.duration.ms", "30000");
        queue.expectNothingLeft();
    }

    private static void forbiddenRenewal(Queue queue) throws Exception {
        queue.set("share.renew.acknowledge.enable", "false");
        queue.write("slow");
        try (Member member = queue.join()) {
            member.consumer.acknowledge(member.receive().get(0), RENEW);
            expect(List.of(InvalidRecordStateException.class), member.commit().stream().map(Object::getClass).toList());
        }
    }

    private static void wholeBatches(Queue queue) throws Exception {
        queue.write("a", "b", "c");
        queue.write("d");
        try (Member member = queue.join("share.acquire.mode", "batch_optimized", "max.poll.records", "2")) {
            expect(List.of("a#1", "b#1", "c#1"), member.take(ACCEPT, ACCEPT, ACCEPT));
            expect(List.of("d#1"), member.take(ACCEPT));
        }
    }

    private static void recordLimit(Queue queue) throws Exception {
        queue.write("abcdefghijklmnopqrstuvwxyz".split(""));
        try (Member one = queue.join("share.acquire.mode", "record_limit", "max.poll.records", "2")) {
            expect(List.of("a#1", "b#1"), describe(one.receive()));
            try (Member other = queue.join("share.acquire.mode", "record_limit", "max.poll.records", "3")) {
                // The first member may have fetched again before its poll returned, so the rest of the batch can begin later.
                List<ConsumerRecord<String, String>> held = other.receive();
                expect(3, held.size());
                held.forEach(record -> expect(true, record.offset() >= 2 && record.deliveryCount().orElseThrow() == 1));
            }
        }
    }

    private static void delay(Queue queue) throws Exception {
        queue.set("share.delivery.time.header", "deliver-at");
        try (Member member = queue.join()) {
            queue.write("first");
            expect(List.of("first#1"), member.take(ACCEPT));
            long now = System.currentTimeMillis();
            List<ProducerRecord<String, String>> records = new ArrayList<>();
            for (long delayMs : new long[] {86_400_000, 1500, 500, 1000, 0}) {
                String due = String.valueOf(now + delayMs);
                records.add(new ProducerRecord<>(queue.name, due));
                records.get(records.size() - 1).headers().add("deliver-at", due.getBytes());
            }
            queue.write(records);
            for (int missing = records.size() - 1; missing > 0; ) {
                for (ConsumerRecord<String, String> record : member.receive()) {
                    expect(0L, Math.max(0, Long.parseLong(record.value()) - System.currentTimeMillis()));
                    member.consumer.acknowledge(record);
                    missing--;
                }
            }
        }
        queue.expectNothingLeft();
    }

    private static void keyOrder(Queue queue) throws Exception {
        int keys = 8;
        int each = 20;
        queue.set("share.record.order", "key");
        List<ProducerRecord<String, String>> records = new ArrayList<>();
        Map<String, List<String>> expected = new HashMap<>();
        for (int number = 0; number < keys * each; number++) {
            String key = "key " + number % keys;
            records.add(new ProducerRecord<>(queue.name, key, String.valueOf(number)));
            expected.computeIfAbsent(key, unused -> new ArrayList<>()).add(String.valueOf(number));
        }
        queue.write(records);
        Map<String, List<String>> finished = new ConcurrentHashMap<>();
        Set<String> inFlight = ConcurrentHashMap.newKeySet();
        AtomicInteger missing = new AtomicInteger(records.size());
        long deadline = System.nanoTime() + TIMEOUT.toNanos();
        Callable<Void> worker = () -> {
            try (Member member = queue.join("share.acquire.mode", "record_limit", "max.poll.records", "3")) {
                while (missing.get() > 0 && System.nanoTime() < deadline) {
                    List<ConsumerRecord<String, String>> held = member.poll();
                    held.forEach(record -> expect(true, inFlight.add(record.key())));
                    for (ConsumerRecord<String, String> record : held) {
                        boolean fails = record.offset() % 7 == 0 && record.deliveryCount().orElseThrow() == 1;
                        if (!fails) {
                            finished.computeIfAbsent(record.key(), unused -> new CopyOnWriteArrayList<>()).add(record.value());
                            missing.decrementAndGet();
                        }
                        // The next poll sends the acknowledgements with its fetch.
                        member.consumer.acknowledge(record, fails ? RELEASE : ACCEPT);
                        inFlight.remove(record.key());
                    }
                }
            }
            return null;
        };
        for (Future<Void> result : THREADS.invokeAll(List.of(worker, worker, worker))) {
            result.get();
        }
        expect(expected, finished);
    }

    private static void expect(Object expected, Object found) {
        if (!expected.equals(found)) {
            throw new AssertionError("expected " + expected + ", found " + found);
        }
    }

    /** Returns "VALUE#DELIVERY-COUNT" for each record. */
    private static List<String> describe(List<ConsumerRecord<String, String>> records) {
        return records.stream().map(record -> record.value() + "#" + record.deliveryCount().orElseThrow()).toList();
    }

    /** A topic with one partition, and a share group of the same name that reads it from its beginning. */
    private static final class Queue {
        final String name = "t-" + UUID.randomUUID();

        Queue() throws Exception {
            admin.createTopics(List.of(new NewTopic(name, 1, (short) 1))).all().get();
            set("share.auto.offset.reset", "earliest");
        }

        void set(String setting, String value) throws Exception {
            AlterConfigOp change = new AlterConfigOp(new ConfigEntry(setting, value), AlterConfigOp.OpType.SET);
            admin.incrementalAlterConfigs(Map.of(new ConfigResource(ConfigResource.Type.GROUP, name), List.of(change))).all().get();
        }

        void write(String... values) throws Exception {
            write(List.of(values).stream().map(value -> new ProducerRecord<String, String>(name, value)).toList());
        }

        /** Writes the records as one batch. */
        void write(List<ProducerRecord<String, String>> records) throws Exception {
            Map<String, Object> settings = Map.of("bootstrap.servers", address, "linger.ms", 10_000, "enable.idempotence", false);
            try (KafkaProducer<String, String> producer = new KafkaProducer<>(settings, new StringSerializer(), new StringSerializer())) {
                List<? extends Future<?>> results = records.stream().map(producer::send).toList();
                producer.flush();
                for (Future<?> result : results) {
                    result.get();
                }
            }
        }

        /** Starts a member with these settings: names and values alternate. */
        Member join(String... more) {
            Map<String, Object> settings = new HashMap<>(
                    Map.of("bootstrap.servers", address, "group.id", name, "share.acknowledgement.mode", "explicit", "fetch.max.wait.ms", 100));
            for (int at = 0; at < more.length; at += 2) {
                settings.put(more[at], more[at + 1]);
            }
            KafkaShareConsumer<String, String> consumer = new KafkaShareConsumer<>(settings, new StringDeserializer(), new StringDeserializer());
            consumer.subscribe(List.of(name));
            return new Member(consumer);
        }

        /** The lowest available offset is delivered first, so a new record proves that no earlier one is left. */
        void expectNothingLeft() throws Exception {
            write("last");
            try (Member member = join()) {
                expect(List.of("last#1"), member.take(ACCEPT));
            }
        }
    }

    private record Member(KafkaShareConsumer<String, String> consumer) implements AutoCloseable {
        List<ConsumerRecord<String, String>> poll() {
            List<ConsumerRecord<String, String>> records = new ArrayList<>();
            consumer.poll(Duration.ofMillis(100)).forEach(records::add);
            return records;
        }

        /** Returns the records of the next poll that has some. */
        List<ConsumerRecord<String, String>> receive() {
            for (long deadline = System.nanoTime() + TIMEOUT.toNanos(); System.nanoTime() < deadline; ) {
                List<ConsumerRecord<String, String>> records = poll();
                if (!records.isEmpty()) {
                    return records;
                }
            }
            throw new AssertionError("no record arrived");
        }

        /** Receives as many records as there are types, acknowledges them with these, and describes them. */
        List<String> take(AcknowledgeType... types) {
            List<ConsumerRecord<String, String>> records = receive();
            if (records.size() == types.length) {
                for (int at = 0; at < types.length; at++) {
                    consumer.acknowledge(records.get(at), types[at]);
                }
                expect(List.of(), commit());
            }
            return describe(records);
        }

        /** Sends the acknowledgements, and returns the broker's errors. */
        List<KafkaException> commit() {
            return consumer.commitSync(TIMEOUT).values().stream().flatMap(Optional::stream).toList();
        }

        @Override
        public void close() {
            consumer.close();
        }
    }
}
