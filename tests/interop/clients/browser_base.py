"""What the programs that use the console in a browser share."""

import json
import os
import shutil
import urllib.request
from typing import Any

import harness
from harness import eventually
from selenium import webdriver
from selenium.webdriver.common.by import By
from selenium.webdriver.remote.webelement import WebElement

# A case loads up to 15 pages.
harness.CASE_SECONDS = 90
CONSOLE = "http://" + os.environ["KLAMM_TEST_CONSOLE"]
MARKUP = "<script>document.title = 'run'</script><b>\"it's\"</b> &amp; %3Cb%3E"


class Browser:
    """Chromium in the time zone of India, whose offset has half an hour."""

    def __init__(self, waits_for: str = "normal") -> None:
        """It waits until a page is there (`normal`), or not at all (`none`)."""
        options = webdriver.ChromeOptions()
        options.page_load_strategy = waits_for
        options.set_capability("goog:loggingPrefs", {"browser": "SEVERE"})
        # No question goes to anybody but the broker.
        flags = ["headless=new", "disable-gpu", "disable-background-networking", "disable-component-update", "no-first-run"]
        for flag in flags + ["host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.0.0.1"] + (["no-sandbox"] if os.geteuid() == 0 else []):
            options.add_argument("--" + flag)
        self.driver = webdriver.Chrome(options=options, service=webdriver.ChromeService(shutil.which("chromedriver")))
        self.emulate("setTimezoneOverride", timezoneId="Asia/Kolkata")
        self.look(1400, "light")

    def emulate(self, command: str, **arguments: object) -> None:
        self.driver.execute_cdp_cmd("Emulation." + command, arguments)

    def look(self, width: int, scheme: str, height: int = 900) -> None:
        self.emulate("setDeviceMetricsOverride", width=width, height=height, deviceScaleFactor=1, mobile=False)
        self.emulate("setEmulatedMedia", features=[{"name": "prefers-color-scheme", "value": scheme}])

    def find(self, selector: str) -> WebElement:
        return self.driver.find_element(By.CSS_SELECTOR, selector)

    def texts(self, selector: str) -> list[str]:
        """The texts are read in one step, because a refresh may replace their elements."""
        script = "return [...document.querySelectorAll(arguments[0])].map((found) => found.innerText.trim())"
        return self.driver.execute_script(script, selector)

    def show(self, address: str) -> None:
        self.driver.get(CONSOLE + address)
        self.check()

    def check(self) -> None:
        """Nothing that users wrote became a part of the page, and neither the script nor the security policy reported an error."""
        assert self.driver.title != "run" and not self.texts("main script, main b"), self.driver.page_source
        errors = [entry for entry in self.driver.get_log("browser") if entry["source"] != "network"]
        assert not errors, errors

    def pause_refreshing(self) -> None:
        self.show("/")
        self.find("#pause").click()

    def follow(self, element: WebElement) -> None:
        """Clicks, and waits for the next page."""
        self.driver.execute_script("document.body.dataset.left = 1")
        element.click()
        eventually(lambda: self.driver.execute_script("return document.readyState == 'complete' && !document.body.dataset.left"))
        self.check()

    def click(self, text: str) -> None:
        self.follow(self.driver.find_element(By.LINK_TEXT, text))

    def submit(self, form: str, button: str = "button", **fields: str) -> None:
        """Opens the form with this id if it is in a closed box, fills it in and submits it."""
        self.submit_element(self.find("[data-form=%s]" % json.dumps(form)), button, **fields)

    def submit_element(self, form: WebElement, button: str = "button", **fields: str) -> None:
        for summary in form.find_elements(By.XPATH, "parent::details[not(@open)]/summary"):
            summary.click()
        for name, text in fields.items():
            field = form.find_elements(By.NAME, name)[-1]
            if field.tag_name == "select":
                field.find_element(By.CSS_SELECTOR, "[value=%s]" % json.dumps(text)).click()
            else:
                # Like pasting. Single keys take ten times as long.
                self.driver.execute_script("arguments[0].focus(); arguments[0].select()", field)
                self.driver.execute_cdp_cmd("Input.insertText", {"text": text})
        self.follow(form.find_element(By.CSS_SELECTOR, button))

    def error(self, name: str) -> str:
        """The error beside the field with this name, which has the focus."""
        eventually(lambda: self.driver.switch_to.active_element.get_attribute("name") == name)
        return self.find("label:has([name=%s][aria-invalid]) + .error" % name).text

    def value(self, selector: str) -> str:
        return self.find(selector).get_attribute("value") or ""


def page_json(address: str) -> dict[str, Any]:
    request = urllib.request.Request(CONSOLE + address, headers={"Accept": "application/json"})
    with urllib.request.build_opener(urllib.request.ProxyHandler({})).open(request, timeout=20) as response:
        return json.load(response)
