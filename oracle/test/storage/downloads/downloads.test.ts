import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { before, describe, it } from "node:test";
import { fileURLToPath } from "node:url";
import { promisify } from "node:util";
import { scratchFolder } from "../../../../packages/protocol/test/scratch.ts";
import { unless } from "../../../../test/lib/needs.ts";
import type { Findings } from "./in-own-internet.ts";

const SITE = "93.184.215.14";
const program = fileURLToPath(new URL("./in-own-internet.ts", import.meta.url));

describe("a node's downloads", { skip: unless("user-namespaces", "program:ip") }, () => {
  let found: Findings;
  before(async () => {
    const dir = scratchFolder();
    // A network of its own, in which a public address leads to a server of the test.
    const script = `ip link set lo up && ip address add ${SITE}/32 dev lo && exec "$0" "$@"`;
    const shell = ["--user", "--map-root-user", "--net", "sh", "-c", script];
    const args = [...shell, process.execPath, program, SITE, dir];
    // The program would wait for ever for a download that does not end.
    const { stdout } = await promisify(execFile)("unshare", args, { timeout: 400_000 });
    found = JSON.parse(stdout) as Findings;
  });

  it("come once for all leases that want them, and stay for later ones", () => {
    assert.deepEqual(found.shared, { text: "/weights", requests: 1 });
  });

  it("keep their first parts if they take many hours", () => assert.equal(found.slowBytes, 9 * 2 ** 20));

  it("are sealed with another key for each consumer if they come from a bucket", () => {
    assert.deepEqual(found.buckets, { texts: ["/data/1", "/data/1"], requests: 2, areKeysEqual: false });
  });

  it("get new links when temporary keys have expired, and say that an archived file must be restored", () => {
    assert.equal(found.renewed, "/data/1");
    assert.match(found.archived ?? "", /archived: restore it first/);
  });

  it("take the time to wait from RateLimit, else from Retry-After, and ten minutes at most", () => {
    assert.deepEqual(found.waits, {
      rateLimit: 42,
      retryAfter: 7,
      both: 42,
      day: 600,
      neither: "it answered 429",
    });
  });

  it("never connect to a private address, nor follow a server that leads there", () => {
    assert.match(found.refusals[0] ?? "", /127\.0\.0\.1.*which tasks may not reach/);
    assert.match(found.refusals[1] ?? "", /10\.0\.0\.1.*which tasks may not reach/);
  });

  it("stay within the setting, the oldest go first, and a task keeps its own", () => {
    const [tooLarge, besideTask] = ["inputs-unfit", "whole"];
    assert.deepEqual(found.full, { isOldHere: false, isNewHere: true, tooLarge, besideTask });
  });
});
