import assert from "node:assert/strict";
import { it } from "node:test";
import { isAwaitingNtp } from "../../src/chain/time-sync.ts";

it("the server waits for NTP only if that is on and has not set the clock yet", () => {
  const shown = (ntp: string, isSet: string) =>
    `Timezone=Europe/Berlin\nLocalRTC=no\nCanNTP=yes\nNTP=${ntp}\nNTPSynchronized=${isSet}\n`;
  assert.deepEqual([shown("yes", "no"), shown("yes", "yes"), shown("no", "no")].map(isAwaitingNtp), [
    true,
    false,
    false,
  ]);
});
