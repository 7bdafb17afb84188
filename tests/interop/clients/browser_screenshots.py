"""Makes the pictures of the console in docs/guide, after a small shop has used the broker.

It does so for KLAMM_TEST_SECONDS (default: what fills a chart).
"""

import json
import math
import os
import pathlib
import random
import time

from browser_base import Browser
from confluent_kafka import ConsumerGroupTopicPartitions, Producer, TopicPartition
from confluent_kafka.admin import NewTopic
from confluent_kafka_base import admin, consumer, now_ms, producer
from selenium.webdriver import ActionChains

DOCS = pathlib.Path(__file__).parents[3] / "docs" / "guide"
SECONDS = int(os.environ.get("KLAMM_TEST_SECONDS", "930"))
HOUR_MS = 3600000
TOPICS = {"orders": 3, "payments": 3, "page-views": 6, "shipments": 2, "customers": 3, "orders.dead-letters": 1}
SMALL_FETCHES = {"queued.min.messages": 100, "max.partition.fetch.bytes": 8000, "fetch.queue.backoff.ms": 100}
RANDOM = random.Random(1)


def order(writer: Producer, topic: str, timestamp: int) -> None:
    customer = {"id": RANDOM.randrange(1000, 9999), "city": RANDOM.choice(["Lisbon", "Graz", "Tartu", "Ghent", "Porto", "Turku"])}
    status, total = RANDOM.choice(["paid", "paid", "paid", "open", "refunded"]), round(RANDOM.lognormvariate(4, 0.8), 2)
    value = {"id": RANDOM.randrange(10**6, 10**7), "status": status, "total": total, "currency": "EUR", "customer": customer}
    writer.produce(topic, json.dumps(value), "customer-%s" % customer["id"], headers={"source": "web-shop"}, timestamp=timestamp)


def run_shop() -> list:
    """Writes a day of orders, then live traffic, which one group follows and another does not. Returns the clients."""
    settings = {"orders": {"retention.ms": str(30 * 24 * HOUR_MS)}, "customers": {"cleanup.policy": "compact"}}
    for created in admin().create_topics([NewTopic(name, count, 1, config=settings.get(name, {})) for name, count in TOPICS.items()]).values():
        created.result(20)
    writer, at = producer(client_id="web-shop"), now_ms() - 24 * HOUR_MS
    while at < now_ms():
        order(writer, RANDOM.choice(["orders"] * 6 + ["shipments", "customers"]), at)
        at += int(RANDOM.expovariate(1) * 1500 / (1.3 + math.sin(at / 3 / HOUR_MS)))
        writer.poll(0)
    writer.flush(60)
    members = {}
    for group, topic, reset in [("billing", "orders", "latest"), ("analytics", "page-views", "earliest"), ("ledger", "payments", "earliest")]:
        members[group] = consumer(group_id=group, client_id=group + "-1", auto_offset_reset=reset, enable_auto_commit=True, **SMALL_FETCHES)
        members[group].subscribe([topic])
    stopped = ConsumerGroupTopicPartitions("warehouse", [TopicPartition("shipments", index, 3000) for index in range(2)])
    admin().alter_consumer_group_offsets([stopped])["warehouse"].result(20)
    for second in range(SECONDS):
        began = time.monotonic()
        for topic, rate in [("orders", 1), ("payments", 12), ("page-views", 90)]:
            for _ in range(int(rate * (1.2 + 0.5 * math.sin(second / 70) + second / SECONDS) * RANDOM.uniform(0.7, 1.3))):
                order(writer, topic, now_ms())
        writer.flush(20)
        for group, member in members.items():
            member.consume(100 if group == "analytics" else 1000, 0.1)
        time.sleep(max(0.0, began + 1 - time.monotonic()))
    return [writer, members]


def save(page: Browser, name: str, address: str, scheme: str, height: int, pointed: str = "") -> None:
    page.look(1400, scheme, height)
    page.show(address)
    if pointed:
        target = page.find(pointed)
        ActionChains(page.driver).move_to_element(target).perform()
        if target.tag_name == "summary":
            target.click()
    page.driver.save_screenshot(str(DOCS / name))


CLIENTS = run_shop()
PAGE = Browser()
try:
    PAGE.emulate("setScrollbarsHidden", hidden=True)
    PAGE.emulate("setTimezoneOverride", timezoneId="Europe/Lisbon")
    save(PAGE, "console.png", "/", "light", 588, ".plot")
    records = "/topics/orders/messages?where=$.total > 100&columns=status, total, customer.city"
    save(PAGE, "console-records.png", records, "dark", 960, ".record:nth-child(4) summary")
    save(PAGE, "console-group.png", "/group?id=analytics", "light", 700)
finally:
    PAGE.driver.quit()
