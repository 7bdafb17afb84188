// Adds comfort to the console's pages: local times, values under the pointer, refreshing, and search while typing.
//
// Invariants:
// * every page works without this script;
// * it never turns text into markup, which the content security policy enforces;
// * it starts before the page is complete, because the page of a running search does not end.

const REFRESH_MS = 5000;
const DAY_MS = 86_400_000;
const TYPING_PAUSE_MS = 120;
/** JSON of more characters is not coloured. */
const COLOURED_MAX = 100_000;

/**
 * A choice of the viewer that is kept between pages. Browsers may forbid storing it.
 * @param {string} name
 */
function stored(name) {
  try {
    return localStorage.getItem(name) === "1";
  } catch {
    return false;
  }
}

/** @type {Record<string, boolean>} */
const choices = { "switch-zone": stored("switch-zone"), pause: stored("pause") };

/** @param {Event} event @param {string} selector */
function closest(event, selector) {
  return event.target instanceof Element ? event.target.closest(selector) : null;
}

/** @param {string} tag @param {string} className @param {string} text */
function element(tag, className, text) {
  return Object.assign(document.createElement(tag), { className, textContent: text });
}

// Times

/**
 * A time as `2026-12-24 18:30:15.250`, in the viewer's zone unless they chose UTC.
 * @param {Date} date
 */
function format(date) {
  const offset = choices["switch-zone"] ? 0 : date.getTimezoneOffset() * 60_000;
  return new Date(date.getTime() - offset).toISOString().replace("T", " ").slice(0, -1);
}

/** @param {Element} time */
function localizeTime(time) {
  const [from, to] = ["data-from", "data-to"].map((name) => Number(time.getAttribute(name)));
  const text = format(new Date(time.getAttribute("datetime") ?? "")).slice(from, to);
  // An empty element is still being parsed, and gets its text later.
  if (time.textContent && time.textContent !== text) time.textContent = text;
}

/** The broker only knows UTC: its fields are shown in local time, and sent in UTC. */
function localizeFields() {
  for (const input of document.querySelectorAll(".time input")) {
    if (!(input instanceof HTMLInputElement) || !/^\d{4}-\d\d-\d\d[T ][\d:.]+Z$/.test(input.value)) continue;
    const date = new Date(input.value.replace(" ", "T"));
    if (Number.isNaN(date.getTime())) continue;
    input.dataset.utc = input.value;
    input.value = input.dataset.local = format(date).replace(/\.000$/, "");
  }
}

/** A date with an optional time, in the spellings that the broker accepts. One that is missing here would be taken as UTC. */
const DATE_AND_TIME = /^(\d{4}-\d\d-\d\d)(?:[T ](\d\d?)(?::?(\d\d)(?::?(\d\d)(?:[.,](\d+))?)?)?(Z|[+-]\d\d:\d\d)?)?$/i;
const TIME_OF_DAY = /^\d\d?:\d\d/;

/**
 * The time in a field. A time of day is today's, or the first one from `start` on. For any other text, the date is invalid, and the
 * broker gets the text as it is.
 * @param {string} text @param {Date | null} start
 * @returns {Date}
 */
function parseTime(text, start) {
  if (TIME_OF_DAY.test(text) && !/[Z+-]/i.test(text)) {
    const day = format(start ?? new Date()).slice(0, 10);
    const date = parseTime(`${day} ${text}`, null);
    return start && date < start ? parseTime(`${new Date(Date.parse(day) + DAY_MS).toISOString().slice(0, 10)} ${text}`, null) : date;
  }
  const [, day = "", hour = "0", minute = "00", second = "00", fraction = "0", zone] = DATE_AND_TIME.exec(text) ?? [];
  // Browsers read 30 February as a day in March.
  if (new Date(day).toJSON()?.slice(0, 10) !== day) return new Date(Number.NaN);
  // They have no leap seconds, and neither has the broker.
  const time = `${hour.padStart(2, "0")}:${minute}:${second === "60" ? "59" : second}.${fraction}`;
  return new Date(`${day}T${time}${zone?.toUpperCase() ?? (choices["switch-zone"] ? "Z" : "")}`);
}

document.addEventListener("formdata", (event) => {
  /** @type {Date | null} */
  let start = null;
  for (const input of closest(event, "form")?.querySelectorAll(".time input") ?? []) {
    if (!(input instanceof HTMLInputElement && event instanceof FormDataEvent)) return;
    // When clocks are set back, an hour has two meanings. An unchanged field keeps its own.
    const kept = input.value === input.dataset.local ? input.dataset.utc : undefined;
    const date = parseTime(kept ?? input.value.trim(), start);
    if (Number.isNaN(date.getTime())) continue;
    event.formData.set(input.name, kept ?? date.toISOString());
    start = date;
  }
});

// Values under the pointer

const cursor = element("div", "cursor", "");

/** @param {Element} plot @param {number} share from the left edge @param {number} at @param {string} label */
function showCursor(plot, share, at, label) {
  cursor.replaceChildren(element("span", "", `${label}\n${format(new Date(at)).slice(0, 19)}`));
  cursor.classList.toggle("late", share > 0.5);
  cursor.style.left = `${share * 100}%`;
  plot.append(cursor);
}

/** @param {PointerEvent | FocusEvent} event */
function point(event) {
  cursor.remove();
  const [plot, bar] = [closest(event, ".plot"), closest(event, ".plot a")];
  if (!(plot instanceof HTMLElement)) return;
  const box = plot.getBoundingClientRect();
  if (bar instanceof SVGElement) {
    const { left, width } = bar.getBoundingClientRect();
    showCursor(plot, (left + width / 2 - box.left) / box.width, Number(bar.dataset.at), bar.dataset.label ?? "");
  } else if (plot.dataset.labels && event instanceof PointerEvent) {
    const [labels, intervals] = [plot.dataset.labels.split("|"), Number(plot.dataset.intervals)];
    const pointed = Math.round(((box.right - event.clientX) / box.width) * intervals);
    const back = Math.max(0, Math.min(labels.length - 1, pointed));
    const at = Number(plot.dataset.end) - back * Number(plot.dataset.step);
    showCursor(plot, 1 - back / intervals, at, labels.at(-1 - back) ?? "");
  }
}

for (const type of /** @type {const} */ (["pointermove", "pointerdown", "focusin"])) document.addEventListener(type, point);

/**
 * Makes one bar the only stop of the Tab key in its chart. The arrow keys reach the others.
 * @param {Element | null | undefined} stop
 */
function makeStop(stop) {
  for (const bar of stop?.closest(".plot")?.querySelectorAll("a") ?? []) bar.setAttribute("tabindex", bar === stop ? "0" : "-1");
}

document.addEventListener("keydown", (event) => {
  const bar = closest(event, ".plot a");
  if (!bar || event.ctrlKey || event.metaKey || event.altKey) return;
  /** @type {Record<string, Element | null | undefined>} */
  const targets = {
    ArrowLeft: bar.previousElementSibling,
    ArrowRight: bar.nextElementSibling,
    Home: bar.parentElement?.firstElementChild,
    End: bar.parentElement?.lastElementChild,
  };
  const next = targets[event.key];
  if (!(next instanceof SVGElement)) return;
  event.preventDefault();
  makeStop(next);
  next.focus();
});

// Refreshing

/**
 * Loads a page as an inert document. Unlike `fetch`, this needs no step from text to markup.
 * @param {string} address
 * @returns {Promise<Document | null>}
 */
function load(address) {
  return new Promise((resolve) => {
    const request = Object.assign(new XMLHttpRequest(), { responseType: "document", timeout: 4 * REFRESH_MS });
    request.open("GET", address);
    request.onloadend = () => resolve(request.status === 200 ? request.responseXML : null);
    request.send();
  });
}

/**
 * Whether replacing a part of the page would take something away from the viewer. A table gets its focus back.
 * @param {Element} part
 */
function isInUse(part) {
  const selection = getSelection();
  const isSelected = selection !== null && !selection.isCollapsed && selection.containsNode(part, true);
  return isSelected || part.querySelector(":focus-visible:not(.table), :active, details[open]") !== null;
}

/** @param {Element} part @param {Element} fresh */
function replacePart(part, fresh) {
  const tables = [...part.querySelectorAll(".table")].map((table) => ({ left: table.scrollLeft, hasFocus: table.matches(":focus") }));
  const plot = [...part.querySelectorAll(".plot")].findIndex((plot) => plot.contains(cursor));
  part.replaceChildren(...fresh.childNodes);
  part.querySelectorAll(".plot")[plot]?.append(cursor);
  for (const [at, table] of part.querySelectorAll(".table").entries()) {
    table.scrollLeft = tables[at]?.left ?? 0;
    if (tables[at]?.hasFocus && table instanceof HTMLElement) table.focus({ preventScroll: true });
  }
}

let latestUpdate = 0;
let hasFailed = false;
/** When all parts of the page were last current. */
let currentAt = new Date();

/** Says why the page shows an earlier state, if it does. The notice stays in view while the page scrolls. */
function showAge() {
  const stale = document.getElementById("stale");
  if (!stale || !document.querySelector("[data-live]")) return;
  let cause = "";
  if (document.querySelector(".old")) cause = "The marked part is not refreshed while it has selected text, the focus or an open form.";
  if (hasFailed) cause = "Could not refresh this page.";
  if (choices.pause) cause = "Refreshing is paused; resume it at the bottom of the page.";
  const text = cause && `${cause} It shows the state of ${format(currentAt).slice(11, 19)}.`;
  if (stale.textContent !== text) stale.textContent = text;
  stale.classList.toggle("failed", hasFailed && !choices.pause);
}

/**
 * Replaces the parts of the page that change over time, and marks those that stay.
 * @param {(part: Element) => boolean} isKept
 */
async function update(isKept) {
  const number = ++latestUpdate;
  const page = await load(document.body.dataset.address ?? "");
  if (number !== latestUpdate) return;
  hasFailed = false;
  for (const part of document.querySelectorAll("[data-live]")) {
    const fresh = page?.querySelector(`[data-live="${part.getAttribute("data-live")}"]`);
    const isOld = !fresh || isKept(part);
    hasFailed ||= !fresh;
    part.classList.toggle("old", isOld);
    if (!isOld) replacePart(part, fresh);
  }
  if (!document.querySelector(".old")) currentAt = new Date();
  showAge();
}

async function refreshNow() {
  if (!choices.pause && !document.hidden && document.querySelector("[data-live]")) await update(isInUse);
}

async function refresh() {
  await refreshNow();
  setTimeout(refresh, REFRESH_MS);
}

// A hidden page is not refreshed, so it can be hours old when the viewer returns.
document.addEventListener("visibilitychange", refreshNow);

// Settings that are edited but not saved

const DRAFTS = "drafts";

/** Each setting has its own form, and saving one loads the page again. */
document.addEventListener("submit", (event) => {
  const submitted = closest(event, ".setting form");
  if (!submitted) return;
  const others = [...document.querySelectorAll(".setting form.edited")].filter((form) => form !== submitted);
  const drafts = others.map((form) => [form.getAttribute("action"), form.getAttribute("data-form"), settingField(form)?.value]);
  try {
    sessionStorage.setItem(DRAFTS, JSON.stringify(drafts));
  } catch {
    // The browser forbids storing them.
  }
});

/** @param {Element} form */
function settingField(form) {
  const field = form.querySelector("[name=value]");
  return field instanceof HTMLInputElement || field instanceof HTMLSelectElement ? field : null;
}

/** @returns {string[][]} */
function takeDrafts() {
  try {
    const drafts = JSON.parse(sessionStorage.getItem(DRAFTS) ?? "[]");
    sessionStorage.removeItem(DRAFTS);
    return drafts;
  } catch {
    return [];
  }
}

function restoreDrafts() {
  for (const [action, id, value] of takeDrafts()) {
    const form = [...document.forms].find((form) => form.getAttribute("action") === action && form.dataset.form === id);
    const field = form && settingField(form);
    if (!form || !field) continue;
    field.value = value ?? "";
    form.classList.add("edited");
  }
}

// Pages of searches and copies, which arrive while they run

/** A running search sends a line of progress every two seconds. Chromium reports no broken connection, so silence is the only sign. */
const SILENCE_MS = 6000;
const RESUME_PAUSE_MS = 1000;
const LIVE_RECORDS_MAX = 1000;

const halted = Object.assign(element("p", "halted", ""), { role: "alert" });

/** @param {Element} results @param {string} text */
function showHalted(results, text) {
  if (halted.textContent !== text) halted.textContent = text;
  if (!halted.isConnected) results.append(halted);
}

/**
 * Ends a live page that the script continues, as the broker ends one that is full.
 * @param {Element} list
 */
function stopIfFull(list) {
  const [count, end] = [list.querySelectorAll(".record").length, list.querySelector(".end[data-next]")];
  if (!end || count < LIVE_RECORDS_MAX) return;
  const text = `Stopped: this page no longer updates. It has ${count.toLocaleString("en")} records. `;
  const notice = Object.assign(element("p", "halted", text), { role: "alert" });
  notice.append(Object.assign(element("a", "", "Continue"), { href: end.getAttribute("data-next") }));
  end.removeAttribute("data-next");
  end.firstElementChild?.replaceChildren(notice);
}

/**
 * Continues a live search with short requests, since only the page itself can arrive in parts. Each line of progress has the
 * address of the records after it.
 * @param {Element} results @param {Element} list
 */
async function resume(results, list) {
  const last = [...list.querySelectorAll("[data-next]")].at(-1);
  if (!last) return;
  while (last.nextSibling) last.nextSibling.remove();
  const page = await load(`${last.getAttribute("data-next")}&brief=1`);
  const fresh = page?.querySelector(".live:has(.end)");
  if (fresh) {
    halted.remove();
    for (const row of list.querySelectorAll(".progress, .passing, .end")) row.remove();
    list.append(...fresh.children);
    stopIfFull(list);
  } else {
    list.querySelector(".halted")?.remove();
    showHalted(results, "This page no longer updates. It tries to resume where it stopped.");
  }
  if (!fresh || list.querySelector(".end[data-next]")) setTimeout(resume, RESUME_PAUSE_MS, results, list);
}

/** @param {Element | null | undefined} seen the last line @param {number} since when it was first seen */
function watchResults(seen, since) {
  const [results, list] = [document.querySelector(".results"), document.querySelector(".results .live")];
  const end = results?.querySelector(".end");
  const last = [...(results?.querySelectorAll(".progress, .record") ?? [])].at(-1);
  const isLoading = document.readyState === "loading";
  const isSilent = !isLoading || (last === seen && performance.now() - since > SILENCE_MS);
  if (results && !end && isSilent) {
    showHalted(results, "This page no longer updates, and is incomplete: the broker does not respond. Reload it.");
  } else if (halted.isConnected) {
    halted.remove();
  }
  if (results && list?.querySelector("[data-next]") && isSilent && (!end || end.hasAttribute("data-next"))) {
    window.stop();
    results.querySelector(".stop")?.setAttribute("hidden", "");
    resume(results, list);
  } else if (isLoading) {
    setTimeout(watchResults, RESUME_PAUSE_MS / 4, last, last === seen ? since : performance.now());
  }
}

watchResults(null, performance.now());

// Searching and filtering while typing

/** @param {HTMLFormElement} form */
function addressOf(form) {
  const fields = [...new FormData(form)].map(([name, value]) => [name, String(value)]);
  return `${form.getAttribute("action")}?${new URLSearchParams(fields)}`;
}

/** @param {HTMLFormElement} form */
async function suggest(form) {
  const [address, box] = [addressOf(form), form.querySelector(".suggestions")];
  const page = new FormData(form).get("q") ? await load(address) : null;
  if (!(box instanceof HTMLElement) || address !== addressOf(form)) return;
  box.replaceChildren(...(page?.getElementById("found")?.childNodes ?? []));
  box.hidden = !box.hasChildNodes() || !form.matches(":focus-within");
}

/** @param {HTMLFormElement} form */
function filter(form) {
  document.body.dataset.address = addressOf(form);
  history.replaceState(null, "", addressOf(form));
  update(() => false);
}

/**
 * Keeps “Show” and “Offset or time” in the search for records consistent.
 * @param {HTMLFormElement} form @param {EventTarget | null} changed
 */
function alignStart(form, changed) {
  const [from, at] = [form.elements.namedItem("from"), form.elements.namedItem("at")];
  if (!(from instanceof HTMLSelectElement && at instanceof HTMLInputElement)) return;
  const typed = at.value.trim();
  if (changed === at) from.value = typed === "" ? "newest" : /^\d+$/.test(typed) ? "offset" : "time";
  if (changed === from && !["offset", "time"].includes(from.value)) at.value = "";
}

/**
 * Keeps the list and the text in the form that resets offsets consistent. A choice of the viewer that takes a text stays.
 * @param {HTMLFormElement} form @param {EventTarget | null} changed
 */
function alignReset(form, changed) {
  const [to, at] = [form.elements.namedItem("to"), form.elements.namedItem("at")];
  if (!(to instanceof HTMLSelectElement && at instanceof HTMLInputElement)) return;
  const takesText = ["time", "offset", "shift"].includes(to.value);
  const typed = at.value.trim();
  if (changed === to) {
    delete to.dataset.guessed;
    if (!takesText) at.value = "";
  } else if (changed === at && typed && (!takesText || to.dataset.guessed)) {
    to.value = to.dataset.guessed = /^\d+$/.test(typed) ? "offset" : /^[+−-]\d*$/.test(typed) ? "shift" : "time";
  }
}

let typing = 0;

for (const type of ["input", "change"]) {
  document.addEventListener(type, (event) => {
    const form = closest(event, "form");
    if (!(form instanceof HTMLFormElement)) return;
    form.classList.add("edited");
    alignStart(form, event.target);
    if (form.matches("[data-form=reset]")) alignReset(form, event.target);
    if (type !== "input") return;
    clearTimeout(typing);
    if (form.matches(".find")) typing = setTimeout(suggest, TYPING_PAUSE_MS, form);
    if (form.matches(".filter")) typing = setTimeout(filter, TYPING_PAUSE_MS, form);
  });
}

document.addEventListener("keydown", (event) => {
  const stops = [...document.querySelectorAll(".find input, .suggestions:not([hidden]) a")];
  const current = event.target instanceof Element ? stops.indexOf(event.target) : -1;
  let next;
  if (event.ctrlKey || event.metaKey || event.altKey) return;
  if (event.key === "/" && !closest(event, "input, textarea, select")) next = stops[0];
  if (current >= 0 && event.key === "ArrowDown") next = stops[current + 1] ?? stops[current];
  if (current > 0 && event.key === "ArrowUp") next = stops[current - 1];
  if (current >= 0 && event.key === "Escape") {
    next = stops[0];
    document.querySelector(".suggestions")?.setAttribute("hidden", "");
  }
  if (next instanceof HTMLElement) {
    event.preventDefault();
    next.focus();
  }
});

document.addEventListener("focusin", (event) => {
  if (!closest(event, ".find")) document.querySelector(".suggestions")?.setAttribute("hidden", "");
});

document.addEventListener("click", (event) => {
  if (!closest(event, ".find")) document.querySelector(".suggestions")?.setAttribute("hidden", "");
  const name = closest(event, "footer button")?.id;
  if (!name) return;
  choices[name] = !choices[name];
  try {
    localStorage.setItem(name, choices[name] ? "1" : "");
  } catch {
    // The choice then lasts as long as this page.
  }
  for (const input of document.querySelectorAll("input")) {
    if (input.dataset.utc && input.value === input.dataset.local) input.value = input.dataset.utc;
  }
  enhance();
});

// Colours in JSON

/** @param {Element} block */
function colour(block) {
  const json = block.textContent ?? "";
  block.classList.add("coloured");
  if (json.length > COLOURED_MAX) return;
  // Every second piece is a token.
  const pieces = json.split(/("(?:[^"\\]|\\.)*":?|-?\d[\d.eE+-]*|true|false|null)/);
  const kind = (/** @type {string} */ token) => (token.endsWith(":") ? "name" : token.startsWith('"') ? "text" : "literal");
  block.replaceChildren(...pieces.map((piece, at) => (at % 2 ? element("span", `token-${kind(piece)}`, piece) : piece)));
}

// Start

/** @param {string} selector @param {string} text @param {boolean} isShown */
function label(selector, text, isShown) {
  const found = document.querySelector(selector);
  if (!(found instanceof HTMLElement)) return;
  if (found.textContent !== text) found.textContent = text;
  found.hidden = !isShown;
}

/** Gives each cell the title of its column, which a narrow screen shows above the value. */
function labelCells() {
  for (const table of document.querySelectorAll(".table:has(td:not([data-label]))")) {
    const titles = [...table.querySelectorAll("thead th")].map((head) => head.textContent);
    for (const cell of table.querySelectorAll("td")) cell.dataset.label = titles[cell.cellIndex] ?? "";
  }
}

let isLoaded = false;

/** Runs once, when the page is complete. */
function finishLoading() {
  isLoaded = true;
  restoreDrafts();
  // A reload or a bookmark must not repeat the notice about a change.
  if (document.querySelector(".done")) history.replaceState(null, "", document.body.dataset.address);
}

/** Applies to what the page has so far. Running it again changes nothing. */
function enhance() {
  document.querySelectorAll("time").forEach(localizeTime);
  localizeFields();
  for (const plot of document.querySelectorAll(".plot:has(a:not([tabindex]))")) {
    makeStop(plot.querySelector("a[aria-current]") ?? plot.querySelector("a"));
  }
  const isComplete = document.readyState !== "loading";
  document.querySelectorAll(`${isComplete ? "main > .content .json:not(.coloured), " : ""}[open] .json:not(.coloured)`).forEach(colour);
  if (!isComplete) return;
  if (!isLoaded) finishLoading();
  labelCells();
  showAge();
  const zone = Intl.DateTimeFormat().resolvedOptions().timeZone;
  label(".zone", `Times are in ${choices["switch-zone"] ? "UTC" : zone}`, true);
  label("#switch-zone", `Use ${choices["switch-zone"] ? zone : "UTC"}`, zone !== "UTC");
  label("#pause", choices.pause ? "Resume refreshing" : "Pause refreshing", document.querySelector("[data-live]") !== null);
}

document.documentElement.classList.add("scripted");
document.addEventListener("toggle", enhance, true);
document.addEventListener("readystatechange", enhance);
new MutationObserver((changes) => {
  if (changes.some(({ target, removedNodes }) => target !== cursor && removedNodes[0] !== cursor)) enhance();
}).observe(document.documentElement, { childList: true, subtree: true });
enhance();
setTimeout(refresh, REFRESH_MS);
