"""A browser at the console does what operators do: with names, keys, values and headers full of markup and quotes."""

import csv
import json
import pathlib
import tempfile
from urllib.parse import quote

from browser_base import CONSOLE, MARKUP, Browser, page_json
from confluent_kafka import KafkaException
from confluent_kafka.admin import AclBindingFilter, AclOperation, AclPermissionType, ConfigResource, ResourcePatternType, ResourceType
from confluent_kafka_base import admin, consumer, created_topic, delivered, producer, read_all
from harness import case, eventually, expect_error, main, new_topic
from selenium.webdriver import ActionChains, Keys

PAGE = Browser()
# A refresh could replace an element between finding and clicking it.
PAGE.pause_refreshing()
# 2026-01-15 12:00 UTC, which is 17:30 in the browser's time zone.
NOON = 1768478400000


def topic_with(count: int) -> str:
    """A topic with a record for each second from NOON on, whose last record but two is the one to be found."""
    topic = created_topic()
    client = producer()
    for number in range(count):
        wanted = number == count - 3
        value = json.dumps({"order": {"number": number}, "text": MARKUP if wanted else "other"})
        client.produce(topic, value, MARKUP if wanted else "key-%d" % number, headers={"from": MARKUP}, timestamp=NOON + 1000 * number)
    client.flush(20)
    return topic


def setting(topic: str, name: str) -> str:
    resource = ConfigResource("topic", topic)
    return admin().describe_configs([resource])[resource].result(20)[name].value


@case
def a_record_is_found_and_sent_again() -> None:
    topic = topic_with(2000)
    PAGE.show("/topics/%s/messages" % topic)
    assert len(PAGE.texts(".record")) == 50 and PAGE.texts(".records th") == ["Value", "Key", "Time", "Partition:offset"]
    PAGE.submit("search", text="\\\"it's")
    assert PAGE.texts(".place") == ["0:1997"]
    PAGE.find(".record summary").click()
    assert PAGE.find(".record .headers dd").text == MARKUP
    PAGE.click("0:1997")
    assert json.loads(PAGE.find("pre").text)["text"] == MARKUP and PAGE.texts(".token-literal") == ["1997"]
    PAGE.click("Edit and resend")
    assert json.loads(PAGE.value("[name=value]"))["order"]["number"] == 1997
    PAGE.submit("send", value="changed: " + MARKUP, partition="7")
    assert PAGE.error("partition") == "Enter a partition from 0 to 0."
    PAGE.submit("send", partition="")
    assert PAGE.find("pre").text == "changed: " + MARKUP
    last = read_all(topic, 2001)[-1]
    assert (last.key(), last.value(), last.headers()) == (MARKUP.encode(), ("changed: " + MARKUP).encode(), [("from", MARKUP.encode())])


@case
def a_new_record_has_the_typed_key() -> None:
    topic = created_topic()
    PAGE.show("/topics/%s/send" % topic)
    PAGE.submit("send", key="typed", value="one")
    PAGE.click("Send a record")
    PAGE.submit("send", value="two")
    assert [(sent.key(), sent.value()) for sent in read_all(topic, 2)] == [(b"typed", b"one"), (None, b"two")]


@case
def a_double_click_sends_one_record() -> None:
    topic = created_topic()
    PAGE.show("/topics/%s/send" % topic)
    # The response to the first click comes late, so the second one still hits the form.
    PAGE.driver.set_network_conditions(latency=1000, throughput=-1)
    try:
        PAGE.driver.execute_script("const button = arguments[0]; button.click(); setTimeout(() => button.click(), 200)", PAGE.find("[data-form=send] button"))
        eventually(lambda: "/%s/0/" % topic in PAGE.driver.current_url)
    finally:
        PAGE.driver.delete_network_conditions()
    assert PAGE.driver.current_url.endswith("/0/0") and page_json("/topics/" + topic)["topic"]["records"] == 1


@case
def records_are_filtered_get_columns_and_are_downloaded() -> None:
    topic = topic_with(300)
    PAGE.show("/topics/%s/messages?from=oldest&path=$.order.number&value=29" % topic)
    assert PAGE.texts(".place") == ["0:%d" % number for number in [29, 129, 229] + list(range(290, 300))]
    PAGE.submit("search", where="$.order.number > 295")
    PAGE.submit("search", where="key!=key-298")
    PAGE.click("order.number")
    PAGE.click("text")
    assert PAGE.texts("th.cell") == ["order.number", "text"] and PAGE.texts("td.cell") == ["296", "other", "297", MARKUP, "299", "other"]
    with tempfile.TemporaryDirectory() as folder:
        PAGE.driver.execute_cdp_cmd("Browser.setDownloadBehavior", {"behavior": "allow", "downloadPath": folder})
        PAGE.find("[href$=csv]").click()
        file = pathlib.Path(folder, topic + ".csv")
        eventually(lambda: file.exists() and file.stat().st_size)
        with file.open(encoding="utf-8-sig", newline="") as lines:
            assert [(row["offset"], row["text"]) for row in csv.DictReader(lines)] == [("296", "other"), ("297", MARKUP), ("299", "other")]
    PAGE.show("/topics/%s/messages" % topic)
    PAGE.submit("search", where=MARKUP)
    assert "invalid condition" in PAGE.error("where") and PAGE.value("[name=where]") == MARKUP


@case
def times_are_local_and_a_bar_jumps_to_its_time() -> None:
    PAGE.show("/topics/%s/messages?from=oldest" % topic_with(600))
    assert PAGE.texts(".record time")[0] == "2026-01-15 17:30:00.000"
    bar = PAGE.find(".timeline svg a:nth-of-type(7)")
    ActionChains(PAGE.driver).move_to_element(bar).perform()
    assert PAGE.texts(".cursor") == ["10 records\n2026-01-15 17:31:00"]
    PAGE.follow(bar)
    assert PAGE.texts(".place")[0] == "0:60" and PAGE.value("[name=at]") == "2026-01-15 17:31:00"
    PAGE.submit("search", at="2026-01-15 17:35")
    assert PAGE.texts(".place")[0] == "0:300"
    PAGE.find("#switch-zone").click()
    assert (PAGE.texts(".record time")[0], PAGE.value("[name=at]")) == ("2026-01-15 12:05:00.000", "2026-01-15 12:05:00")
    PAGE.find("#switch-zone").click()


@case
def a_search_ends_at_a_local_time_of_day() -> None:
    PAGE.show("/topics/%s/messages" % topic_with(600))
    PAGE.submit("search", at="2026-01-15 17:35:58", until="17:36")
    assert PAGE.texts(".place") == ["0:358", "0:359"] and PAGE.value("[name=until]") == "2026-01-15 17:36:00"
    PAGE.submit("search", until="0:10")
    assert PAGE.value("[name=until]") == "2026-01-16 00:10:00"


@case
def what_is_found_is_copied_to_another_topic() -> None:
    topic, other = topic_with(500), created_topic()
    PAGE.show("/topics/%s/messages?key=key-1" % topic)
    PAGE.submit("copy", to=MARKUP)
    assert PAGE.error("to") == "There is no topic %s." % MARKUP
    PAGE.submit("copy", to=other)
    assert PAGE.texts(".end") == ["111 records copied. View copies"], PAGE.texts(".end")
    assert [copy.key() for copy in read_all(other, 111)[:3]] == [b"key-1", b"key-10", b"key-11"]
    PAGE.driver.refresh()
    assert PAGE.texts(".end") == ["111 records copied. View copies"] and not PAGE.find(".stop").is_displayed()
    assert page_json("/topics/" + other)["topic"]["records"] == 111


@case
def a_group_shows_its_lag_and_is_reset_and_deleted() -> None:
    topic, group = topic_with(100), MARKUP + new_topic()
    client = consumer(group_id=group, auto_offset_reset="earliest")
    client.subscribe([topic])
    assert len(client.consume(10, 20)) == 10
    client.commit(asynchronous=False)
    PAGE.show("/group?id=" + quote(group))
    assert PAGE.find("h1").text == group and PAGE.texts(".tile dd")[:3] == ["Stable", "1", "90"], PAGE.texts(".tile")
    client.close()
    PAGE.submit("reset", to="shift", at="back")
    assert "whole number" in PAGE.error("at") and "has no members" in PAGE.find(".diagnosis").text
    PAGE.submit("reset", at="-4")
    assert PAGE.value("[name=plan]") == topic + ",0,6\n" and "reads 4 records again" in PAGE.texts("td")
    PAGE.submit("plan", plan=topic + ",0,101")
    assert "enter 0 to 100" in PAGE.error("plan")
    PAGE.submit("plan", plan=topic + ",0,6")
    assert PAGE.texts(".tile dd")[2] == "94"
    again = consumer(group_id=group)
    again.subscribe([topic])
    assert again.consume(1, 20)[0].offset() == 6
    again.close()
    PAGE.submit("delete", name="other")
    assert "does not match" in PAGE.error("name")
    PAGE.submit("delete", name=group)
    assert group not in [listed.group_id for listed in admin().list_consumer_groups().result(20).valid]


@case
def a_topic_is_created_changed_and_deleted() -> None:
    topic = new_topic()
    PAGE.show("/topics")
    PAGE.submit("create", name=MARKUP, partitions="3", settings="retention.ms=2h\n")
    assert "Topic name is invalid: '" + MARKUP in PAGE.error("name")
    PAGE.submit("create", name=topic)
    assert PAGE.texts(".tile dd")[0] == "3" and setting(topic, "retention.ms") == "7200000"
    PAGE.follow(PAGE.find(".tabs [href$=settings]"))
    PAGE.submit("retention.ms", value="-5")
    assert "at least -1" in PAGE.error("value") and PAGE.value("[id='retention.ms'] [name=value]") == "-5"
    PAGE.submit("retention.ms", value="3d")
    assert setting(topic, "retention.ms") == "259200000" and PAGE.texts("[id='retention.ms'] :is(.saved, .note, .badge)") == ["3d", "Saved", "this topic"]
    PAGE.submit("retention.ms", "[name=reset]")
    PAGE.submit("compression.type", value="zstd")
    assert (setting(topic, "retention.ms"), setting(topic, "compression.type")) == ("604800000", "zstd")
    delivered(producer(), topic, [b"x"], partition=2)
    PAGE.submit("grow", value="5")
    assert PAGE.texts(".tile dd")[:3] == ["5", "1", "1"]
    PAGE.show("/topics/%s/settings" % topic)
    PAGE.submit("empty", name=topic)
    assert PAGE.texts(".tile dd")[2] == "0"
    PAGE.show("/topics/%s/settings" % topic)
    PAGE.submit("delete", name=topic)
    assert PAGE.driver.current_url == CONSOLE + "/topics" and topic not in admin().list_topics(timeout=10).topics


@case
def dead_letters_are_sent_back_after_a_preview() -> None:
    topic, letters = created_topic(), created_topic(errors_deadletterqueue_group_enable="true")
    origin = {"__dlq.errors.topic": topic, "__dlq.errors.partition": "0", "__dlq.errors.offset": "0"}
    delivered(producer(), letters, [b"stays", MARKUP.encode()], headers={**origin, "__dlq.errors.message": "rejected"})
    PAGE.show("/topics/" + letters)
    PAGE.click("Redrive")
    PAGE.submit("select", where="value~script", to="missing")
    assert PAGE.error("to") == "There is no topic missing."
    PAGE.submit("select", to="")
    assert PAGE.texts("td") == [MARKUP, "rejected", "to %s-0" % topic]
    PAGE.submit("redrive")
    assert PAGE.texts(".well, .empty") == ["Sent 1 dead letter.", "There is nothing to send."]
    assert [(sent.value(), sent.headers()[:1]) for sent in read_all(topic, 1)] == [(MARKUP.encode(), [("__dlq.redrive.count", b"1")])]


@case
def an_open_transaction_is_aborted() -> None:
    topic, client = created_topic(), producer(transactional_id=MARKUP)
    client.init_transactions(20)
    client.begin_transaction()
    delivered(client, topic, [b"aborted"])
    delivered(producer(), topic, [b"after"])
    PAGE.show("/transactions")
    assert PAGE.texts("tbody th") == [MARKUP] and topic + "-0" in PAGE.texts("td")
    PAGE.submit(MARKUP)
    assert read_all(topic, 1, isolation_level="read_committed")[0].value() == b"after"
    expect_error(KafkaException, client.commit_transaction, 10)


@case
def acls_users_and_quotas_are_created_and_deleted() -> None:
    every = AclBindingFilter(ResourceType.ANY, None, ResourcePatternType.ANY, None, None, AclOperation.ANY, AclPermissionType.ANY)
    PAGE.show("/acls")
    PAGE.submit("create", principal=MARKUP, operation="Write", pattern="Prefixed", resource="orders-", host="example.org")
    assert "IP address" in PAGE.error("host")
    PAGE.submit("create", host="")
    [acl] = admin().describe_acls(every).result(20)
    assert (acl.principal, acl.name, acl.operation) == ("User:" + MARKUP, "orders-", AclOperation.WRITE)
    PAGE.submit_element(PAGE.find(".confirm form"))
    assert admin().describe_acls(every).result(20) == [] and PAGE.texts(".done") == ["The ACL was deleted."]
    PAGE.click("Users")
    PAGE.submit("set", user=MARKUP, password="secret")
    assert len(admin().describe_user_scram_credentials().result(20)[MARKUP].scram_credential_infos) == 2
    PAGE.submit_element(PAGE.find("[action='users/delete']"))
    assert admin().describe_user_scram_credentials().result(20) == {}
    PAGE.click("Quotas")
    PAGE.submit("set", user=MARKUP, quota="consumer_byte_rate", value="much")
    assert "such as 10MiB" in PAGE.error("value")
    PAGE.submit("set", value="2MiB")
    assert page_json("/quotas")["quotas"] == [{"entity": {"user": MARKUP}, "name": "consumer_byte_rate", "value": 2 << 20}]
    PAGE.submit_element(PAGE.find(".confirm form"))
    assert page_json("/quotas")["quotas"] == []


@case
def slash_searches_and_lists_filter_while_typing() -> None:
    topic, _other = created_topic(), created_topic()
    PAGE.show("/")
    assert PAGE.driver.title == "Overview · node 1 of %s · Klamm" % page_json("/")["cluster_id"]
    ActionChains(PAGE.driver).send_keys("/" + topic[2:].upper()).perform()
    eventually(lambda: PAGE.texts(".suggestions a span") == [topic])
    ActionChains(PAGE.driver).send_keys(Keys.ARROW_DOWN, Keys.ENTER).perform()
    eventually(lambda: PAGE.texts("h1") == [topic])
    PAGE.click("1 hour")
    ActionChains(PAGE.driver).move_to_element(PAGE.find(".plot[data-intervals='360']")).perform()
    assert PAGE.texts(".cursor")[0].startswith("0/s\n20")
    PAGE.click("Topics")
    PAGE.click("Size")
    assert PAGE.texts("[aria-sort=descending]") == ["Size"]
    PAGE.find(".filter [name=q]").send_keys(topic)
    eventually(lambda: PAGE.texts("tbody th") == [topic] and PAGE.driver.current_url.endswith("q=%s&sort=-size" % topic))


@case
def a_page_refreshes_by_itself_and_keeps_what_is_typed() -> None:
    PAGE.show("/topics?q=refreshed")
    PAGE.find("#pause").click()
    try:
        PAGE.find(".panel summary").click()
        PAGE.find("[data-form=create] [name=name]").send_keys("typed")
        delivered(producer(), "refreshed", [b"x"])
        eventually(lambda: PAGE.texts("tbody th") == ["refreshed"])
        assert PAGE.value("[data-form=create] [name=name]") == "typed"
    finally:
        PAGE.find("#pause").click()


@case
def forms_work_without_the_script() -> None:
    topic = topic_with(100)
    PAGE.emulate("setScriptExecutionDisabled", value=True)
    try:
        PAGE.show("/topics/%s/messages" % topic)
        PAGE.submit("search", at="2026-01-15 12:01", **{"from": "time"})
        assert not PAGE.texts(".scripted") and (PAGE.texts(".place")[0], PAGE.texts(".record time")[0]) == ("0:60", "2026-01-15 12:01:00.000")
        PAGE.show("/topics/%s/settings" % topic)
        PAGE.submit("retention.bytes", value="1GiB")
        assert setting(topic, "retention.bytes") == str(1 << 30)
        PAGE.click("Topics")
        PAGE.submit_element(PAGE.find(".filter"), q=topic)
        assert PAGE.texts("tbody th") == [topic]
    finally:
        PAGE.emulate("setScriptExecutionDisabled", value=False)


@case
def a_live_page_shows_what_comes_and_is_stopped() -> None:
    topic = topic_with(10)
    # A live page does not end by itself, and is not waited for.
    page = Browser("none")
    try:
        page.driver.get(CONSOLE + "/topics/%s/messages?from=now" % topic)
        eventually(lambda: page.texts(".stop button"))
        delivered(producer(), topic, [b"live"], timestamp=NOON)
        eventually(lambda: page.texts(".record summary, .record time") == ["live", "2026-01-15 17:30:00.000"])
        page.find(".stop button").click()
        eventually(lambda: any(text.startswith("Stopped") for text in page.texts(".halted")))
        assert len(page.texts(".record")) == 1
    finally:
        page.driver.quit()


@case
def a_live_page_that_is_full_says_so_on_the_screen_and_continues() -> None:
    topic = topic_with(0)
    page = Browser("none")
    try:
        page.look(400, "light", height=500)
        page.driver.get(CONSOLE + "/topics/%s/messages?from=now&limit=2" % topic)
        eventually(lambda: page.texts(".progress"))
        delivered(producer(), topic, [b"one", b"two", b"three"])
        eventually(lambda: any("no longer updates" in text for text in page.texts(".halted")))
        assert page.driver.execute_script("return document.querySelector('.halted').getBoundingClientRect().bottom") <= 500
        page.find(".halted a").click()
        eventually(lambda: page.texts(".record summary") == ["three"])
    finally:
        page.driver.quit()


def wait_for_more_rows(page: Browser, count: int) -> list[str]:
    eventually(lambda: len(page.texts(".record summary")) > count)
    return page.texts(".record summary")


@case
def a_live_page_that_has_resumed_stops_when_it_is_full_and_keeps_its_rows() -> None:
    topic = topic_with(0)
    page = Browser("none")
    try:
        page.driver.get(CONSOLE + "/topics/%s/messages?from=now&partition=0" % topic)
        eventually(lambda: page.texts(".progress"))
        page.driver.execute_script("window.stop()")
        eventually(lambda: page.texts(".end") == ["Waiting for new records."])
        delivered(producer(), topic, [b"%d" % number for number in range(2100)], partition=0)
        # A request of the script ends after a second, so a busy machine needs many. Each must bring rows.
        shown: list[str] = []
        while len(shown) < 1000:
            shown = wait_for_more_rows(page, len(shown))
        assert page.texts(".halted a") == ["Continue"]
        assert shown == [str(number) for number in range(len(shown))]
        page.find(".halted a").click()
        eventually(lambda: page.texts(".record summary")[:1] == [str(len(shown))])
    finally:
        page.driver.quit()


main(PAGE.driver.quit)
