import assert from "node:assert/strict";
import { it } from "node:test";
import { closedSubnetsOf } from "../../src/base/own-subnets.ts";

it("closes the subnets of public interfaces, except on a local market", () => {
  const at = (address: string, length: number) => ({ address, cidr: `${address}/${length}` });
  const interfaces = {
    lo: [at("127.0.0.1", 8)],
    eth0: [at("88.99.1.2", 24), at("2a01:4f8::2", 64), at("fe80::2", 64)],
    eth1: [at("10.0.0.2", 8), { address: "88.99.5.5", cidr: null }],
  };
  assert.deepEqual(closedSubnetsOf({ local: false }, interfaces), [
    "88.99.1.2/24",
    "2a01:4f8::2/64",
    "88.99.5.5/32",
  ]);
  assert.deepEqual(closedSubnetsOf({ local: true }, interfaces), []);
});
