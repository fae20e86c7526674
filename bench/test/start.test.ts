import assert from "node:assert/strict";
import { test } from "node:test";
import { whyMissing } from "../../test/releases/history.ts";
import { firstLabRelease } from "../../test/releases/releases.ts";
import { measureStart, newcomersPath } from "../start.ts";

test("a first start finds neither the Node nor the Go that set-up has installed", () => {
  const path = "/cache/dekuper/tools/go/bin:/cache/dekuper/node-24/bin:/cache/dekuper-own/bin:/usr/bin";
  assert.equal(newcomersPath(path, "/cache/dekuper"), "/cache/dekuper-own/bin:/usr/bin");
});

test("the first start is compared with that of 0.5.0, and its method says what it cannot count", {
  skip: await whyMissing(firstLabRelease),
}, async () => {
  const { figures, section } = await measureStart("kubernetes", async (_, commit) => ({
    marketSeconds: 50,
    seconds: { HEAD: 70, [firstLabRelease.commit]: 100 }[commit] ?? 0,
    linkSeconds: 90,
    diskMb: 4000,
  }));
  assert.partialDeepStrictEqual(figures, { compared: { kubernetes: { ratios: { seconds: 0.7 } } } });
  assert.match(section?.method ?? "", /this one has Node \d+\.\d+ and .*cannot count \[the Debian packages/);
});
