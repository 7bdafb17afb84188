"""What only the console's script and style do: times in the viewer's zone, unsaved input, pages that are old, and narrow screens."""

from urllib.parse import parse_qs, urlparse

from browser_base import Browser
from confluent_kafka import ConsumerGroupTopicPartitions, TopicPartition
from confluent_kafka_base import admin, created_topic
from harness import case, eventually, main, new_topic
from selenium.webdriver import ActionChains, Keys

PAGE = Browser()


def group_with_a_commit() -> str:
    group = new_topic()
    admin().alter_consumer_group_offsets([ConsumerGroupTopicPartitions(group, [TopicPartition(created_topic(), 0, 0)])])[group].result(20)
    return group


@case
def a_typed_text_selects_the_kind_of_reset_and_a_time_is_local() -> None:
    group = group_with_a_commit()
    for typed, to, sent in [
        ("2026-01-05 13", "time", "2026-01-05T07:30:00.000Z"),
        ("2026-01-05t133015,5", "time", "2026-01-05T08:00:15.500Z"),
        ("2026-01-05 13:00+02:00", "time", "2026-01-05T11:00:00.000Z"),
        ("15min", "time", "15min"),
        ("42", "offset", "42"),
        ("-10", "shift", "-10"),
        ("2026-02-30 10:00Z", "time", "2026-02-30 10:00Z"),
        ("2026-02-30", "time", "2026-02-30"),
    ]:
        PAGE.show("/group?id=" + group)
        PAGE.find(".panel summary").click()
        PAGE.find("[name=at]").send_keys(typed)
        PAGE.submit("reset")
        query = parse_qs(urlparse(PAGE.driver.current_url).query)
        assert (query["to"], query["at"]) == ([to], [sent]), (typed, query)
    assert "Enter a time" in PAGE.error("at")


@case
def saving_one_setting_keeps_what_is_typed_into_another() -> None:
    PAGE.show("/topics/%s/settings" % created_topic())
    PAGE.find("[id='retention.bytes'] [name=value]").send_keys(Keys.BACKSPACE * 2, "5GiB")
    PAGE.submit("retention.ms", value="forever")
    assert PAGE.value("[id='retention.bytes'] .edited [name=value]") == "5GiB"
    PAGE.submit("retention.ms", "[name=reset]")
    PAGE.find("[name=confirmed]").click()
    PAGE.submit("retention.ms", "[name=reset]")
    assert [PAGE.value("[id='retention.%s'] [name=value]" % unit) for unit in ["ms", "bytes"]] == ["604800000", "5GiB"]


@case
def a_table_with_the_focus_is_refreshed_and_one_with_selected_text_is_marked() -> None:
    first = created_topic()
    PAGE.show("/topics")
    PAGE.driver.execute_script("document.querySelector('.table').focus({ focusVisible: true })")
    second = created_topic()
    eventually(lambda: second in PAGE.texts("tbody th"))
    assert PAGE.texts("#stale") == [""] and PAGE.texts(".table:focus")
    PAGE.driver.execute_script("getSelection().selectAllChildren(document.querySelector('tbody th'))")
    eventually(lambda: "The marked part is not refreshed" in PAGE.texts("#stale")[0])
    assert first in PAGE.texts(".old tbody th")
    PAGE.driver.execute_script("getSelection().empty()")
    eventually(lambda: PAGE.texts("#stale, .old") == [""])


@case
def a_pause_is_named_on_each_page_that_it_stops() -> None:
    PAGE.pause_refreshing()
    try:
        PAGE.show("/cluster")
        notice = PAGE.find("#stale")
        assert "Refreshing is paused" in notice.text and notice.rect["y"] < 200, notice.rect
    finally:
        PAGE.find("#pause").click()
    assert PAGE.texts("#stale") == [""]


@case
def suggestions_close_when_the_focus_leaves_them() -> None:
    topic = created_topic()
    PAGE.show("/")
    ActionChains(PAGE.driver).send_keys("/" + topic).perform()
    eventually(lambda: PAGE.find(".suggestions").is_displayed())
    ActionChains(PAGE.driver).send_keys(Keys.TAB, Keys.TAB).perform()
    assert not PAGE.find(".suggestions").is_displayed()


@case
def nothing_is_cut_off_on_a_phone_and_no_port_is_broken() -> None:
    cut_off = "return [...document.querySelectorAll('.table, nav')].filter((box) => box.scrollWidth > box.clientWidth).map((box) => box.ariaLabel)"
    PAGE.look(400, "light")
    try:
        for address in ["/topics", "/groups", "/group?id=" + group_with_a_commit(), "/cluster"]:
            PAGE.show(address)
            assert not PAGE.driver.execute_script(cut_off), (address, PAGE.driver.execute_script(cut_off))
        assert PAGE.texts("[data-label='May restart'] .badge") == ["no"]
        for width in [400, 800, 1280]:
            PAGE.look(width, "light")
            assert PAGE.driver.execute_script("return document.querySelector('.endpoint span').offsetHeight") < 25, width
    finally:
        PAGE.look(1400, "light")


main(PAGE.driver.quit)
