import assert from "node:assert/strict";
import { existsSync } from "node:fs";
import { join } from "node:path";
import { describe, it } from "node:test";
import { zeroHash } from "viem";
import { scratchFolder } from "../../../../protocol/test/scratch.ts";
import { OUTPUT_PREFIX, type ResultSink } from "../../../src/data/sink.ts";
import { folderSink } from "../../../src/node/folder-sink.ts";
import type { Account } from "../../../src/run/account.ts";
import { CONTROLLER_PATHS } from "../../../src/run/managed/brief.ts";
import { fetchControllerCopies } from "../../../src/run/managed/held.ts";
import type { RunRecord } from "../../../src/run/record.ts";
import { aSignedRun } from "../../signed-run.ts";

const PATH = `${CONTROLLER_PATHS.held(zeroHash)}/result/model`;

/** Fetches from an ended controller that holds 100 bytes. */
async function fetchWithLimit(maxOutputBytes: number | undefined) {
  const { market, links, key, leases } = await aSignedRun({
    workers: [{ files: { [PATH]: "x".repeat(100) } }],
  });
  const folder = scratchFolder();
  const sink = await folderSink(folder);
  let folderLimit: number | undefined;
  sink.limit = async (maxBytes) => {
    folderLimit = maxBytes;
  };
  const account = {
    access: () => ({ market: { ...market, head: async () => ({ timestamp: 0n }) }, links, key }),
    recent: async () => [],
    update: async () => undefined,
    host: {
      locks: { take: async () => () => undefined },
      files: { inherit: (_: RunRecord, fetch: (sink: ResultSink) => Promise<string>) => fetch(sink) },
    },
  } as unknown as Account;
  const record = { id: zeroHash, controller: { lease: leases[0], maxOutputBytes } } as unknown as RunRecord;
  const isFetched = await fetchControllerCopies(account, record);
  return { isFetched, isOnDisk: existsSync(join(folder, OUTPUT_PREFIX, PATH)), folderLimit };
}

describe("the copies that a controller hands back", () => {
  it("arrive in a folder with a total limit, if they fit its disk", async () => {
    assert.deepEqual(await fetchWithLimit(100), {
      isFetched: true,
      isOnDisk: true,
      folderLimit: 800 + 2 ** 30,
    });
  });

  it("are refused if they are larger than its disk", async () => {
    assert.partialDeepStrictEqual(await fetchWithLimit(99), { isFetched: false, isOnDisk: false });
  });

  it("still arrive if neither the record nor the node has the limit", async () => {
    assert.deepEqual(await fetchWithLimit(undefined), {
      isFetched: true,
      isOnDisk: true,
      folderLimit: undefined,
    });
  });
});
