import assert from "node:assert/strict";
import { it } from "node:test";
import { localPathIn, localSymlinkTarget } from "../../src/node/place-in.ts";

it("a result's files keep their names, and stay in their folder on Windows too", () => {
  assert.equal(localPathIn("/home/ada/run", "output/a\\b:c"), "/home/ada/run/output/a\\b:c");
  const onWindows = (path: string) => localPathIn("C:\\run", path, "win32");
  assert.equal(onWindows("output/model/last.pt"), "C:\\run\\output\\model\\last.pt");
  assert.equal(onWindows("output/..\\..\\evil.exe"), "C:\\run\\output\\..%5C..%5Cevil.exe");
  assert.equal(onWindows("output/D:evil"), "C:\\run\\output\\D%3Aevil");
  assert.equal(onWindows("output/nul.txt"), "C:\\run\\output\\_nul.txt");
  assert.equal(onWindows("output/.. "), "C:\\run\\output\\..%20");
  assert.equal(localSymlinkTarget("../a/..\\..\\evil", "win32"), "..\\a\\..%5C..%5Cevil");
  assert.equal(onWindows("console. /last."), "C:\\run\\console.%20\\last%2E");
});
