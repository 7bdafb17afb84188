// Prints what kafka-4.3-assignments.tsv holds, from the classes of Apache Kafka on the class path; tests/interop/golden.rs runs it.
//
//   java -cp JARS Assignments.java CASES
//
// Each row is a group: its number, and who gets each partition from "uniform" and from "range". A topic is a word, a partition a
// character of it: the number of the member, or "-". What the group is like follows from its number: Case here and in
// src/coordinator/consumer/assignor/tests.rs draw the same random numbers.

import java.util.ArrayList;
import java.util.Collections;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.Set;
import java.util.TreeSet;
import org.apache.kafka.common.Uuid;
import org.apache.kafka.coordinator.group.api.assignor.ConsumerGroupPartitionAssignor;
import org.apache.kafka.coordinator.group.api.assignor.GroupAssignment;
import org.apache.kafka.coordinator.group.api.assignor.SubscribedTopicDescriber;
import org.apache.kafka.coordinator.group.api.assignor.SubscriptionType;
import org.apache.kafka.coordinator.group.assignor.RangeAssignor;
import org.apache.kafka.coordinator.group.assignor.UniformAssignor;
import org.apache.kafka.coordinator.group.modern.Assignment;
import org.apache.kafka.coordinator.group.modern.GroupSpecImpl;
import org.apache.kafka.coordinator.group.modern.MemberSubscriptionAndAssignmentImpl;

public class Assignments {
    public static void main(String[] arguments) {
        for (int number = 0; number < Integer.parseInt(arguments[0]); number++) {
            Case group = new Case(number);
            System.out.println(number + "\t" + group.print(new UniformAssignor()) + "\t" + group.print(new RangeAssignor()));
        }
    }

    /** SplitMix64, as in tests/support/random.rs. */
    static class Random {
        private long state;

        Random(long stream) {
            state = 848 + stream * 0xd1b54a32d192ed03L;
        }

        int below(int end) {
            state += 0x9e3779b97f4a7c15L;
            long mixed = (state ^ (state >>> 30)) * 0xbf58476d1ce4e5b9L;
            mixed = (mixed ^ (mixed >>> 27)) * 0x94d049bb133111ebL;
            return (int) Long.remainderUnsigned(mixed ^ (mixed >>> 31), end);
        }
    }

    static class Case implements SubscribedTopicDescriber {
        final List<Integer> counts = new ArrayList<>();
        final Map<String, MemberSubscriptionAndAssignmentImpl> members = new HashMap<>();
        final Map<Uuid, Map<Integer, String>> owners = new HashMap<>();
        final Set<Set<Uuid>> subscriptions = new TreeSet<>((a, b) -> a.toString().compareTo(b.toString()));

        Case(int number) {
            Random random = new Random(number);
            int topics = 1 + random.below(5);
            for (int topic = 0; topic < topics; topic++) counts.add(1 + random.below(10));
            int size = 1 + random.below(10);
            int before = 1 + random.below(10);
            int kind = random.below(4);
            List<Map<Uuid, Set<Integer>>> owned = new ArrayList<>();
            for (int member = 0; member < size; member++) owned.add(new HashMap<>());
            for (int topic = 0; topic < topics; topic++) {
                for (int partition = 0; partition < counts.get(topic); partition++) {
                    int owner = switch (kind) {
                        case 0 -> size;
                        case 1 -> (topic + partition) % before;
                        case 2 -> random.below(before);
                        default -> random.below(1 + random.below(before));
                    };
                    if (owner >= size) continue;
                    owned.get(owner).computeIfAbsent(id(topic), id -> new TreeSet<>()).add(partition);
                    owners.computeIfAbsent(id(topic), id -> new HashMap<>()).put(partition, "m" + owner);
                }
            }
            boolean equal = random.below(3) == 0;
            for (int member = 0; member < size; member++) {
                Set<Uuid> subscribed = new TreeSet<>();
                for (int topic = 0; topic < topics; topic++) if (equal || random.below(2) == 0) subscribed.add(id(topic));
                Optional<String> instance = random.below(3) == 0 ? Optional.of("i" + member * 7 % 10) : Optional.empty();
                members.put("m" + member, new MemberSubscriptionAndAssignmentImpl(
                        Optional.empty(), instance, subscribed, new Assignment(owned.get(member))));
                subscriptions.add(subscribed);
            }
        }

        static Uuid id(int topic) {
            return new Uuid(0, topic + 1);
        }

        String print(ConsumerGroupPartitionAssignor assignor) {
            SubscriptionType type = subscriptions.size() == 1 ? SubscriptionType.HOMOGENEOUS : SubscriptionType.HETEROGENEOUS;
            GroupAssignment assignment = assignor.assign(new GroupSpecImpl(members, type, owners), this);
            List<String> words = new ArrayList<>();
            for (int topic = 0; topic < counts.size(); topic++) {
                StringBuilder word = new StringBuilder("-".repeat(counts.get(topic)));
                for (var member : assignment.members().entrySet()) {
                    for (int partition : member.getValue().partitions().getOrDefault(id(topic), Set.of())) {
                        word.setCharAt(partition, member.getKey().charAt(1));
                    }
                }
                words.add(word.toString());
            }
            return String.join(" ", words);
        }

        @Override
        public int numPartitions(Uuid topic) {
            return counts.get((int) topic.getLeastSignificantBits() - 1);
        }

        @Override
        public Set<String> racksForPartition(Uuid topic, int partition) {
            return Collections.emptySet();
        }
    }
}
