import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { parseTaskFile, type TaskFile } from "@dekuper/protocol";
import { zeroHash } from "viem";
import { bytesFile } from "../../src/data/sources.ts";
import { type PreparedTask, prepareTask } from "../../src/task/task.ts";
import { type SweepValues, taskOfTrial, trialsOf } from "../../src/task/trials.ts";
import { loadingKeysOf, varyTask } from "../../src/task/vary.ts";
import { aNetwork, busybox } from "../builders.ts";
import { key } from "../watch-builders.ts";

const SECRET = "hf_abcdefghijklmnopqrstuvwxyzABCDEFGH";
const fileOf = (fields: object): TaskFile =>
  parseTaskFile(
    JSON.stringify({ name: "fit", image: busybox, duration: "1h", command: "sh fit.sh", ...fields }),
  );
const prepare = (file: TaskFile): Promise<PreparedTask> =>
  prepareTask({
    file,
    network: aNetwork({ local: true }),
    token: { symbol: "USD", decimals: 6 },
    key,
    env: { API_KEY: "from-the-shell-1234" },
    inputs: { files: [bytesFile("fit.sh", Buffer.from("echo $LR $TOKEN"))] },
  });
const essenceOf = ({ spec, secrets = [], commandText }: PreparedTask) => ({
  spec: { ...spec, salt: zeroHash },
  secrets: secrets.toSorted(),
  commandText,
});

describe("a derived trial", () => {
  const sweeps: Record<string, readonly [object, SweepValues]> = {
    variables: [{ env: { LR: "0", OTHER: "x" } }, ["lr=1,2", "depth=3,4"]],
    "variables beside a secret of the shell": [{ env: ["API_KEY", "LR=0"] }, ["LR=1,2"]],
    "a secret as a value": [{}, [`TOKEN=none,${SECRET},plain`]],
    "overrides and a restart": [{ onRestart: "--resume" }, ["optim.lr=1,2"]],
    "a list with a secret": [
      {},
      { commands: [`sh fit.sh --token ${SECRET}`, "sh fit.sh 2", "sh fit.sh 'a b'"] },
    ],
  };
  for (const [name, [fields, values]] of Object.entries(sweeps))
    it(`is the task that loading it would give, with ${name}`, async () => {
      const files = trialsOf(values).map((own, at) => taskOfTrial(fileOf(fields), at + 1, own));
      const [first] = files as [TaskFile];
      const base = await prepare(first);
      for (const file of files) {
        const varied = varyTask(base, first, file) ?? assert.fail();
        assert.deepEqual(essenceOf(varied), essenceOf(await prepare(file)));
        assert.notEqual(varied.spec.salt, base.spec.salt);
      }
    });

  it("has its own finding about a GPU that it lacks", async () => {
    const file = fileOf({ duration: undefined, resources: { gpu: 1, duration: "1m" } });
    const commands = ["CUDA_VISIBLE_DEVICES=0 sh fit.sh", "CUDA_VISIBLE_DEVICES=3 sh fit.sh"];
    const [good, bad] = trialsOf({ commands }).map((own) => taskOfTrial(file, 1, own)) as [
      TaskFile,
      TaskFile,
    ];
    const base = await prepare(good);
    const kinds = [base, varyTask(base, good, bad)].map((task) => task?.warnings?.map(({ kind }) => kind));
    assert.deepEqual(kinds, [[], ["gpu-not-present"]]);
  });

  it("is refused if a node would refuse its value", async () => {
    const [good, bad] = ["1", "a\0b"].map((LR) => taskOfTrial(fileOf({}), 1, { LR })) as [TaskFile, TaskFile];
    const base = await prepare(good);
    assert.throws(() => varyTask(base, good, bad), { code: "TASK_FILE_INVALID" });
  });
});

it("trials are loaded apart only if they name other programs, outside folders or excluded files", () => {
  const keyOf = loadingKeysOf({ inputFacts: { leftOut: ["data/big.csv"] } } as unknown as PreparedTask);
  const isAlike = (one: string, other: string): boolean => keyOf({ value: one }) === keyOf({ value: other });
  assert.ok(isAlike("1e-3", "0.1"));
  assert.ok(isAlike("python a.py --out 1.json /data/x/1", "python a.py --out 2.json /data/x/2"));
  assert.ok(!isAlike("python a.py", "python b.py"));
  assert.notEqual(keyOf({ "command line": "python a.py $a" }), keyOf({ "command line": "python a.py $b" }));
  assert.ok(!isAlike("python -m one", "python -m other"));
  assert.ok(!isAlike("/data/x/1", "/scratch/x/1"));
  assert.ok(!isAlike("python a.py data/small.csv", "python a.py data/big.csv"));
});
