"""One member of a group, a process of its own: it writes down each value that it reads, and commits it only then.

`confluent_kafka_member.py BOOTSTRAP GROUP TOPIC STRATEGY`; SIGTERM lets it leave. The strategy `consumer` is the protocol of that name.
Started by confluent_kafka_churn.py.
"""

import os
import signal
import sys
import time

from confluent_kafka import Consumer, KafkaException

bootstrap, group, topic, strategy = sys.argv[1:]
settings = {
    "bootstrap.servers": bootstrap,
    "group.id": group,
    "auto.offset.reset": "earliest",
    "auto.commit.interval.ms": 100,
    "enable.auto.offset.store": False,
}
if strategy == "consumer":
    # KIP-848: the broker assigns, and says how often it wants to hear of members.
    settings["group.protocol"] = strategy
    # After a late heartbeat, librdkafka reconnects and repeats its automatic commits out of order. So this member waits for each commit.
    settings["enable.auto.commit"] = False
else:
    classic = {"heartbeat.interval.ms": 200, "session.timeout.ms": 6000, "partition.assignment.strategy": strategy}
    settings.update(classic)
client = Consumer(settings)
is_over = []
signal.signal(signal.SIGTERM, lambda *_: is_over.append(True))
client.subscribe([topic])
committed_at = time.monotonic()
while not is_over:
    if strategy == "consumer" and time.monotonic() - committed_at > 0.1:
        try:
            client.commit(asynchronous=False)
        except KafkaException:
            pass  # Nothing is new, or the next commit repeats it.
        committed_at = time.monotonic()
    message = client.poll(0.1)
    if message is None or message.error():
        continue
    os.write(sys.stdout.fileno(), message.value() + b"\n")
    try:
        client.store_offsets(message)
    except KafkaException:
        pass  # The partition went to another member meanwhile, which reads it again.
client.close()
