import assert from "node:assert/strict";
import { globSync, readdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { beforeEach, describe, it } from "node:test";
import { connect } from "@dekuper/client/node";
import { NetworkState } from "../../devnet/market/src/state.ts";
import { until } from "../../oracle/test/until.ts";
import { newSpendingKey } from "../../packages/client/src/model/keys.ts";
import { fullAccountOf } from "../../packages/client/src/run/account-view.ts";
import type { RunRecord } from "../../packages/client/src/run/record.ts";
import { aRun } from "../../packages/client/test/builders.ts";
import { scratchFolder } from "../../packages/protocol/test/scratch.ts";
import { runsFolder } from "../src/base/folders.ts";
import { findNetwork } from "../src/context/network-file.ts";
import { MarketFixture } from "./market-fixture.ts";

const jsonOf = (path: string) => JSON.parse(readFileSync(path, "utf8"));

/** A file for each release: the state folder that its code wrote, by path. The keys are made up. */
const FIXTURES = join(import.meta.dirname, "fixtures");
const { taskId } = aRun();

async function stateOf(fixture: string) {
  const dir = scratchFolder(jsonOf(join(FIXTURES, fixture)));
  const found = await findNetwork(undefined, { DEKUPER_STATE: dir });
  const folder = runsFolder(dir, found.network);
  const kept = jsonOf(globSync(join(folder, "kept", "*.json"))[0] ?? "");
  const account = fullAccountOf(
    await connect({ network: found.network, key: newSpendingKey(), stateFolder: dir }),
  );
  return { dir, found, store: account.host.store, folder, kept, local: join(dir, "local.json") };
}

for (const fixture of readdirSync(FIXTURES)) {
  it(`opens every record of a state folder of release ${fixture.replace(".json", "")}`, async () => {
    const { dir, found, store, kept, local } = await stateOf(fixture);
    assert.deepEqual({ ...found.network, burnerKey: found.burnerKey }, jsonOf(join(dir, "network.json")));
    assert.deepEqual(new NetworkState(dir).load(), jsonOf(local));
    const [record, ...others] = await store.all(true);
    assert.deepEqual([record?.id, record?.run?.taskId, others], [taskId, taskId, []]);
    assert.deepEqual([record?.folder, record?.isClosed ?? false], [kept.folder, kept.isSettled]);
  });
}

describe("the command's records", () => {
  async function rewritesAfter(change: object) {
    const { dir, store, folder, local } = await stateOf("0.1.0.json");
    const record = (await store.load(taskId)) as RunRecord;
    await store.save(record);
    const network = jsonOf(local);
    const rewrites: [string, () => Promise<unknown>][] = [
      [join(folder, "records", `${taskId}.json`), () => store.save(record)],
      [local, async () => new NetworkState(dir).save(network)],
    ];
    for (const [path] of rewrites) writeFileSync(path, JSON.stringify({ ...jsonOf(path), ...change }));
    return rewrites;
  }

  it("keep unknown fields over a rewrite", async () => {
    for (const [path, rewrite] of await rewritesAfter({ later: 1 })) {
      await rewrite();
      assert.equal(jsonOf(path).later, 1, path);
    }
  });

  it("are not overwritten if a newer release wrote them", async () => {
    for (const [path, rewrite] of await rewritesAfter({ version: 99 })) {
      const before = readFileSync(path, "utf8");
      await assert.rejects(rewrite, { code: "VERSION_UNSUPPORTED" }, path);
      assert.equal(readFileSync(path, "utf8"), before);
    }
  });
});

it("asks for an upgrade if a network file has a newer form", async () => {
  const dir = scratchFolder({ "network.json": '{"version":2,"deployments":[]}' });
  await assert.rejects(findNetwork(undefined, { DEKUPER_STATE: dir }), { code: "VERSION_UNSUPPORTED" });
});

const market = new MarketFixture();

describe("a running run whose records this release cannot read", () => {
  market.attach({ deposit: 0 });
  beforeEach(() => market.newConsumer());

  const listed = async () => (await market.run(["list", "--json"])).json<{ name: string; state: string }[]>();

  /** Starts a run that nobody follows, and changes its records. */
  async function startWith(name: string, change: (text: string) => string) {
    const started = join(market.stateDir, `${name}.started`);
    const file = await market.task(name, `touch ${started}; sleep 600`, {
      resources: { cpu: 1, memory: "64Mi", storage: "64Mi", duration: "10m" },
    });
    const args = ["run", file, "--to", join(market.stateDir, name), "--yes"];
    {
      await using _ = market.start(args);
      await until(() => globSync(started).length > 0);
    }
    const records = globSync(join(market.stateDir, "runs/**/0x*.json"));
    assert.equal(records.length, 1);
    const texts = records.map((path) => change(readFileSync(path, "utf8")));
    for (const [index, path] of records.entries()) writeFileSync(path, texts[index] ?? "");
    return { args, records, texts };
  }

  it("gets no second hire, can be listed and stopped, and keeps its newer records", async () => {
    const { args, records, texts } = await startWith("newer", (text) =>
      JSON.stringify({ ...JSON.parse(text), version: 99 }),
    );
    for (const more of [[], ["--new"], ["--sweep", "LR=1,2"]]) {
      const { code, stderr } = await market.run([...args, ...more]);
      assert.equal(code, 1, stderr);
      assert.match(stderr, /Upgrade Dekuper here.*VERSION_UNSUPPORTED/s);
    }
    assert.deepEqual(
      (await listed()).map(({ state }) => state),
      ["running"],
    );
    assert.match((await market.run(["list"])).stderr, /A newer Dekuper wrote the run record/);
    const stopped = await market.run(["stop", "newer"]);
    assert.equal(stopped.code, 0, stopped.stderr);
    assert.notEqual((await listed())[0]?.state, "running");
    assert.deepEqual(
      records.map((path) => readFileSync(path, "utf8")),
      texts,
    );
  });

  it("is reported if they are damaged, and can be stopped", async () => {
    await startWith("damaged", (text) => text.slice(0, 40));
    const { code, stderr } = await market.run(["stop", "damaged"]);
    assert.equal(code, 0, stderr);
    assert.match(stderr, /The run record \S+ is damaged/);
    assert.notEqual((await listed())[0]?.state, "running");
  });
});
