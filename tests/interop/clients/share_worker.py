"""A member of a share group that prints each record, and then does what its value says: accept, reject or keep it.

    share_worker.py BROKERS GROUP TOPIC
"""

import sys

from confluent_kafka import AcknowledgeType, ShareConsumer

SECONDS_MAX = 120

if __name__ == "__main__":
    brokers, group, topic = sys.argv[1:]
    member = ShareConsumer({"bootstrap.servers": brokers, "group.id": group, "share.acknowledgement.mode": "explicit"})
    member.subscribe([topic])
    for _ in range(SECONDS_MAX * 10):
        messages = list(member.poll(0.1))
        values = [message.value().decode() for message in messages]
        if "keep" in values:
            print("keep", flush=True)
            sys.stdin.read()
            break
        for message, value in zip(messages, values, strict=True):
            member.acknowledge(message, AcknowledgeType.REJECT if value.startswith("reject") else AcknowledgeType.ACCEPT)
        if messages:
            member.commit_sync(20)
            print(*values, sep="\n", flush=True)
    member.close()
