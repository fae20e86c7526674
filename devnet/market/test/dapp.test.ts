import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { scratchFolder } from "../../../packages/protocol/test/scratch.ts";
import { noProgress } from "../../../packages/provision/src/progress.ts";
import { addDapp, launchDapp, restartDapp } from "../src/dapp.ts";
import { stopProcess } from "../src/processes.ts";
import { NetworkState } from "../src/state.ts";

async function linesAfterFailure(signal?: AbortSignal): Promise<string[]> {
  const lines: string[] = [];
  const print = (line: string): void => void lines.push(line);
  const progress = { ...noProgress, step: print, detail: print };
  await addDapp({ state: new NetworkState("unused"), progress, signal, isLight: true }, () =>
    Promise.reject(new Error("the registry is away")),
  );
  return lines;
}

describe("an app that is added to a running market", () => {
  it("reports the cause of its failure and the remedy, and does not end the market", async () => {
    assert.deepEqual(await linesAfterFailure(), [
      "the market runs without the app; `dekuper up --dapp` tries again",
      "the registry is away",
    ]);
  });

  it("reports nothing after Ctrl-C", async () => {
    assert.deepEqual(await linesAfterFailure(AbortSignal.abort()), []);
  });
});

it("an app that has ended is served again at its old link", async (t) => {
  const record = { startedAt: "", accounts: {}, providers: [], processes: [], clusterDirs: [] };
  const state = new NetworkState(
    scratchFolder({ "local.json": JSON.stringify(record), "network.json": "{}" }),
  );
  const { url, server, isReady } = await launchDapp(state.networkFile, state.path("dapp.log"), "secret");
  await isReady();
  state.recordProcess(server);
  await stopProcess(server);
  t.after(() => Promise.all(state.load()?.processes.map((one) => stopProcess(one)) ?? []));
  await restartDapp({ state, progress: noProgress, isLight: true }, url);
  const statusWith = async (token: string) =>
    (await fetch(new URL("/network.json", url), { headers: { authorization: `Bearer ${token}` } })).status;
  assert.equal(await statusWith("secret"), 200);
  assert.notEqual(await statusWith("other"), 200);
  assert.equal(state.load()?.processes.length, 1);
});
