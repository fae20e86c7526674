import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { readdirSync } from "node:fs";
import { it } from "node:test";
import { scratchFolder } from "../../protocol/test/scratch.ts";
import { identify } from "../src/processes.ts";
import { runHere } from "./run-command.ts";

for (const command of ["start", "demo"])
  it(`dekuper ${command} leaves a network alone that runs from the same folder`, async () => {
    using chain = spawn("sleep", ["600"]);
    const { pid = 0 } = chain;
    const record = {
      processes: [{ name: "chain", identity: identify(pid) }],
      providers: [],
      clusterDirs: [],
    };
    const stateDir = scratchFolder({ "local.json": JSON.stringify(record) });
    assert.match((await runHere([command, "--state", stateDir], { stateDir })).stderr, /STATE_LOCKED/);
    assert.ok(identify(pid), "the chain was stopped");
  });

it("`down` keeps the files that are not the local network's", async () => {
  const record = JSON.stringify({ processes: [], providers: [], clusterDirs: [] });
  const stateDir = scratchFolder({ "local.json": record, "chain.log": "", "notes.txt": "mine" });
  await runHere(["down"], { stateDir });
  assert.deepEqual(readdirSync(stateDir), ["notes.txt"]);
});
