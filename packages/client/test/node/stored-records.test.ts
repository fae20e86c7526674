import { deepEqual, equal, match, ok, rejects, throws } from "node:assert/strict";
import { mkdirSync, readdirSync, readFileSync, statSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { describe, it } from "node:test";
import { findRun, readKeyFile } from "@dekuper/client";
import { folderSink, runFolder } from "@dekuper/client/node";
import type { DekuperError } from "@dekuper/protocol";
import type { Hex } from "viem";
import { scratchFolder } from "../../../protocol/test/scratch.ts";
import type { Market } from "../../src/chain/market.ts";
import type { RecordFormat } from "../../src/model/record-format.ts";
import type { Run } from "../../src/model/run.ts";
import { decodeRun, encodeRun, readableRuns } from "../../src/model/stored-run.ts";
import { openCheckpointStore } from "../../src/node/checkpoint-folder.ts";
import { readState } from "../../src/node/folder-state.ts";
import { readRecord, writeRecord } from "../../src/node/record-file.ts";
import { aRun, aSpec } from "../builders.ts";

const textOf = (...path: string[]) => readFileSync(join(...path), "utf8");
const jsonOf = (...path: string[]) => JSON.parse(textOf(...path));

describe("a stored record", () => {
  interface Note {
    readonly title: string;
    readonly pages?: number;
  }
  const NOTE: RecordFormat<Note> = {
    name: "note",
    version: 3,
    fields: { title: "string", pages: "number?" },
    migrations: {
      2: ({ name, ...rest }) => ({ ...rest, heading: name }),
      3: ({ heading, ...rest }) => ({ ...rest, title: heading }),
    },
  };
  const stored = (text: string) => join(scratchFolder({ "note.json": text }), "note.json");

  it("is migrated when it is read, and backed up before it is rewritten", () => {
    const path = stored('{"name":"old"}');
    deepEqual(readRecord(NOTE, path), { title: "old" });
    equal(textOf(path), '{"name":"old"}');
    writeRecord(NOTE, path, { title: "new" });
    writeRecord(NOTE, path, { title: "newer" });
    deepEqual(jsonOf(path), { version: 3, title: "newer" });
    equal(textOf(`${path}.v1.backup`), '{"name":"old"}');
    equal(statSync(`${path}.v1.backup`).mode & 0o077, 0);
  });

  it("keeps unknown fields over a rewrite, and loses known ones that are left out", () => {
    const path = stored('{"version":3,"title":"a","pages":2,"colour":{"red":1}}');
    writeRecord(NOTE, path, { title: "b" });
    deepEqual(jsonOf(path), { version: 3, title: "b", colour: { red: 1 } });
  });

  it("is neither read nor overwritten if it is newer", () => {
    const path = stored('{"version":4}');
    const error = { code: "VERSION_UNSUPPORTED", message: /newer.*note\.json.*version 4/, hint: /Upgrade/ };
    throws(() => readRecord(NOTE, path), error);
    throws(() => writeRecord(NOTE, path, { title: "b" }), error);
    equal(textOf(path), '{"version":4}');
  });

  for (const text of ["", "{", "null", "[]", '{"version":"3"}', '{"version":3}', '{"version":3,"title":1}']) {
    it(`is reported as damaged, and backed up before it is replaced: ${text || "an empty file"}`, () => {
      const path = stored(text);
      throws(() => readRecord(NOTE, path), { code: "STATE_DAMAGED", message: /note\.json is damaged/ });
      writeRecord(NOTE, path, { title: "b" });
      deepEqual([readRecord(NOTE, path), textOf(`${path}.damaged.backup`)], [{ title: "b" }, text]);
    });
  }

  it("is absent only if its file is missing", () => {
    const path = join(scratchFolder(), "note.json");
    equal(readRecord(NOTE, path), undefined);
    mkdirSync(path);
    throws(() => readRecord(NOTE, path), { code: "STATE_DAMAGED", message: /EISDIR/ });
  });
});

describe("a run record", () => {
  const run = aRun();
  const record = JSON.parse(encodeRun(run));
  const other: Run = { ...run, taskId: `0x${"13".repeat(32)}` };

  async function folderWith(text: string) {
    const folder = scratchFolder({ [`${run.taskId}.json`]: text });
    const reported: DekuperError[] = [];
    const store = runFolder(folder, { onUnreadable: (error) => reported.push(error) });
    await store.save(other);
    return { store, reported, path: join(folder, `${run.taskId}.json`) };
  }

  it("keeps unknown fields at every depth over a rewrite", async () => {
    const added = { later: [1] };
    const { spec, order, leases } = record;
    const extended = {
      ...record,
      ...added,
      order: { ...order, ...added },
      leases: [{ ...leases[0], ...added }],
      spec: { ...spec, ...added, resources: { ...spec.resources, ...added } },
    };
    const { store, path } = await folderWith(JSON.stringify(extended));
    const loaded = await store.load(run.taskId);
    ok(loaded);
    await store.save({ ...loaded, secrets: ["TOKEN"] });
    deepEqual(jsonOf(path), { ...extended, secrets: ["TOKEN"] });
  });

  it("keeps the spec's `needs`, also if an earlier release has stored them apart", () => {
    const needing = { ...run, spec: aSpec({ needs: ["restore"] }) };
    deepEqual(decodeRun(encodeRun(needing)), needing);
    deepEqual(decodeRun(JSON.stringify({ ...record, specNeeds: ["restore"] })), needing);
  });

  for (const [what, change] of [
    ["a newer version", { version: 3 }],
    ["a newer version of the spec", { spec: { ...record.spec, version: 2 } }],
    ["a version from before the first release", { version: 1 }],
  ] as const) {
    it(`with ${what} is an error for all but a listing, and stays as it is`, async () => {
      const text = JSON.stringify({ ...record, ...change });
      const { store, reported, path } = await folderWith(text);
      const error = { code: "VERSION_UNSUPPORTED" };
      throws(() => decodeRun(text), error);
      await rejects(store.load(run.taskId), error);
      await rejects(store.save(run), error);
      await rejects(findRun({ market: {} as Market, store, task: run }), error);
      deepEqual(await readableRuns(store), [other]);
      deepEqual(
        reported.map(({ details }) => details.path),
        [path],
      );
      equal(textOf(path), text);
    });
  }

  it("is reported if its folder cannot be read", async () => {
    const reported: string[] = [];
    const folder = join(scratchFolder({ runs: "a file" }), "runs");
    await runFolder(folder, { onUnreadable: ({ message }) => reported.push(message) }).all();
    match(reported.join(), /folder of runs .* cannot be read/);
  });

  it("is reported if it is damaged, and hides no other run", async () => {
    const changes = [{ leases: [] }, { leases: [null] }, { spec: {} }, { order: {} }, { version: undefined }];
    for (const text of ["{", ...changes.map((change) => JSON.stringify({ ...record, ...change }))]) {
      const { store, reported } = await folderWith(text);
      equal(decodeRun(text), undefined);
      deepEqual(await store.all(), [other]);
      match(reported[0]?.message ?? "", /0x1212.*is damaged/);
    }
  });
});

/** A file for each release: the files that its code wrote, by path. The keys are made up. */
const FIXTURES = join(import.meta.dirname, "../fixtures");

for (const fixture of readdirSync(FIXTURES).filter((name) => /^\d/.test(name))) {
  describe(`the files of release ${fixture.replace(".json", "")}`, () => {
    const released = () => scratchFolder(jsonOf(FIXTURES, fixture));

    it("give the whole run, which is the same after a rewrite", async () => {
      const folder = join(released(), "runs");
      const [name = ""] = readdirSync(folder);
      const before = jsonOf(folder, name);
      const [run] = await runFolder(folder).all();
      ok(run);
      const { version: _, leases, ...fields } = before;
      deepEqual(run, {
        ...fields,
        leases: [{ ...leases[0], ratePerHour: 1n << 80n, hasFirstFormatSaves: true }],
      });
      await runFolder(folder).save(run);
      deepEqual(jsonOf(folder, name), { ...before, leases: [{ ...leases[0], saveFormat: 1 }] });
    });

    it("give the checkpoint and its parts", async () => {
      const folder = join(released(), "checkpoints");
      const store = openCheckpointStore(folder);
      await store.retain(new Set());
      const newest = await store.newest();
      deepEqual(newest, jsonOf(folder, "newest.json"));
      equal(`${Buffer.from(await store.read(newest?.digest as Hex))}`, "sealed");
    });

    it("give the state of the result folder, which its run may go on using", async () => {
      const folder = join(released(), "result");
      const state = jsonOf(folder, ".dekuper/state.json");
      deepEqual(await readState(folder), state);
      await folderSink(folder, { salt: state.salt });
      equal(textOf(folder, "output/model.txt"), "weights");
    });

    it("give the key, also with added lines", () => {
      const text = textOf(released(), "spending-key");
      for (const added of ["", "version: 2\nlabel: laptop\n"])
        equal(readKeyFile(text + added).account.address, "0x0CB030d11A8Be48b60418857874deEe61D1071e0");
      throws(() => readKeyFile("version: 2\nsealed: 0x12"), { code: "VERSION_UNSUPPORTED" });
    });

    it("stay as they are once a newer release has raised their version", async () => {
      const folder = released();
      const files = ["checkpoints/newest.json", "result/.dekuper/state.json"].map((path) =>
        join(folder, path),
      );
      for (const path of files) writeFileSync(path, '{"version":99}');
      const before = readdirSync(folder, { recursive: true });
      const error = { code: "VERSION_UNSUPPORTED" };
      const store = openCheckpointStore(join(folder, "checkpoints"));
      await rejects(store.newest(), error);
      await rejects(store.retain(new Set()), error);
      await rejects(store.commit({ digest: "0x12", size: 0, takenAt: 0, parts: [] }), error);
      await rejects(folderSink(join(folder, "result"), { replace: true }), error);
      deepEqual(readdirSync(folder, { recursive: true }), before);
      for (const path of files) equal(textOf(path), '{"version":99}');
    });
  });
}
