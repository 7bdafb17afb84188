"""Sends records that the broker refuses, three times each. `kafka_python_refusals.py BOOTSTRAP`."""

from harness import expect_error
from kafka_python_base import kafka, producer

for topic, value, timestamp_ms in [("images", b"x" * 2_000_000, None), ("profiles", b"x", None), ("dated", b"x", 1), ("salaries", b"x", None)]:
    with producer(client_id="web\n<b>", max_request_size=5_000_000, max_block_ms=5000) as client:
        for _ in range(3):
            expect_error(kafka.errors.KafkaError, lambda topic, value, at: client.send(topic, value, timestamp_ms=at).get(20), topic, value, timestamp_ms)
