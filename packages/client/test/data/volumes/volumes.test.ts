import assert from "node:assert/strict";
import { readFileSync, writeFileSync } from "node:fs";
import { stat } from "node:fs/promises";
import { join } from "node:path";
import { describe, it } from "node:test";
import {
  FolderTree,
  PROTOCOL,
  protocolMismatch,
  replicaOfVolume,
  type SourceFile,
  sealerOf,
  type TreeOptions,
} from "@dekuper/protocol";
import { pad } from "viem";
import { scratchFolder } from "../../../../protocol/test/scratch.ts";
import { bytesFile } from "../../../src/data/sources.ts";
import { locateVolumes, projectOf } from "../../../src/data/volumes/project.ts";
import { rankOffers } from "../../../src/lease/order/ranking.ts";
import { openFindings } from "../../../src/model/findings.ts";
import { newSpendingKey } from "../../../src/model/keys.ts";
import type { FoundOffer } from "../../../src/model/offer.ts";
import { volumeKeyOf, volumeKeysOf, volumeNameOf } from "../../../src/model/volume-keys.ts";
import { chunkCache } from "../../../src/node/chunk-cache.ts";
import { sourceFileFromDisk } from "../../../src/node/source-file.ts";
import type { RunRecord } from "../../../src/run/record.ts";
import { recordVolumeRemoval, recordVolumeSaves } from "../../../src/run/volume-records.ts";
import { warningsOf } from "../../../src/task/preview.ts";
import { aSpec } from "../../builders.ts";

const key = newSpendingKey();
const [here, there] = [pad("0xa", { size: 20 }), pad("0xb", { size: 20 })];
const data = { project: "llm", kind: "named", name: "data" } as const;
const own = volumeKeyOf(key, here, data);

describe("a volume", () => {
  it("has another key for each account, project, name and provider", () => {
    const keys = [
      own,
      volumeKeyOf(newSpendingKey(), here, data),
      volumeKeyOf(key, there, data),
      volumeKeyOf(key, here, { ...data, project: "other" }),
      volumeKeyOf(key, here, { ...data, name: "other" }),
    ];
    assert.equal(new Set(keys.flatMap((one) => [one.salt, `${one.reveal()}`])).size, 10);
  });

  it("has a name that only its account reads, and that no other node can claim", async () => {
    const [listed] = await volumeKeysOf(key, here, {
      project: "llm",
      isCached: false,
      named: [{ name: "data" }],
    });
    assert.ok(listed);
    assert.deepEqual(await volumeNameOf(key, here, listed), data);
    assert.equal(await volumeNameOf(key, there, listed), undefined);
    assert.equal(await volumeNameOf(newSpendingKey(), here, listed), undefined);
  });

  /** Looks for a volume whose last lease has this state, at a node that does not answer. */
  const locateAfter = (state: string, more: object = {}) => {
    const project = projectOf("llm", { volumes: { data: "/data" } }, key, undefined);
    const volumes = { project: "llm", named: [{ name: "data" }] };
    const leases = [{ node: here, index: 0, state, provider: "Halle 4", volumes }];
    const search = {
      key,
      market: { runs: async () => [{ leases }] },
      links: { ask: () => Promise.reject(new Error("gone")) },
      runs: { all: async () => [{ leases }] },
    };
    return locateVolumes({ project, spec: aSpec() }, { ...search, ...more } as never);
  };

  it("is not taken for empty while its last provider is silent", async () => {
    for (const state of ["completed", "running"])
      await assert.rejects(locateAfter(state), {
        code: "INPUT_MISSING",
        message: /data was last at Halle 4/,
      });
  });

  it("is not taken for empty if its last provider has another protocol number", async () => {
    const links = { ask: () => Promise.reject(protocolMismatch("node", PROTOCOL - 1)) };
    await assert.rejects(locateAfter("completed", { links }), {
      code: "VERSION_UNSUPPORTED",
      message: /data was last at Halle 4\. The provider must upgrade/,
    });
  });

  it("goes on without a provider that was given up only if the user agrees", async () => {
    for (const task of [await locateAfter("stopped"), await locateAfter("completed", { lost: here })])
      assert.match(
        openFindings(warningsOf(task, []))[0]?.message ?? "",
        /data was last at Halle 4.* begins empty/,
      );
  });

  it("stops the launch once its known save is gone, unless the user has removed it or it was never saved", async () => {
    const volumes = { project: "llm", isCached: false, named: [{ name: "data" }] };
    const [listed = assert.fail()] = await volumeKeysOf(key, here, volumes);
    const order = { taskId: pad("0x1"), orderedAt: 1, leases: [{ node: here, state: "completed" }] };
    let record = {
      run: { leases: [{ taskId: order.taskId, node: here, index: 0, volumes }] },
    } as never as RunRecord;
    const searchWith = (savedAt?: number) => {
      const save = { bytes: 1, taskId: order.taskId, savedAt, line: 1, number: 1, parents: {} };
      const copies = savedAt
        ? [{ ...save, id: listed.id, label: listed.label, replica: replicaOfVolume(listed.id) }]
        : [];
      const answer = { volumes: copies, lines: 1, saves: [save] };
      const [market, links] = [{ runs: async () => [order] }, { ask: async () => answer }];
      return { key, market, links, runs: { all: async () => [record.run] } } as never;
    };
    const findingsWith = async (savedAt?: number) => {
      const project = projectOf("llm", { volumes: { data: "/data" } }, key, undefined);
      const task = await locateVolumes({ project, spec: aSpec() }, searchWith(savedAt));
      return openFindings(warningsOf(task, []))
        .map(({ message }) => message)
        .join();
    };
    const update = async (change: (now: RunRecord) => RunRecord) => (record = change(record));

    await recordVolumeSaves({ record, update }, searchWith());
    assert.equal(await findingsWith(), "");
    await recordVolumeSaves({ record, update }, searchWith(86_400));
    assert.equal(await findingsWith(86_400), "");
    assert.match(await findingsWith(), /data was saved on 1970-01-02.* begins empty/);
    assert.match(await findingsWith(5), /begins with an older copy/);
    await recordVolumeRemoval({ records: async () => [record], update: (_, change) => update(change) }, [
      data,
    ]);
    assert.equal(await findingsWith(), "");
  });
});

describe("the next run's inputs", () => {
  const namesOf = async (files: readonly SourceFile[], options: TreeOptions, seal = sealerOf(own)) =>
    (await new FolderTree(own, { files }, seal, options).sealed()).parts;

  it("differ only next to a new file, also among many of one size", async () => {
    const files = Array.from({ length: 400 }, (_, at) =>
      bytesFile(`data/${at}.jpg`, Buffer.alloc(65_536, `${at} `)),
    );
    const before = new Set((await namesOf(files, { isSteady: true })).map(({ name }) => name));
    const after = await namesOf([bytesFile("a.py", Buffer.alloc(70_000)), ...files], { isSteady: true });
    const sent = after.reduce((sum, { name, size }) => sum + (before.has(name) ? 0 : size), 0);
    assert.ok(sent < 5 * 2 ** 20, `${sent} bytes`);
  });

  it("are read again only if they have changed, or are too young to tell", async (t) => {
    const folder = scratchFolder({ a: Buffer.alloc(2 ** 20, "a"), b: "old" });
    const read: string[] = [];
    const seal: ReturnType<typeof sealerOf> = (pieces) => {
      read.push(...pieces.map(({ file }) => file.path));
      return sealerOf(own)(pieces);
    };
    const root = async (ageMs: number) => {
      const files = [];
      for (const name of ["a", "b"]) {
        const facts = await stat(join(folder, name));
        t.mock.method(Date, "now", () => facts.ctimeMs + ageMs, { times: 1 });
        files.push(sourceFileFromDisk(join(folder, name), name, facts));
      }
      read.length = 0;
      return (await namesOf(files, { memo: chunkCache(join(folder, "memo"), own) }, seal)).at(-1)?.name;
    };
    await root(0);
    const first = await root(5_000);
    assert.deepEqual(read.toSorted(), ["a", "b"]);
    assert.deepEqual([await root(5_000), read], [first, []]);
    writeFileSync(join(folder, "b"), `${readFileSync(join(folder, "b"))}er`);
    assert.notEqual(await root(5_000), first);
    assert.deepEqual(read, ["b"]);
  });

  it("make a provider come first that has them, if that is worth its price", () => {
    const offer = (provider: string, ratePerHour: bigint, keptBytes = 0) =>
      ({ provider, ratePerHour, keptBytes, workers: 1, hasImage: true }) as FoundOffer;
    const firstOf = (rate: bigint, kept: number) =>
      rankOffers([offer("cold", 100n), offer("warm", rate, kept)], 3_600)[0]?.provider;
    assert.deepEqual(
      [firstOf(100n, 1), firstOf(101n, 2 ** 20), firstOf(109n, 50e9), firstOf(111n, 500e9)],
      ["warm", "cold", "warm", "cold"],
    );
  });
});
