import assert from "node:assert/strict";
import { test } from "node:test";
import { FEATURES, type TaskSpec } from "@dekuper/protocol";
import { bytesFile } from "../../../client/src/data/sources.ts";
import { warningsOf } from "../../../client/src/task/preview.ts";
import { olderSlurmWarnings } from "../../src/command/older-slurm.ts";

test("only a provider of an earlier release gets warnings about $SCRATCH and the scheduler's options", async () => {
  const script = "mkdir $SCRATCH/a $WORK/b\nsrun --exclusive --gres-flags=allow-task-sharing hostname";
  const inputs = { files: [bytesFile("job.sh", new TextEncoder().encode(script))] };
  const featureWarnings = await olderSlurmWarnings("dekuper-sbatch bash job.sh", { WORK: "/output" }, inputs);
  const task = { spec: { env: {}, command: [], resources: {} } as unknown as TaskSpec, featureWarnings };
  const warningsAt = (features: readonly string[]): string =>
    warningsOf(task, [{ provider: "Birch", features }])
      .map(({ message }) => message)
      .join("\n");
  assert.equal(warningsAt(FEATURES), "");
  assert.match(
    warningsAt(FEATURES.filter((name) => name !== "slurm-site")),
    /^.* Add `--env SCRATCH=\/output\/scratch`\.\n.* srun fails on --gres-flags\. [^\n]*$/,
  );
});
