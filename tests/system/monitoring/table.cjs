// What Grafana makes of a table panel, by the library that its makers publish.
//   node table.cjs MODULES < {"panel": …, "frames": [{"refId": "A", "fields": {name: [values]}}]}
const { createRequire } = require("node:module");
const { readFileSync } = require("node:fs");
globalThis.window ??= globalThis;
globalThis.document ??= { documentElement: { style: {} }, createElement: () => ({ style: {} }), addEventListener() {} };
globalThis.navigator ??= { language: "en", languages: ["en"], userAgent: "" };
globalThis.localStorage ??= { getItem: () => null, setItem() {} };
const grafana = createRequire(`${process.argv[2]}/`)("@grafana/data");

const { panel, frames } = JSON.parse(readFileSync(0));
const known = new Map(Object.values(grafana.standardTransformers).map((one) => [one.id, one]));
grafana.standardTransformersRegistry.setInit(() => [...known.values()].map((one) => ({ id: one.id, name: one.name, transformation: one })));
const looks = new grafana.Registry(() => ["unit", "mappings", "thresholds", "noValue"].map((id) => ({
  id, path: id, name: id, process: (value) => value, shouldApply: () => true,
})));
const made = frames.map(({ refId, fields }) => grafana.toDataFrame({
  refId, fields: Object.entries(fields).map(([name, values]) => ({ name, values, type: name === "Time" ? "time" : name.startsWith("Value") ? "number" : "string" })),
}));
grafana.transformDataFrame(panel.transformations, made).subscribe((tables) => {
  const [table] = tables;
  const [shown] = grafana.applyFieldOverrides({
    data: [table], fieldConfig: panel.fieldConfig, fieldConfigRegistry: looks, theme: grafana.createTheme(), replaceVariables: (text) => text,
  });
  const linked = grafana.getFieldDisplayValuesProxy({ frame: shown, rowIndex: 0 });
  console.log(JSON.stringify({
    tables: tables.length,
    columns: table.fields.map((field) => grafana.getFieldDisplayName(field, table, tables)),
    rows: Array.from({ length: table.length }, (_, row) => table.fields.map((field) => field.values[row] ?? null)),
    texts: Array.from({ length: shown.length }, (_, row) => shown.fields.map((field) => field.display(field.values[row]).text)),
    fields: Object.fromEntries(["namespace", "postgresql"].map((name) => [name, String(linked[name])])),
  }));
});
