// The manifest editor. CodeMirror edits the hidden text area that the form sends, so the page also works without it.
// While the user types, the server writes the changed fields into the text, and validates it with the operator's rules.

import * as cm from "./vendor/codemirror.min.js";

const form = document.getElementById("editing");
const consequence = document.getElementById("consequence");
const list = document.getElementById("remarks");
const restored = document.getElementById("restored");
const { manifest, begun } = form.elements;
const entries = () => new URLSearchParams(new FormData(form));
const fields = [...form.elements].filter((field) => field.name.startsWith("field:"));
const beforeOf = (field) => form.elements[field.name.replace("field:", "before:")];
const isEdited = () => manifest.value !== begun.value || fields.some((field) => field.value !== beforeOf(field).value);

// The browser would restore only the visible fields. So the whole form is kept with the entry of its history.
// A link to the open page inherits that entry, but asks for the stored manifest.
const draft = performance.getEntriesByType("navigation")[0]?.type === "navigate" ? undefined : history.state?.draft;
for (const [name, value] of new URLSearchParams(draft)) {
  if (form.elements[name]) form.elements[name].value = value;
}
restored.hidden = !draft;
// A change of that entry could cancel a navigation that has begun.
let leaving = false;
function remember() {
  if (!leaving) history.replaceState(isEdited() ? { draft: String(entries()) } : null, "", form.dataset.address);
}

// The page's policy forbids the style element that CodeMirror adds to a document. In a shadow root, it needs none.
const host = document.querySelector(".editor");
const view = new cm.EditorView({
  doc: manifest.value,
  parent: host.attachShadow({ mode: "open" }),
  extensions: [
    cm.lineNumbers(), cm.lintGutter(), cm.history(), cm.yaml(), cm.syntaxHighlighting(cm.classHighlighter),
    cm.keymap.of([...cm.defaultKeymap, ...cm.historyKeymap]),
    cm.EditorView.contentAttributes.of({ "aria-label": "Manifest", tabindex: "0" }),
    cm.EditorView.theme({
      ".cm-scroller": { font: "12px/20px var(--mono)" },
      ".cm-content": { caretColor: "var(--text)" },
      "&.cm-focused": { outline: "2px solid var(--accent)" },
      ".cm-gutters, .cm-tooltip": { background: "var(--panel)", color: "var(--quiet)", borderColor: "var(--line)" },
      ".tok-propertyName": { color: "var(--accent)" },
      ".tok-string": { color: "var(--healthy)" },
      ".tok-comment": { color: "var(--quiet)", fontStyle: "italic" },
    }),
    cm.EditorView.updateListener.of((update) => {
      // The server's own text needs no second check.
      if (!update.docChanged || manifest.value === update.state.doc.toString()) return;
      manifest.value = update.state.doc.toString();
      changed();
    }),
  ],
});
// The page sees these keys on the host, and would take them for its shortcuts.
host.addEventListener("keydown", (event) => event.stopPropagation());

// Replace only the part that differs, as one step of the undo history, so that the cursor stays.
function write(text) {
  const old = view.state.doc.toString();
  let from = 0, rest = 0;
  while (from < old.length && old[from] === text[from]) from += 1;
  while (from + rest < Math.min(old.length, text.length) && old.at(-1 - rest) === text.at(-1 - rest)) rest += 1;
  const changes = { from, to: old.length - rest, insert: text.slice(from, text.length - rest) };
  if (text !== old) view.dispatch({ changes, annotations: cm.isolateHistory.of("full") });
}

const lineOf = (remark) => view.state.doc.line(Math.min(remark.line, view.state.doc.lines));

function element(tag, properties, act) {
  const made = Object.assign(document.createElement(tag), properties);
  made.addEventListener("click", (event) => { event.preventDefault(); act(); view.focus(); });
  return made;
}

function tell(remarks) {
  view.dispatch(cm.setDiagnostics(view.state, remarks.map((remark) => {
    const { from, to, text } = lineOf(remark);
    return { from: from + text.search(/\S|$/), to, severity: remark.stops ? "error" : "warning", message: remark.text };
  })));
  list.replaceChildren(...remarks.map((remark) => {
    const item = document.createElement("li");
    item.classList.toggle("stops", remark.stops);
    const show = () => view.dispatch({ selection: { anchor: lineOf(remark).to }, scrollIntoView: true });
    item.append(element("a", { href: "#manifest", textContent: `line ${remark.line}` }, show), ` ${remark.text} `);
    if (remark.corrected) {
      const button = { type: "button", className: "small", textContent: `Write ${remark.instead}` };
      item.append(element("button", button, () => write(remark.corrected)));
    }
    return item;
  }));
}

let waiting;
function changed() {
  leaving = false;
  // These belong to the previous text.
  list.querySelectorAll("button").forEach((button) => { button.disabled = true; });
  form.setAttribute("aria-busy", "true");
  clearTimeout(waiting);
  waiting = setTimeout(check, 350);
}

async function check() {
  remember();
  const sent = entries();
  const answer = await fetch(form.dataset.check, { method: "POST", body: sent })
    .then((response) => response.json()).catch(() => ({ error: "The console did not answer. Your text was not checked." }));
  // The answer would undo what the user has entered since. That input has its own check.
  if (String(entries()) !== String(sent)) return;
  form.removeAttribute("aria-busy");
  consequence.textContent = answer.error ?? answer.sentence;
  if (answer.error) return;
  write(manifest.value = answer.text);
  for (const field of fields) {
    const [value, before] = answer.fields[field.name.replace("field:", "")];
    // Leave the spelling of a value that the user is typing.
    const isTyped = document.activeElement === field && field.value !== beforeOf(field).value;
    if (!isTyped && field.value !== value) field.value = value;
    beforeOf(field).value = value === before ? field.value : before;
  }
  tell(answer.remarks);
  remember();
}

// An empty field removes its line, so that waits until the user has left the field.
form.addEventListener("input", (event) => { if (event.target.value) changed(); });
form.addEventListener("change", changed);
form.addEventListener("submit", () => { remember(); leaving = true; });
window.addEventListener("pageshow", () => { leaving = false; });
window.addEventListener("beforeunload", (event) => {
  remember();
  if (isEdited() && !leaving) event.preventDefault();
});
restored.querySelector("button").addEventListener("click", () => {
  leaving = true;
  history.replaceState(null, "");
  location.reload();
});
remember();
if (isEdited()) changed();
