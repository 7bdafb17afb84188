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

/**
 * The time in a field, or an invalid date. A time of day is today's, or the first one from `start` on.
 * @param {string} text @param {Date | null} start
 */
function parseTime(text, start) {
  const typed = /^(?=.)(\d{4}-\d\d-\d\d)?(?:(?:^|[T ])(\d\d?)(:\d\d[\d:.]*))?$/.exec(text);
  if (!typed) return new Date(/^\d{4}-.+:.+(Z|[+-]\d\d:\d\d)$/.test(text) ? text.replace(" ", "T") : Number.NaN);
  const time = `T${(typed[2] ?? "").padStart(2, "0")}${typed[3] ?? ":00"}${choices["switch-zone"] ? "Z" : ""}`;
  const day = typed[1] ?? format(start ?? new Date()).slice(0, 10);
  const date = new Date(day + time);
  if (typed[1] || !start || !(date < start)) return date;
  return new Date(new Date(Date.parse(day) + DAY_MS).toISOString().slice(0, 10) + time);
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
 * Whether replacing a part of the page would take something away from the viewer.
 * @param {Element} part
 */
function isInUse(part) {
  const selection = getSelection();
  const isSelected = selection !== null && !selection.isCollapsed && selection.containsNode(part, true);
  return isSelected || part.querySelector(":focus-visible, :active, details[open]") !== null;
}

let latestUpdate = 0;

/**
 * Replaces the parts of the page that change over time.
 * @param {(part: Element) => boolean} isKept
 */
async function update(isKept) {
  const number = ++latestUpdate;
  const page = await load(document.body.dataset.address ?? "");
  if (number !== latestUpdate) return;
  const stale = document.getElementById("stale");
  if (stale) stale.textContent = page ? "" : "Could not refresh this page. It shows an earlier state.";
  for (const part of document.querySelectorAll("[data-live]")) {
    const fresh = page?.querySelector(`[data-live="${part.getAttribute("data-live")}"]`);
    if (!fresh || isKept(part)) continue;
    const scrolled = [...part.querySelectorAll(".table")].map((table) => table.scrollLeft);
    const plot = [...part.querySelectorAll(".plot")].findIndex((plot) => plot.contains(cursor));
    part.replaceChildren(...fresh.childNodes);
    part.querySelectorAll(".plot")[plot]?.append(cursor);
    for (const [at, table] of part.querySelectorAll(".table").entries()) table.scrollLeft = scrolled[at] ?? 0;
  }
}

async function refresh() {
  if (!choices.pause && !document.hidden && document.querySelector("[data-live]")) await update(isInUse);
  setTimeout(refresh, REFRESH_MS);
}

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
  box.hidden = !box.hasChildNodes();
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

let typing = 0;

for (const type of ["input", "change"]) {
  document.addEventListener(type, (event) => {
    const form = closest(event, "form");
    if (!(form instanceof HTMLFormElement)) return;
    form.classList.add("edited");
    alignStart(form, event.target);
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
