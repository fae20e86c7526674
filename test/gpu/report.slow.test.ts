/** `npm run test:gpu`. The tests in cards/ run its list of programs, and kubernetes.slow.test.ts its steps that need Kubernetes. */
import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { it } from "node:test";
import { scratchFolder } from "../../packages/protocol/test/scratch.ts";
import { User } from "../kit/user.ts";
import { useStandInDriver } from "./driver/stand-in.ts";
import { WITHOUT_ROOT } from "./own-cards.ts";
import { MAX_REPORT_CHARACTERS, reportOf } from "./report.ts";
import { testOnGpus } from "./steps.ts";

await useStandInDriver();
process.env.TMPDIR = tmpdir();
process.env.DEKUPER_REAL_GPUS = "none";

it("passes on simulated GPUs, and its report has the logs", async ({ signal }) => {
  const reportFile = join(scratchFolder(), "report.txt");
  const hasPassed = await testOnGpus({ light: true, gpus: 2, device: "cpu", reportFile, signal });
  const report = readFileSync(reportFile, "utf8");
  assert.ok(hasPassed, report);
  assert.deepEqual(report.match(/^(tools|extension|kernel|compile)(?= +skipped$)/gm), ["tools", "extension"]);
  assert.match(report, /^tune +passed\nexample +passed\nas-user-1000 +skipped$/m);
  assert.match(report, /the providers' weights: (\w{64}) \1/);
  assert.match(report, /the end of .*daemon\.log\n./);
});

it("fails if the market does not start, and its report has the cause and the cards", async () => {
  const user = new User({ env: { TMPDIR: tmpdir(), DEKUPER_REAL_GPUS: "all" } });
  const main = [process.execPath, join(import.meta.dirname, "main.ts")];
  await user
    .program("env", [...WITHOUT_ROOT, ...main, "--kubernetes", "--report", user.path("report")])
    .output(1);
  assert.match(
    user.read("report"),
    /with 2 GPUs.*^market +failed$.*^run +did not run$.*^== error$.*root.*RTX 4090/ms,
  );
});

it("a report of long failures fits into an issue, with the start and the end of each", () => {
  const failures = ["a", "b", "c"].map((title) => ({
    title,
    text: `start of ${title}${"-".repeat(MAX_REPORT_CHARACTERS)}end of ${title}`,
    hasFailed: true,
  }));
  const report = reportOf("summary", [
    ...failures,
    { title: "log", text: "-".repeat(MAX_REPORT_CHARACTERS) },
  ]);
  assert.ok(report.length <= MAX_REPORT_CHARACTERS, `${report.length}`);
  for (const { title } of failures)
    assert.match(report, new RegExp(`start of ${title}-+\n…\n-+end of ${title}`));
});
