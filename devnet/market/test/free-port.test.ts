import assert from "node:assert/strict";
import { it } from "node:test";
import { freePort } from "../src/ports.ts";

it("two parts that ask for a free port at once get different ones", async () => {
  const ports = await Promise.all(Array.from({ length: 8 }, freePort));
  assert.equal(new Set(ports).size, ports.length);
});
