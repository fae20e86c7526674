import assert from "node:assert/strict";
import { join } from "node:path";
import { describe, it } from "node:test";
import { environmentOf, parseTaskFile, readMetrics, type Token } from "@dekuper/protocol";
import { metricsOnDisk } from "../../../../packages/client/src/node/saved-output.ts";
import { rankTrials } from "../../../../packages/client/src/task/ranking.ts";
import { taskOfTrial, trialsOf } from "../../../../packages/client/src/task/trials.ts";
import { scratchFolder } from "../../../../packages/protocol/test/scratch.ts";
import { reportSweep } from "../../../src/commands/runs/sweep-answer.ts";
import { drawChart } from "../../../src/output/chart.ts";
import { metricsJson, selectMetrics } from "../../../src/output/figures.ts";

describe("the trials of a sweep", () => {
  it("set the task file's own variable, whatever its case", () => {
    const fileOf = (env: string) => parseTaskFile(`name: x\nenv: ${env}\nresources: { duration: 1m }\n`);
    for (const env of ["[LR, A=1]", "{ LR: 5, A: 1 }"]) {
      const task = taskOfTrial(fileOf(env), 3, { lr: "1e-3", new: "2" });
      assert.equal(task.name, "x-3");
      assert.deepEqual(environmentOf(task), { LR: "1e-3", A: "1", new: "2" });
    }
  });

  it("get dotted names as arguments of their program, as Hydra takes them", () => {
    const [values = {}, second] = trialsOf(["optimizer.lr=1e-3", "+model.sizes=[1,2],[3]", "seed=1"]);
    assert.equal(second?.["+model.sizes"], "[3]");
    const taskOf = (command: string) =>
      taskOfTrial(parseTaskFile(`duration: 1m\ncommand: ${command}`), 1, values);
    const text = "optimizer.lr=1e-3 '+model.sizes=[1,2]'";
    for (const [command, expected] of [
      ["cd sub && python train.py", `cd sub && python train.py ${text}`],
      ["[python, train.py]", ["python", "train.py", "optimizer.lr=1e-3", "+model.sizes=[1,2]"]],
      ["[cd sub, python train.py]", ["cd sub", `python train.py ${text}`]],
      ["python train.py $SWEEP_ARGS | tee log", `python train.py ${text} | tee log`],
      ["python train.py '$SWEEP_ARGS' -v", `python train.py ${text} -v`],
    ] as const)
      assert.deepEqual(taskOf(command).command, expected);
    assert.deepEqual(environmentOf(taskOf("python train.py")), { seed: "1" });
    for (const closed of [
      "python a.py | tee log",
      "python a.py; cp a /output",
      "[sh, -c, python a.py]",
      "a || b",
    ])
      assert.throws(() => taskOf(closed), { code: "USAGE", hint: /\$SWEEP_ARGS/ }, closed);
  });

  it("cannot differ in a variable that a path of SkyPilot uses", () => {
    const text = "run: ls\nenvs: { SET: small }\nworkdir: $SET";
    const file = parseTaskFile(text, "t.yaml", "t", { duration: "1h" });
    assert.throws(() => taskOfTrial(file, 1, { set: "large" }), /SET is part of a path/);
  });

  it("have no value in JSON once they have diverged", () => {
    const trials = ["NaN", "2"].map((loss) => ({
      ...{ name: loss, values: {}, folder: "", cost: 1n, endKind: "succeeded" },
      ...({ state: "succeeded", result: "succeeded" } as const),
      figures: readMetrics(`{"step": 1, "loss": 1}\n{"step": 2, "loss": ${loss}}`),
    }));
    const { json: answer } = reportSweep("x", trials, undefined, {}, {
      symbol: "dUSD",
      decimals: 6,
    } as Token);
    const json = JSON.parse(
      JSON.stringify(answer, (_, value) => (typeof value === "bigint" ? `${value}` : value)),
    );
    assert.equal(json.cost, "2");
    assert.deepEqual([json.direction, json.best.value], ["min", 2]);
    assert.deepEqual([json.trials[1].isDiverged, "value" in json.trials[1]], [true, false]);
  });

  it("are compared by their last figures, the best first", () => {
    const trial = (values: Record<string, string>, text: string) => ({ values, figures: readMetrics(text) });
    const trials = [
      trial({ lr: "1" }, '{"step": 1, "lr": 1, "loss": 0.1}\n{"step": 2, "loss": 3}'),
      trial({ lr: "2" }, ""),
      trial({ lr: "3" }, '{"step": 2, "loss": 2, "accuracy": 0.5}'),
    ];
    const order = (metric?: string) => rankTrials(trials, metric).ranked.map(({ values }) => values.lr);
    assert.equal(rankTrials(trials).metric, "loss");
    assert.deepEqual(order(), ["3", "1", "2"]);
    assert.deepEqual(order("accuracy")[0], "3");
  });

  it("are ranked by the loss in their logs, or in their libraries' files", async () => {
    const state = (loss: number) =>
      JSON.stringify({ log_history: [1 - loss, loss].map((loss, step) => ({ grad_norm: 1, loss, step })) });
    for (const [path, textOf] of [
      ["log", (loss: number) => `step 1 loss ${1 - loss}\nstep 2 loss ${loss}\n`],
      ["output/checkpoint-2/trainer_state.json", state],
      ["output/logs/version_0/metrics.csv", (loss: number) => `step,loss\n1,${1 - loss}\n2,${loss}\n`],
    ] as const) {
      const trials = [0.5, 0.75, 0.25].map(async (loss) => ({
        values: {},
        figures: await metricsOnDisk(join(scratchFolder({ [path]: textOf(loss) }), "output")),
      }));
      const { metric, ranked } = rankTrials(await Promise.all(trials));
      assert.deepEqual([metric, ...ranked.map(({ value }) => value)], ["loss", 0.25, 0.5, 0.75], path);
    }
  });
});

describe("the curves that `show` has", () => {
  const figures = readMetrics('{"step": 1, "loss": 2, "charts/return": 5}\n{"step": 2, "loss": NaN}');

  it("are chosen by name, and an unknown name lists the others", () => {
    assert.deepEqual([...selectMetrics(figures, ["return", "Loss"]).keys()], ["charts/return", "loss"]);
    assert.throws(() => selectMetrics(figures, ["acc"]), /has no acc. There are loss and charts\/return\./);
  });

  it("say since when they are no number, and keep such points apart in JSON", () => {
    const [title] = drawChart(figures.get("loss") ?? [], { title: "loss", width: 38, height: 6 });
    assert.equal(title, "loss nan since step 2");
    assert.deepEqual(metricsJson(selectMetrics(figures, ["loss"])), {
      figures: new Map([["loss", [{ step: 1, value: 2 }]]]),
      nonFiniteFigures: new Map([["loss", [{ step: 2, value: "nan" }]]]),
    });
  });

  it("are drawn with a point for each second of 30 days", () => {
    const points = Array.from({ length: 30 * 86_400 }, (_, step) => ({ step, value: step }));
    assert.match(drawChart(points, { title: "n", width: 38, height: 6 })[1] ?? "", /^2,591,999 \| +\*+$/);
  });
});

it("the curve of a run that has moved goes over all its providers, in their order", async () => {
  const result = scratchFolder({
    "earlier-logs/2/worker-0": "step 1 loss 0.9\nstep 2 loss 0.8",
    "earlier-logs/2/worker-1": "step 2 loss 7\n",
    "earlier-logs/10/worker-0": "step 3 loss 0.7\n",
    log: "step 4 loss 0.6\n",
  });
  const curve = (await metricsOnDisk(join(result, "output"))).get("loss");
  assert.deepEqual(
    curve?.map(({ step, value }) => `${step}: ${value}`),
    ["1: 0.9", "2: 0.8", "3: 0.7", "4: 0.6"],
  );
});
