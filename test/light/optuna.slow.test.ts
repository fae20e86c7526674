/** The guide to Optuna, with the real Optuna, on a light market. */
import assert from "node:assert/strict";
import { delimiter, join } from "node:path";
import { after, it } from "node:test";
import { pythonPrograms } from "../../scripts/python-programs.ts";
import { followGuide, runLines } from "../end-to-end/guides.ts";
import { TestMarket } from "../kit/market.ts";
import { root } from "../lib/run-suite.ts";

const programs = pythonPrograms("optuna", join(import.meta.dirname, "optuna-requirements.txt"));
const network = await TestMarket.open({ mode: "light", images: ["torch"] });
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
