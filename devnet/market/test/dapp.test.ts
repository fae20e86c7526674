import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { noProgress } from "../../../packages/provision/src/progress.ts";
import { addDapp } from "../src/dapp.ts";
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
