/** The numbers that the design pages state must be those of the code. */
import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { AGENT_PORT } from "../../oracle/src/cluster/agents/direct-route.ts";
import {
  DISCONNECTED_WORKER_TIMEOUT_MS,
  SILENT_WORKER_TIMEOUT_MS,
  UNREACHABLE_WORKER_TIMEOUT_MS,
} from "../../oracle/src/cluster/workers/liveness.ts";
import { FAST_SCALE_DOWN_DELAY_SECONDS, SCALE_DOWN_DELAY_SECONDS } from "../../oracle/src/leases/plan/run.ts";
import { MAX_PART_BYTES } from "../../packages/protocol/src/index.ts";
import { PRESENCE_TIMEOUT_MS } from "../../packages/protocol/src/wire/heartbeat.ts";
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
      `| ${UNREACHABLE_WORKER_TIMEOUT_MS / 1_000} seconds | neither`,
      `| ${SILENT_WORKER_TIMEOUT_MS / 1_000} seconds | the probes are inconclusive`,
      `| ${DISCONNECTED_WORKER_TIMEOUT_MS / 60_000} minutes | it is alive`,
      `first waits ${SCALE_DOWN_DELAY_SECONDS} seconds`,
      `${FAST_SCALE_DOWN_DELAY_SECONDS} seconds if the cluster has no capacity`,
    ];
    assert.deepEqual(missingIn("docs/internals/pods.md", phrases), []);
  });

  it("have the agent's port", () => {
    assert.deepEqual(missingIn("docs/internals/pods.md", [`port ${AGENT_PORT}`]), []);
  });

  it("have the code's limits of heartbeats", () => {
    const phrases = [`${PRESENCE_TIMEOUT_MS / 1_000} seconds with 20 nodes`];
    assert.deepEqual(missingIn("docs/internals/networks.md", phrases), []);
  });

  it("have the code's size of a chunk", () => {
    assert.deepEqual(
      missingIn("docs/internals/data.md", [`chunks of at most ${MAX_PART_BYTES / MIB} MiB`]),
      [],
    );
  });

  it("name every folder of the daemon", () => {
    const folders = new Set([...files].flatMap((path) => /^oracle\/src\/([^/]+)\//.exec(path)?.[1] ?? []));
    assert.ok(folders.has("leases"));
    const links = [...folders].map((name) => `[\`${name}\`](../../oracle/src/${name}/README.md)`);
    assert.deepEqual(missingIn("docs/internals/architecture.md", links), []);
    for (const path of files) {
      const [, layer, folder] = /^(oracle\/src\/[^/]+)\/([^/]+)\//.exec(path) ?? [];
      if (layer) assert.deepEqual(missingIn(`${layer}/README.md`, [`\`${folder}\``]), []);
    }
  });

  it("lead from each of the nine subsystems to its code and to a guide", () => {
    const [, section = ""] = /## Subsystems(.*?)\n## /s.exec(read("docs/internals/architecture.md")) ?? [];
    assert.equal(section.match(/^\| .+ \| \[`.+\/\) \| \[.+\.md\) \|$/gm)?.length, 9);
  });
});
