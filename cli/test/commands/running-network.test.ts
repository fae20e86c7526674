import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { it } from "node:test";
import { scratchFolder } from "../../../packages/protocol/test/scratch.ts";
import { runHere } from "../../../test/kit/in-process.ts";
import { identify } from "../../src/base/processes.ts";

const empty = {
  startedAt: "2026-01-31T00:00:00.000Z",
  accounts: {},
  processes: [],
  providers: [],
  clusterDirs: [],
};

for (const command of ["start", "demo"])
  it(`dekuper ${command} leaves a network alone that runs from the same folder`, async () => {
    using chain = spawn("sleep", ["600"]);
    const { pid = 0 } = chain;
    const record = { ...empty, processes: [{ name: "chain", identity: identify(pid) }] };
    const stateDir = scratchFolder({ "local.json": JSON.stringify(record) });
    assert.match((await runHere([command, "--state", stateDir], { stateDir })).stderr, /STATE_LOCKED/);
    assert.ok(identify(pid), "the chain was stopped");
  });

it("`down` keeps the files that are not the local network's", async () => {
  const record = JSON.stringify(empty);
  const stateDir = scratchFolder({
    "local.json": record,
    "chain.log": "",
    "chain-states/anvil/0x1.json": "",
    "notes.txt": "mine",
  });
  await runHere(["down"], { stateDir });
  assert.deepEqual(readdirSync(stateDir), ["notes.txt"]);
});

for (const command of ["up", "down"])
  it(`dekuper ${command} leaves the record of a newer release as it is`, async () => {
    const record = JSON.stringify({ ...empty, version: 2 });
    const stateDir = scratchFolder({ "local.json": record });
    assert.match((await runHere([command], { stateDir })).stderr, /VERSION_UNSUPPORTED/);
    assert.equal(readFileSync(join(stateDir, "local.json"), "utf8"), record);
  });
