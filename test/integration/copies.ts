import assert from "node:assert/strict";
import { memorySink } from "@dekuper/client";
import type { Digest } from "@dekuper/protocol";
import { download } from "../../packages/client/src/data/download.ts";
import { locateWorker, type Run, totalWorkersOf } from "../../packages/client/src/model/run.ts";
import type { Consumer } from "../kit/consumer.ts";
import { until } from "../kit/until.ts";

/** Waits until the node's newest copy of a folder has a file with this text. */
export async function untilCopied(
  { session: { links, key } }: Consumer,
  run: Run,
  folder: "output" | "checkpoint",
  path: string,
  text: string,
): Promise<void> {
  const { node, taskId, index } = locateWorker(run, 0, totalWorkersOf(run));
  const read = (name: Digest) => links.get(node, name);
  let seen: Digest | undefined;
  await until(`a copy of ${path}`, async () => {
    const { [folder]: copy, phase } = await links.ask(node, "status", { taskId, index });
    const sink = memorySink();
    if (copy && copy.digest !== seen)
      await download({ key, sink, bundles: new Map([[0, { bundle: copy.digest, read }]]) });
    seen = copy?.digest;
    await sink.commit();
    const hasCome = new TextDecoder().decode(sink.files.get(path)) === text;
    assert.ok(hasCome || phase !== "over", `the run is over, and ${path} has not come`);
    return hasCome;
  });
}
