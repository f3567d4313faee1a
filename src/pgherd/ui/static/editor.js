"use strict";
// The manifest editor. Highlighting, line numbers and errors are painted behind an ordinary textarea.
// While the user types, the server validates the text with the operator's rules.

const form = document.getElementById("editing");
const text = document.getElementById("manifest");
const consequence = document.getElementById("consequence");
const list = document.getElementById("remarks");
const original = text.value;
const before = original.split("\n");

const paint = document.createElement("pre");
paint.className = "paint";
paint.setAttribute("aria-hidden", "true");
text.before(paint);
text.parentElement.classList.add("painted");

let remarks = [...list.children].map((item) => ({
  line: Number(item.dataset.line), text: item.textContent.trim().replace(/^line \d+\s*/, ""),
  stops: item.classList.contains("stops"), instead: item.dataset.instead,
}));

function span(kind, content) {
  const element = document.createElement("span");
  element.className = kind;
  element.textContent = content;
  return element;
}

function coloured(line) {
  const parts = line.match(/^(\s*(?:- )?)([^\s#:'"][^:#]*:)?(.*)$/);
  const row = document.createElement("div");
  if (!parts) { row.textContent = line; return row; }
  const comment = parts[3].match(/(^|\s)#.*$/);
  const value = comment ? parts[3].slice(0, comment.index) : parts[3];
  row.append(parts[1], span("key", parts[2] || ""), span(/^\s*['"]/.test(value) ? "string" : "value", value));
  if (comment) row.append(span("comment", parts[3].slice(comment.index)));
  return row;
}

function repaint() {
  const lines = text.value.split("\n");
  text.rows = lines.length + 1;
  const old = new Set(before);
  paint.replaceChildren(...lines.map((line, index) => {
    const row = coloured(line);
    const remark = remarks.find((entry) => entry.line === index + 1);
    if (remark) {
      row.classList.add(remark.stops ? "stops" : "remark");
      row.append(span("said", remark.text.split(": ").slice(1).join(": ") || remark.text));
    } else if (line.trim() && !old.has(line)) row.classList.add("changed");
    return row;
  }));
}

function show(line) {
  const lines = text.value.split("\n");
  const start = lines.slice(0, line - 1).reduce((sum, entry) => sum + entry.length + 1, 0);
  text.focus({ preventScroll: true });
  text.setSelectionRange(start, start + (lines[line - 1] || "").length);
  paint.children[line - 1]?.scrollIntoView({ block: "center" });
}

function tell() {
  list.replaceChildren(...remarks.slice(0, 6).map((remark) => {
    const item = document.createElement("li");
    item.classList.toggle("stops", remark.stops);
    const link = document.createElement("a");
    link.href = "#manifest";
    link.textContent = `line ${remark.line}`;
    link.addEventListener("click", (event) => { event.preventDefault(); show(remark.line); });
    item.append(link, ` ${remark.text} `);
    if (remark.instead) {
      const fix = document.createElement("button");
      fix.type = "button";
      fix.className = "small";
      fix.textContent = `Write ${remark.instead}`;
      fix.addEventListener("click", () => write(remark));
      item.append(fix);
    }
    return item;
  }));
}

function write(remark) {
  const lines = text.value.split("\n");
  lines[remark.line - 1] = lines[remark.line - 1].replace(/[^\s:-][^:]*(?=:)/, remark.instead);
  text.value = lines.join("\n");
  changed();
}

let waiting, asked = 0;
function changed() {
  repaint();
  clearTimeout(waiting);
  waiting = setTimeout(check, 350);
}

const entries = () => new URLSearchParams(new FormData(form));

async function check() {
  const number = ++asked;
  const sent = entries();
  const answer = await fetch(form.dataset.check, { method: "POST", body: sent })
    .then((response) => response.json()).catch(() => null);
  if (number !== asked || !answer) return;
  // The answer would undo what the user has entered since.
  if (String(entries()) !== String(sent)) { changed(); return; }
  if (answer.error) { consequence.textContent = answer.error; return; }
  if (answer.text !== text.value) text.value = answer.text;
  for (const [path, value] of Object.entries(answer.fields)) {
    const field = form.elements[`field:${path}`];
    form.elements[`before:${path}`].value = value;
    if (document.activeElement !== field) field.value = value;
  }
  remarks = answer.remarks;
  consequence.textContent = answer.sentence;
  form.querySelector(".verdict").classList.toggle("stops", !answer.usable);
  tell();
  repaint();
}

text.addEventListener("input", changed);
text.addEventListener("scroll", () => { paint.scrollLeft = text.scrollLeft; });
text.addEventListener("keydown", (event) => {
  if (event.key !== "Enter" || event.isComposing) return;
  // Keep the indentation on a new line, and increase it after a key without a value.
  const line = text.value.slice(0, text.selectionStart).split("\n").pop();
  const indent = line.match(/^ */)[0] + (/:\s*$/.test(line) ? "  " : "");
  event.preventDefault();
  text.setRangeText(`\n${indent}`, text.selectionStart, text.selectionEnd, "end");
  changed();
});
form.addEventListener("change", (event) => { if (event.target.name?.startsWith("field:")) changed(); });
window.addEventListener("beforeunload", (event) => { if (text.value !== original && !form.sent) event.preventDefault(); });
form.addEventListener("submit", () => { form.sent = true; });
tell();
repaint();
