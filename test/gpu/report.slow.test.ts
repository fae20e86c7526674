import assert from "node:assert/strict";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { it } from "node:test";
import { User } from "../kit/user.ts";
import { RTX_4090 } from "./driver/cards.ts";
import { useStandInDriver } from "./driver/stand-in.ts";
import { WITHOUT_ROOT } from "./own-cards.ts";
import { MAX_REPORT_CHARACTERS } from "./report.ts";

await useStandInDriver({ cards: [RTX_4090] });

it("`npm run test:gpu` without root reaches a CUDA torch, and notices that the stand-in runs no kernel", async () => {
  const user = new User({ env: { TMPDIR: tmpdir() } });
  const command = [process.execPath, join(import.meta.dirname, "main.ts"), "--report", user.path("report")];
  await user.program("env", [...WITHOUT_ROOT, ...command]).output(1);
  const report = user.read("report");
  assert.match(report, /^market +passed\nself-test +skipped$.*^kernel +failed$/ms);
  assert.match(report, /^qwen3\/tune +failed\nqwen3\/predict +did not run$.*^tune +failed$/ms);
  assert.match(report, /torch finds no GPU/);
  assert.ok(report.length <= MAX_REPORT_CHARACTERS, `${report.length}`);
  assert.match(report, /torch \S+, CUDA 13\.0/);
  // The README's fine-tune keeps that torch, and gets as far as moving its model to the card.
  assert.match(report, /Installed \d+ packages.*starting from the base model.*cudaGetDeviceCount/s);
  assert.doesNotMatch(report, /its own torch/);
});
