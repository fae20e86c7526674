import assert from "node:assert/strict";
import { it } from "node:test";
import { appSources } from "../app-sources.ts";

const filesWith = (pattern: RegExp): string[] =>
  appSources()
    .filter(({ text }) => pattern.test(text))
    .map(({ path }) => path)
    .sort();

it("every page formats its dates with formatTime, except for the names of months", () => {
  assert.deepEqual(filesWith(/DateTimeFormat|toLocale(Date|Time)String|toLocaleString\((\)|undefined)/), [
    "features/provide/periods.ts",
    "ui/format-time.ts",
  ]);
});

it("every button for a CSV file says Download CSV", () => {
  assert.deepEqual(filesWith(/\b(Export|Save|Download as)( as)? CSV/), []);
});
