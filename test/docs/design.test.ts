/** The design pages are the only description of their subjects, so their limits must be those of the code. */
import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { AGENT_PORT } from "../../oracle/src/cluster/agents/direct-way.ts";
import { helperRoom, processesOf } from "../../oracle/src/cluster/objects/resources.ts";
import { LOST_MS, LOST_UNHEARD_MS, LOST_UNSURE_MS } from "../../oracle/src/cluster/workers/pulse.ts";
import { NO_ROOM_SECONDS, PATIENCE_SECONDS } from "../../oracle/src/plan/run.ts";
import { MAX_PART_BYTES } from "../../packages/protocol/src/index.ts";
import { files, read } from "./checkout.ts";

const MIB = 2 ** 20;

/** Returns the phrases that a page lacks, wherever its lines break. */
function missingIn(path: string, phrases: readonly string[]): string[] {
  const text = read(path).replaceAll(/\s+/g, " ");
  return phrases.filter((phrase) => !text.includes(phrase));
}

describe("the design pages", () => {
  it("have the code's time-outs for lost workers", () => {
    const phrases = [
      `| ${LOST_MS / 1_000} seconds | neither`,
      `| ${LOST_UNSURE_MS / 1_000} seconds | nobody can be sure`,
      `| ${LOST_UNHEARD_MS / 60_000} minutes | it lives`,
      `first waits ${PATIENCE_SECONDS} seconds`,
      `${NO_ROOM_SECONDS} seconds if the cluster reports that it has no room`,
    ];
    assert.deepEqual(missingIn("docs/design/pods.md", phrases), []);
  });

  it("have the code's limits of a pod", () => {
    const phrases = [
      `port ${AGENT_PORT}`,
      `${helperRoom.memoryMiB} MiB of memory`,
      `${helperRoom.cpuLimitMillis / 1_000} CPUs at most`,
      `${processesOf({ vCpus: 100 }, true) / 100} processes for each vCPU`,
      `at least ${processesOf({ vCpus: 1 }, true)}`,
    ];
    assert.deepEqual(missingIn("docs/design/pods.md", phrases), []);
  });

  it("have the code's size of a chunk", () => {
    assert.deepEqual(missingIn("docs/design/data.md", [`chunks of at most ${MAX_PART_BYTES / MIB} MiB`]), []);
  });

  it("name every folder of the daemon", () => {
    const folders = new Set([...files].flatMap((path) => /^oracle\/src\/([^/]+)\//.exec(path)?.[1] ?? []));
    assert.ok(folders.has("plan"));
    const names = [...folders].map((name) => `\`${name}\``);
    assert.deepEqual(missingIn("docs/design/daemon.md", names), []);
  });
});
