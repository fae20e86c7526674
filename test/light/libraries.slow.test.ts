/** The guides that show another library, with the real one, on a light market. */

import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { delimiter, join } from "node:path";
import { after, it } from "node:test";
import { privateHostsOf } from "../../devnet/market/src/private-hosts.ts";
import { indexHostsOf } from "../../packages/client/src/node/package-index.ts";
import { pythonPrograms } from "../../scripts/python-programs.ts";
import { followGuide, runLines } from "../end-to-end/guides.ts";
import { TestMarket } from "../kit/market.ts";
import { root } from "../lib/run-suite.ts";

const programs = pythonPrograms("optuna", join(import.meta.dirname, "optuna-requirements.txt"));
const hosts = await privateHostsOf((await indexHostsOf(process.env)) ?? []);
const network = await TestMarket.open({ mode: "light", providers: 1, images: ["torch"], hosts });
after(() => network[Symbol.asyncDispose]());

const COMPARE_WITH_LOGS = `import optuna
for trial in optuna.load_study(study_name="fit", storage="sqlite:///fit.db").trials:
    logged = float(open(f"trials/fit-{trial.number}/log").read().split()[-1])
    expected = (1 - 2 * trial.params["lr"]) ** 20 + 1 / (64 * trial.params["layers"])
    print(trial.state.name, trial.value == logged, abs(logged - expected) < 1e-9)`;
const PRUNE = `import dekuper, optuna
from prune import wait_or_prune
def objective(trial):
    wait_or_prune(trial, dekuper.run("poor.yaml"), "val_loss", seconds=1)
study = optuna.create_study(pruner=optuna.pruners.ThresholdPruner(upper=1))
study.optimize(objective, n_trials=1)
print(study.trials[0].state.name, dekuper.find("poor").wait(check=False)["end"]["kind"])`;

it("a reader of the guide to Optuna", async (t) => {
  const { user } = await network.consumer();
  const env = {
    ...user.env,
    PATH: [programs, process.env.PATH].join(delimiter),
    PYTHONPATH: join(root, "packages", "python"),
    PYTHONDONTWRITEBYTECODE: "1",
  };
  const python = (CODE: string) => runLines('python3 -c "$CODE"', user.project, { ...env, CODE });

  await t.test("gets each trial's own score into the study", async () => {
    await followGuide("guides/optuna.md", user.project, env);
    assert.equal(await python(COMPARE_WITH_LOGS), "COMPLETE True True\n".repeat(4));
  });

  await t.test("stops a trial that is pruned", async () => {
    const command = "echo step 1 val_loss 9.5; sleep 600";
    user.write({ "poor.yaml": JSON.stringify({ template: "pytorch", command, duration: "10m" }) });
    assert.equal(await python(PRUNE), "PRUNED stopped\n");
  });
});

const guide = readFileSync(new URL("../../docs/guides/data.md", import.meta.url), "utf8");
const example = /^## Streaming.*?^```python\n(.*?)^```/ms.exec(guide)?.[1] ?? assert.fail();
const STREAM = `import json
seen, states = [], []
def train(batch):
    seen.extend(batch["id"])
    states.append(rows.state_dict())
${example}
rows.load_state_dict(states[0])
resumed = [id for batch in rows.iter(batch_size=32) for id in batch["id"]]
with open(f"rank{rank}.json", "w") as file:
    json.dump({"seen": seen, "resumed": resumed}, file)
`;

const idsOf = (shard: number) => Array.from({ length: 80 }, (_, row) => 80 * shard + row);
const linesOf = (shard: number) => idsOf(shard).map((id) => `${JSON.stringify({ id })}\n`);

// A folder of shards stands in for the Hub.
it("each rank of the data guide's example streams its own rows with `datasets`, and resumes after the batch that it saved", async () => {
  const { user } = await network.consumer();
  user.write({
    "stream.py": STREAM,
    "requirements.txt": "datasets==5.2.0\n",
    "org/web/train-0.jsonl": linesOf(0).join(""),
    "org/web/train-1.jsonl": linesOf(1).join(""),
  });
  const flags = [
    "--gpu",
    "2",
    "--input",
    "org",
    "--env",
    "HF_HUB_OFFLINE=1",
    "--to",
    "result",
    "--yes",
    "--wait",
  ];
  await user.start("run", ...flags, "--", "torchrun", "stream.py").output();
  for (const rank of [0, 1])
    assert.deepEqual(JSON.parse(user.read(`result/output/rank${rank}.json`)), {
      seen: idsOf(rank),
      resumed: idsOf(rank).slice(32),
    });
});
