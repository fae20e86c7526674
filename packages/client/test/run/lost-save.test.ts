import { equal, match } from "node:assert/strict";
import { describe, it } from "node:test";
import { pad } from "viem";
import { openFindings } from "../../src/model/findings.ts";
import { lostSaveWarnings } from "../../src/run/lost-save.ts";
import type { InternalOverview } from "../../src/run/overview.ts";
import type { FoundWork } from "../../src/run/saved-work.ts";

function aRun(hasCheckpoint: boolean, hasFiles: boolean): InternalOverview {
  const id = pad("0x1");
  return { id, taskId: id, record: { id, saved: { hasCheckpoint, hasFiles } } } as never;
}

const work = (from: InternalOverview, checkpoints: object[], passed?: InternalOverview) =>
  ({ from, passed, saved: { checkpoints: [checkpoints] } }) as never as FoundWork;
const question = (runs: InternalOverview[], found?: FoundWork): string =>
  openFindings(lostSaveWarnings(runs, found))[0]?.message ?? "";

describe("a resume", () => {
  const [empty, filesOnly, newer, older] = [
    aRun(false, false),
    aRun(false, true),
    aRun(true, true),
    aRun(true, true),
  ];

  it("asks if it finds less than the runs had saved", () => {
    match(question([empty, older]), /the checkpoint of .* from the beginning/);
    match(question([filesOnly]), /the saved files of .* from the beginning/);
    match(question([newer], work(newer, [])), /without a checkpoint/);
    match(question([newer, older], work(older, [{}])), /from the older checkpoint/);
    match(question([newer, older], work(older, [{}], newer)), /from the older checkpoint/);
  });

  it("does not ask if nothing was saved, or the newest checkpoint is found", () => {
    equal(question([]), "");
    equal(question([empty]), "");
    equal(question([filesOnly], work(filesOnly, [])), "");
    equal(question([empty, filesOnly, newer, older], work(newer, [{}])), "");
  });

  it("does not ask about a run of another script, which the search has skipped", () => {
    equal(question([filesOnly, newer, older], work(older, [{}], filesOnly)), "");
  });
});
