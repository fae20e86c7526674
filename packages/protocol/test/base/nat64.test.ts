import assert from "node:assert/strict";
import { it } from "node:test";
import { toNat64Range, withoutNat64 } from "../../src/base/nat64.ts";

it("wraps a range of IPv4 addresses", () => {
  assert.deepEqual(["0.0.0.0/8", "10.0.0.0/8", "168.63.129.16/32"].map(toNat64Range), [
    "64:ff9b::/104",
    "64:ff9b::a00:0/104",
    "64:ff9b::a83f:8110/128",
  ]);
});

it("unwraps an address in each notation, and leaves others as they are", () => {
  for (const address of ["64:ff9b::7f00:1", "64:FF9B:0:0:0:0:7F00:1", "64:ff9b::127.0.0.1", "127.0.0.1"])
    assert.equal(withoutNat64(address), "127.0.0.1");
  for (const address of ["64:ff9b:1::7f00:1", "::ffff:7f00:1"]) assert.equal(withoutNat64(address), address);
});
