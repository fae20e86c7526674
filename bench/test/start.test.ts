import assert from "node:assert/strict";
import { test } from "node:test";
import { newcomersPath } from "../start.ts";

test("a first start finds neither the Node nor the Go that set-up has installed", () => {
  const path = "/cache/dekuper/tools/go/bin:/cache/dekuper/node-26/bin:/cache/dekuper-own/bin:/usr/bin";
  assert.equal(newcomersPath(path, "/cache/dekuper"), "/cache/dekuper-own/bin:/usr/bin");
});
