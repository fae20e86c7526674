import assert from "node:assert/strict";
import { it } from "node:test";
import { addressProblem } from "../../ui/address-problem.ts";

it("an address field tells a wrong checksum from a text that is no address", () => {
  const right = "0xf39Fd6e51aad88F6F4ce6aB8827279cffFb92266";
  for (const text of ["", right, right.toLowerCase(), `0x${right.slice(2).toUpperCase()}`])
    assert.equal(addressProblem(text), undefined);
  assert.match(addressProblem(right.replace(/6$/, "7")) ?? "", /wrong checksum/);
  assert.match(addressProblem(right.slice(0, -1)) ?? "", /40 hex digits/);
});
