"use strict";
// Progressive enhancement: the live indicator, keyboard shortcuts, local times and copying.

const live = document.getElementById("live");
const main = document.getElementById("main");

// The server writes times, also in drawings, in the zone that this cookie names. Only the first visit is loaded twice.
const zone = Intl.DateTimeFormat().resolvedOptions().timeZone;
if (zone && !document.cookie.includes(`pgherd-zone=${encodeURIComponent(zone)}`)) {
  document.cookie = `pgherd-zone=${encodeURIComponent(zone)}; path=/; SameSite=Strict; max-age=31536000`;
  if (zone !== "UTC" && document.cookie.includes("pgherd-zone=") && performance.getEntriesByType("navigation")[0]?.type !== "reload") {
    location.reload();
  }
}

// A browser cannot return to the answer to a POST. So a plan's entry in its history becomes the editor with that draft.
const plan = document.getElementById("posted-plan");
if (plan) {
  const { manifest, begun } = plan.elements;
  const draft = String(new URLSearchParams({ manifest: manifest.value, begun: begun.value }));
  history.replaceState({ draft }, "", plan.getAttribute("action"));
}

// Reconnect within seconds, even after a long outage.
if (window.htmx) htmx.config.sse = { reconnectMaxDelay: 5000 };
// A live update must not close a menu or a list that the user has opened.
if (window.htmx) htmx.config.morphIgnore.push("open");

let isLive = null;
function mark(now) {
  if (now !== isLive) live.textContent = now ? "live" : `not live since ${new Date().toLocaleTimeString()}`;
  live.classList.toggle("on", isLive = now);
}

// htmx reconnects a broken stream but gives up if the first request fails, so retry that case here.
const stream = main.getAttribute("hx-sse:connect");
let connected = false;
document.addEventListener("htmx:sse:before:connection", () => { connected = true; });
document.addEventListener("htmx:sse:close", () => { connected = false; });
setInterval(() => {
  if (stream && !connected && !document.hidden) htmx.ajax("GET", stream, { source: main });
}, 15000);

document.addEventListener("htmx:sse:after:connection", () => mark(true));
document.addEventListener("htmx:sse:after:message", () => { mark(true); });
document.addEventListener("htmx:sse:close", () => mark(false));
document.addEventListener("htmx:sse:error", () => mark(false));

// Keep the hovered or focused element in place when the content above it changes.
let held = null, place = 0;
document.addEventListener("htmx:sse:before:message", () => {
  held = main.querySelector("tr:hover") || main.querySelector(":focus");
  place = held ? held.getBoundingClientRect().top : 0;
});
document.addEventListener("htmx:sse:after:message", () => {
  if (held?.isConnected) scrollBy({ top: held.getBoundingClientRect().top - place, behavior: "instant" });
});

const GO = { c: "/", r: "/recovery", o: "/operator", n: "/new", h: "/docs/" };
let going = false;
document.addEventListener("keydown", (event) => {
  const typing = event.target.closest("input, textarea, select");
  if (event.key === "Escape") {
    document.querySelectorAll("details.more[open]").forEach((menu) => { menu.open = false; });
    if (typing) event.target.blur();
  } else if (typing || event.ctrlKey || event.metaKey || event.altKey) {
    return;
  } else if (event.key === "/") {
    event.preventDefault();
    document.getElementById("search").focus();
  } else if (going && GO[event.key]) {
    location.assign(GO[event.key]);
  }
  going = event.key === "g";
});

// Arrow keys shift the time field by a second or a minute; Enter submits it.
document.addEventListener("keydown", (event) => {
  if (event.target.id !== "at" || !["ArrowUp", "ArrowDown"].includes(event.key)) return;
  event.preventDefault();
  const by = (event.key === "ArrowUp" ? 1 : -1) * (event.shiftKey ? 60 : 1);
  location.search = new URLSearchParams([...new FormData(event.target.form), ["by", by]]);
});

// These details describe the time that was last shown, not the one that is being typed.
document.getElementById("at")?.addEventListener("input", () => {
  document.querySelectorAll("#moment-utc, #cost").forEach((part) => { part.style.visibility = "hidden"; });
});

// A page without HTTPS has no clipboard API. If the older command fails too, the text stays selected.
async function copy(code, confirm, reset) {
  try {
    await navigator.clipboard.writeText(code.textContent);
  } catch {
    getSelection().selectAllChildren(code);
    if (!document.execCommand("copy")) return;
    getSelection().removeAllRanges();
  }
  confirm();
  setTimeout(reset, 1200);
}

document.addEventListener("click", (event) => {
  const line = event.target.closest(".timeline");
  const field = document.getElementById("at");
  if (line && field) {
    const box = line.getBoundingClientRect();
    const [start, end] = [Number(line.dataset.start), Number(line.dataset.end)];
    const moment = new Date(1000 * Math.round(start + ((event.clientX - box.left) / box.width) * (end - start)));
    field.value = moment.toISOString().replace(/\.\d+/, "");
    field.form.requestSubmit();
  }
  const button = event.target.closest("[data-copies]");
  const code = event.target.closest("[data-copy], .command code");
  if (button) {
    copy(button.previousElementSibling, () => { button.textContent = "Copied"; }, () => { button.textContent = "Copy"; });
  } else if (code && !String(getSelection())) {
    copy(code, () => code.classList.add("copied"), () => code.classList.remove("copied"));
  }
  if (!event.target.closest("details.more")) {
    document.querySelectorAll("details.more[open]").forEach((menu) => { menu.open = false; });
  }
});

// Do not leave a password on an unattended screen.
const secret = document.querySelector("[data-secret]");
if (secret) setTimeout(() => secret.parentElement.remove(), 60000);

// Scroll to the newest log line while "follow" is ticked, and limit the number of lines.
const lines = document.getElementById("lines");
if (lines) {
  const follow = document.getElementById("follow");
  const toEnd = () => { if (follow.checked) lines.scrollTop = lines.scrollHeight; };
  new MutationObserver(() => {
    while (lines.childElementCount > 3000) lines.firstElementChild.remove();
    toEnd();
  }).observe(lines, { childList: true });
  follow.addEventListener("change", toEnd);
  toEnd();
}
