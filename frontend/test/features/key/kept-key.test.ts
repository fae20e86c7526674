import assert from "node:assert/strict";
import { it } from "node:test";
import { generatePrivateKey } from "viem/accounts";
import { aNetwork } from "../../../../packages/client/test/builders.ts";
import { currentKeyEntryName, storeCurrentKey } from "../../../features/key/kept-key.ts";
import { storage } from "../local-storage.ts";

it("keeps the only stored copy of a key if the browser has no room for another", (t) => {
  const { deployment } = aNetwork();
  const slot = currentKeyEntryName(deployment);
  const stored = JSON.stringify({ secret: generatePrivateKey(), isSafe: true });
  storage.setItem(slot, stored);
  t.mock.method(storage, "setItem", () => {
    throw new DOMException("The storage is full.", "QuotaExceededError");
  });
  for (const next of [undefined, { secret: generatePrivateKey(), isSafe: true }])
    assert.throws(() => storeCurrentKey(deployment, next), { code: "DISK_FULL" });
  assert.equal(storage.getItem(slot), stored);
});
