/** A checkpoint of `dekuper.torch` from the middle of a training, and the model that the release trains from there. */
import assert from "node:assert/strict";
import { scratchFolder } from "../../../packages/protocol/test/scratch.ts";
import { train } from "../training.ts";
import type { Recording } from "./recording.ts";

export async function freezeTorch(recording: Recording): Promise<void> {
  const folder = scratchFolder();
  await train(recording.version, [folder], { STOP_AT: "8" });
  await recording.copy(folder, "torch");
  const [trained] = await train(recording.version, [folder]);
  assert.equal(trained?.steps, 12);
  recording.answers.training = trained;
}
