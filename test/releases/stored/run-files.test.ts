/** The migration of `TASK.json`, `kept/` and `notes/` into run records. */
import assert from "node:assert/strict";
import { cpSync, existsSync, globSync, mkdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { describe, it } from "node:test";
import { connect } from "@dekuper/client/node";
import { findNetwork } from "../../../cli/src/context/network-file.ts";
import { fullAccountOf } from "../../../packages/client/src/run/account-view.ts";
import { type RunRecord, stopRequestOf } from "../../../packages/client/src/run/record.ts";
import { scratchFolder } from "../../../packages/protocol/test/scratch.ts";
import { openFixture } from "../fixture.ts";
import { isAtLeast, type Release, releases } from "../releases.ts";
import { keyOf } from "./files.ts";

const RUN_FILES = ["0x*.json", "{kept,notes}/0x*.json"];
const LATER_ORDER = `0x${"7".repeat(64)}`;

async function stateOf(release: Release) {
  const fixture = openFixture(release);
  const stateFolder = fixture.path("state");
  const { network } = await findNetwork(undefined, { DEKUPER_STATE: stateFolder });
  const [folder = ""] = globSync(join(stateFolder, "runs/*"));
  const problems: string[] = [];
  const open = () =>
    connect({
      network,
      key: keyOf(fixture),
      stateFolder,
      onUnreadable: ({ message }) => problems.push(message),
    });
  const records = async (): Promise<RunRecord[]> => {
    await using dekuper = await open();
    return (await fullAccountOf(dekuper).host.store.all(true)).sort((one, other) =>
      one.id.localeCompare(other.id),
    );
  };
  const files = (patterns: string[] = RUN_FILES): string[] => globSync(patterns, { cwd: folder }).sort();
  const textOf = (path: string): string => readFileSync(join(folder, path), "utf8");
  const edit = (path: string, change: (value: { orders: string[] }) => object): void => {
    const value = JSON.parse(textOf(path));
    writeFileSync(join(folder, path), JSON.stringify({ ...value, ...change(value) }));
  };
  const active = files(["0x*.json"]).find((path) => JSON.parse(textOf(path)).spec.name === "active") ?? "";
  const activeRecord = async () => (await records()).find(({ name }) => name === "active");
  return { folder, problems, open, records, files, textOf, edit, active, activeRecord };
}

const releasesWithFiles = releases.filter((release) => !isAtLeast(release, "0.7.0"));

for (const release of releasesWithFiles)
  describe(`the run files of release ${release.version}`, () => {
    const hasRecords = isAtLeast(release, "0.3.0");

    it("become one record for each run, also if two programs start at once", async () => {
      const { records, files, textOf, problems } = await stateOf(release);
      const [runs, before] = [files(["0x*.json"]), files(["records/0x*.json"]).map(textOf)];
      const [one, other] = await Promise.all([records(), records()]);
      assert.deepEqual(one.map(({ run }) => `${run?.taskId}.json`).sort(), runs);
      assert.deepEqual([other, files(), problems], [one, [], []]);
      if (hasRecords) assert.deepEqual(files(["records/0x*.json"]).map(textOf), before);
    });

    it("keep an order and a stop that only they have, wherever the migration crashes", async () => {
      const { folder, records, files, edit, active, activeRecord } = await stateOf(release);
      edit(active, ({ orders }) => ({ orders: [...orders, LATER_ORDER] }));
      mkdirSync(join(folder, "notes"), { recursive: true });
      writeFileSync(join(folder, "notes", active), '{"isStopped":true}');
      const saved = scratchFolder();
      cpSync(folder, saved, { recursive: true });
      const whole = await records();
      const record = (await activeRecord()) ?? assert.fail();
      assert.deepEqual([record.run?.orders.at(-1), stopRequestOf(record)?.kind], [LATER_ORDER, "stop"]);
      const inDeletionOrder = [`notes/${active}`, `kept/${active}`, active];
      for (const deleted of inDeletionOrder.keys()) {
        for (const path of inDeletionOrder.slice(deleted)) cpSync(join(saved, path), join(folder, path));
        assert.deepEqual([await records(), files()], [whole, []]);
      }
    });
  });

describe("run files", () => {
  const [oldest, newest] = [releases[0], releasesWithFiles.at(-1)] as [Release, Release];

  it("are not written by a save", async () => {
    const { open, files, activeRecord } = await stateOf(newest);
    const { id } = (await activeRecord()) ?? assert.fail();
    await using dekuper = await open();
    await fullAccountOf(dekuper).update(id, (record) => ({ ...record, name: "renamed" }));
    assert.deepEqual(files(), []);
  });

  it("never take back what the record has learned since", async () => {
    const { folder, open, textOf, edit, active, activeRecord } = await stateOf(newest);
    const duplicate = textOf(active);
    const { id, run = assert.fail() } = (await activeRecord()) ?? assert.fail();
    await using dekuper = await open();
    const orders = [...run.orders, id, id];
    await fullAccountOf(dekuper).update(id, (record) => ({ ...record, run: { ...run, orders } }));
    writeFileSync(join(folder, active), duplicate);
    edit(active, () => ({ orders: [...run.orders, LATER_ORDER] }));
    assert.deepEqual((await activeRecord())?.run?.orders, orders);
  });

  it("stay and are reported if their record cannot be written, and migrate once it can", async () => {
    const { folder, open, files, problems, activeRecord } = await stateOf(oldest);
    const [before, obstacle] = [files(), join(folder, "records")];
    writeFileSync(obstacle, "");
    await (await open()).close();
    assert.deepEqual(files(), before);
    assert.match(problems[0] ?? "", /cannot be migrated/);
    rmSync(obstacle);
    assert.ok((await activeRecord()) && !existsSync(join(folder, before[0] ?? "")));
  });
});
