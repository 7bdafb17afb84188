"""Every page of a broker with 1,000 topics and hostile names: wide and narrow, light and dark, checked with axe-core."""

import json
import os
import pathlib
from urllib.parse import quote

from browser_base import MARKUP, Browser
from confluent_kafka import ConsumerGroupTopicPartitions, ShareConsumer, TopicPartition
from confluent_kafka.admin import NewTopic
from confluent_kafka_base import admin, consumer, delivered, now_ms, producer
from harness import BOOTSTRAP, case, cases_for, eventually, main
from selenium.webdriver import ActionChains, Keys
from selenium.webdriver.common.by import By

AXE = pathlib.Path(os.environ["KLAMM_TEST_AXE"]).read_text(encoding="utf-8")
# The longest name that a topic can have.
TOPIC = "x" * 249
HOSTILE = [MARKUP, "\u202eright-to-left\x07", "W" * 500, "..", " ", "javascript:alert(1)//?#"]
SHARE_GROUP = "shared " + MARKUP
PAGE = Browser()
PAGE.pause_refreshing()


def fill() -> list:
    """Fills the broker. Returns the clients that must stay connected."""
    topics = [NewTopic("topic-%03d" % number, 1, 1) for number in range(998)] + [NewTopic(TOPIC, 3, 1)]
    topics.append(NewTopic("dlq.x", 1, 1, config={"errors.deadletterqueue.group.enable": "true"}))
    for created in admin().create_topics(topics, operation_timeout=120, request_timeout=120).values():
        created.result(120)
    writer = producer(client_id=MARKUP)
    values = [json.dumps({"text": name, "n": {"id": 1.5, MARKUP: None}}).encode() for name in HOSTILE]
    for number, value in enumerate([b"", None, b"\xff\x00", b"\x00\x00\x00\x00\x2a\x02", b"y" * 20000, b" "] + values):
        name = HOSTILE[number % len(HOSTILE)]
        delivered(writer, TOPIC, [value], key=name, headers={name: name}, timestamp=now_ms() - 7200000 + number * 60000)
    member = consumer(group_id=MARKUP, client_id="W" * 500, auto_offset_reset="earliest")
    member.subscribe([TOPIC])
    eventually(lambda: member.poll(0.2))
    member.commit(asynchronous=False)
    for group in HOSTILE[1:]:
        admin().alter_consumer_group_offsets([ConsumerGroupTopicPartitions(group, [TopicPartition(TOPIC, 0, 1)])])[group].result(20)
    in_transaction = producer(transactional_id=MARKUP + "W" * 200, transaction_timeout_ms=600000)
    in_transaction.init_transactions(20)
    in_transaction.begin_transaction()
    delivered(in_transaction, TOPIC, [b"open"], partition=1)
    delivered(writer, "dlq.x", [MARKUP.encode()], headers={"__dlq.errors.topic": TOPIC, "__dlq.errors.partition": "0", "__dlq.errors.offset": "0"})
    worker = ShareConsumer({"bootstrap.servers": BOOTSTRAP, "group.id": SHARE_GROUP, "client.id": MARKUP})
    worker.subscribe(["topic-001"])
    eventually(lambda: delivered(writer, "topic-001", [b"job"]) and list(worker.poll(0.2)))
    for address, form, fields in [
        ("/acls", "create", {"principal": MARKUP, "resource": TOPIC}),
        ("/users", "set", {"user": MARKUP, "password": "secret"}),
        ("/quotas", "set", {"user": MARKUP, "value": "1MiB"}),
    ]:
        PAGE.show(address)
        PAGE.submit(form, **fields)
    return [writer, worker, member, in_transaction]


CLIENTS = fill()
PAGES: dict[str, str] = {
    "overview": "/",
    "search": "/search?q=t",
    "topics": "/topics",
    "topic": "/topics/" + TOPIC,
    "records": "/topics/%s/messages?columns=text,n.id" % TOPIC,
    "record": "/topics/%s/0/6" % TOPIC,
    "topic's settings": "/topics/%s/settings" % TOPIC,
    "send": "/topics/%s/send?partition=0&offset=6" % TOPIC,
    "groups": "/groups",
    "group": "/group?id=" + quote(MARKUP),
    "reset": "/group/reset?to=latest&id=" + quote(MARKUP),
    "share group": "/group?id=" + quote(SHARE_GROUP),
    "redrive": "/topics/dlq.x/redrive",
    "transactions": "/transactions",
    "clients": "/clients",
    "brokers": "/cluster",
    "capacity": "/capacity",
    "events": "/events",
    "ACLs": "/acls",
    "users": "/users",
    "quotas": "/quotas",
    "settings": "/settings",
    "rejected form": "/topics/%s/messages?limit=%s" % (TOPIC, quote(MARKUP)),
    "error": "/topics/" + quote(MARKUP, safe=""),
}
# Opens all boxes, and leaves a few rows of each long table: axe takes seconds for a hundred that are alike.
PREPARE = """
    document.querySelectorAll('details').forEach((box) => { box.open = true; });
    document.querySelectorAll('.table tbody tr:nth-child(n + 8):not(:last-child)').forEach((row) => row.remove());
"""
CUT_OFF = "return [...document.querySelectorAll('.table')].filter((box) => box.scrollWidth > box.clientWidth).map((box) => box.scrollWidth)"
CONTRAST = {"runOnly": ["color-contrast", "link-in-text-block"]}
RUN_AXE = """
    const [options, done] = arguments;
    axe.run({ exclude: 'iframe' }, { resultTypes: ['violations'], ...options }).then(
        ({ violations }) => done(violations.map(({ id, nodes }) => [id, nodes[0].html.slice(0, 200), nodes[0].failureSummary])),
        (error) => done([String(error)]));
"""


@cases_for("the page {} fits and is accessible", PAGES)
def fits_and_is_accessible(name: str) -> None:
    PAGE.show(PAGES[name])
    assert (name in ["error", "rejected form"]) == bool(PAGE.texts("main > .problem:last-child, .error")), PAGE.texts("main")
    PAGE.driver.execute_script(PREPARE + AXE)
    PAGE.look(1280, "light")
    assert not PAGE.driver.execute_script(CUT_OFF), PAGE.driver.execute_script(CUT_OFF)
    # Only the contrast depends on the colours. The other rules run once for each width.
    for width, scheme, options in [(1400, "light", {}), (1400, "dark", CONTRAST), (360, "light", CONTRAST), (360, "dark", {})]:
        PAGE.look(width, scheme)
        assert PAGE.driver.execute_script("return document.documentElement.scrollWidth") <= width, "wider than %d" % width
        violations = PAGE.driver.execute_async_script(RUN_AXE, options)
        assert not violations, (width, scheme, violations)
    PAGE.check()


@case
def the_brokers_of_a_large_cluster_fit() -> None:
    PAGE.show("/cluster")
    PAGE.look(1280, "light")
    PAGE.driver.execute_script("""
        document.querySelector('td code').textContent = 'CONTROLLER://broker0.nodes.production.svc.cluster.local:9093';
        document.querySelector('td .badge').textContent = 'unreachable from this broker';
        document.querySelectorAll('td.number').forEach((cell, at) => { cell.textContent = at < 3 ? '10,000' : '999.9 GiB'; });
    """)
    assert not PAGE.driver.execute_script(CUT_OFF), PAGE.driver.execute_script(CUT_OFF)


@case
def the_whole_menu_fits_with_a_wide_font() -> None:
    PAGE.show("/")
    PAGE.look(1280, "light")
    PAGE.driver.execute_script("""
        document.body.style.fontFamily = 'Verdana, "DejaVu Sans", monospace';
        const menu = document.querySelector('header nav');
        for (const textContent of ['Mirrors', 'Bucket', 'Schemas']) menu.append(Object.assign(menu.lastChild.cloneNode(), { textContent }));
    """)
    widths = PAGE.driver.execute_script("const menu = document.querySelector('header nav'); return [menu.scrollWidth, menu.clientWidth]")
    assert widths[0] <= widths[1] and PAGE.driver.execute_script("return document.documentElement.scrollWidth") <= 1280, widths


@case
def a_chart_is_one_stop_of_the_tab_key_and_the_arrow_keys_reach_its_bars() -> None:
    PAGE.show(PAGES["records"])
    bars = PAGE.driver.find_elements(By.CSS_SELECTOR, ".plot a")
    assert len(bars) > 2
    PAGE.driver.execute_script("document.querySelector('.timeline .choice a:last-child').focus()")
    for key, expected in [(Keys.TAB, bars[0]), (Keys.END, bars[-1]), (Keys.HOME, bars[0]), (Keys.ARROW_RIGHT, bars[1])]:
        ActionChains(PAGE.driver).send_keys(key).perform()
        assert PAGE.driver.switch_to.active_element == expected, key
    ActionChains(PAGE.driver).send_keys(Keys.TAB).perform()
    assert PAGE.driver.switch_to.active_element not in bars


@case
def axe_finds_faults_that_are_planted() -> None:
    PAGE.show("/clients")
    plant = "document.querySelector('h1').style.color = '#8884'; document.querySelector('main').append(document.createElement('input'));"
    PAGE.driver.execute_script(plant + AXE)
    assert [found[0] for found in PAGE.driver.execute_async_script(RUN_AXE, {})] == ["color-contrast", "label"]


@case
def a_thousand_topics_are_listed_in_pages() -> None:
    PAGE.show("/topics?page=8")
    PAGE.click("Next →")
    assert PAGE.texts(".pages span") == ["901–1,000 of 1,000"] and PAGE.texts("tbody th")[-1] == TOPIC


@case
def the_link_of_each_hostile_group_opens_it() -> None:
    PAGE.show("/groups")
    names = PAGE.texts("tbody th a")
    assert len(names) == len(HOSTILE) + 1 and "\\u{202e}right-to-left\\u{7}" in names, names
    links = PAGE.driver.execute_script("return [...document.querySelectorAll('tbody th a')].map((link) => link.href)")
    for name, link in zip(names, links, strict=True):
        PAGE.driver.get(link)
        assert PAGE.texts("h1") == [name]


main(PAGE.driver.quit)
