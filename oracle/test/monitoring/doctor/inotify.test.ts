import assert from "node:assert/strict";
import { it } from "node:test";
import { checkInotify } from "../../../src/monitoring/doctor/inotify.ts";
import { parseProbeOutput, probeArguments } from "../../../src/monitoring/doctor/look-around.ts";

it("the doctor warns of low inotify limits, and names only the setting to raise", () => {
  const { inotifyWatches, inotifyInstances } = probeArguments;
  const check = (watches: number, instances: number) =>
    checkInotify(parseProbeOutput(`${inotifyWatches} ${watches}\n${inotifyInstances} ${instances}\n`))[0];
  assert.deepEqual(check(200_000, 128), {
    check: "inotify",
    ok: true,
    detail: "Pods may use 200000 watches and 128 instances",
  });
  assert.equal(check(8_192, 128)?.ok, true);
  assert.match(check(8_192, 128)?.hint ?? "", /^Set fs\.inotify\.max_user_watches=\d+ in /);
  assert.match(check(200_000, 0)?.hint ?? "", /^Set fs\.inotify\.max_user_instances=\d+ in /);
  assert.deepEqual(checkInotify(parseProbeOutput("")), []);
});
