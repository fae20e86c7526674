import assert from "node:assert/strict";
import { it } from "node:test";
import { encodeKey } from "../../src/node/bucket/address.ts";
import { Bucket } from "../../src/node/bucket/bucket.ts";
import { startS3 } from "../s3-server.ts";

it("a listing has all files of several pages, whatever their names are", async (context) => {
  const s3 = await startS3();
  context.after(() => s3.close());
  await s3.request("/songs", { method: "PUT" });
  const keys = Array.from({ length: 1_003 }, (_, at) => `R&B men's <+%>/${`${at}`.padStart(4, "0")}`);
  for (const key of keys) await s3.request(`/songs/${encodeKey(key)}`, { method: "PUT", body: "x" });
  const files = await (await Bucket.open("songs", s3.env)).list("R&B men's <+%>/", 2_000);
  assert.deepEqual(
    files.map(({ key }) => key),
    keys,
  );
});
