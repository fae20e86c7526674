import { deepEqual, match } from "node:assert/strict";
import { describe, it } from "node:test";
import { parseTaskFile } from "@dekuper/protocol";
import { openFindings } from "../../../client/src/model/findings.ts";
import { taskOfTrial } from "../../../client/src/task/trials.ts";
import { folderOf } from "../../../client/test/bundle-builder.ts";
import { commandOf } from "../../src/command/task-command.ts";
import { unreadSweepFindings } from "../../src/command/unread-sweep.ts";

/** Returns the messages that stop a sweep of `name`. Without a command, the task runs train.py. */
async function stopsOf(name: string, files: Record<string, string>, command?: string): Promise<string[]> {
  const file = parseTaskFile(JSON.stringify({ template: "pytorch", duration: "1m", command }));
  const trial = taskOfTrial(file, 1, { [name]: "1" });
  const found = await unreadSweepFindings(trial, commandOf(trial) as never, folderOf(files));
  return openFindings(found).map(({ message }) => message);
}

describe("a sweep", () => {
  it("is stopped if its script takes the value only as a flag", async () => {
    const script = 'os.environ["RANK"]\ngroup["lr"] = args.lr\nparser.add_argument("--lr")';
    match(
      String(await stopsOf("lr", { "train.py": script })),
      /gets lr only in its environment.*`--lr \$lr`/,
    );
    const shell = { "train.sh": 'lr=0.1\n[ "$1" = --lr ] && lr=$2\necho $lr' };
    deepEqual((await stopsOf("LEARNING_RATE", shell, "sh train.sh")).length, 1);
  });

  it("is stopped if the name only follows a simulator called env, or is that of the project's own module", async () => {
    for (const [name, code] of [
      ["seed", 'env = make()\nenv.seed(int(settings["seed"]))'],
      ["seed", "env.reset(seed=1)\nenv = Env(seed)\nvec_env.seed"],
      ["MODEL_SIZE", "import model"],
    ] as const)
      deepEqual((await stopsOf(name, { "train.py": code, "model.py": "" })).length, 1, code);
  });

  it("is stopped if its shell script overwrites the variable before it reads it", async () => {
    const stopsIn = (script: string) => stopsOf("model", { "go.sh": `${script}\nfit $model` }, "sh go.sh");
    deepEqual((await stopsIn("model=TimesNet")).length, 1);
    deepEqual(await stopsIn(`model=\${model:-TimesNet}`), []);
    deepEqual(await stopsIn('if [ -z "$model" ]; then\nmodel=TimesNet\nfi'), []);
  });

  it("of a Hydra script is told to name an override", async () => {
    match(String(await stopsOf("seed", { "train.py": "import hydra" })), /sweep `\+\+seed`/);
  });

  it("is stopped if an installed program would have to read a name in lower case", async () => {
    deepEqual((await stopsOf("lr", {}, "trl sft")).length, 1);
  });

  it("starts if the command, the code or its settings read the variable", async () => {
    for (const [name, files, command] of [
      ["lr", { "train.py": "" }, "python3 train.py --rate $lr"],
      ["n", {}, "echo $((2 * n))"],
      ["lr", { "train.py": "import model", "model.py": "os.environ.get('lr')" }],
      ["lr", { "train.py": 'os.getenv(\n  "lr")' }],
      ["lr", { "train.py": 'env = os.environ\nenv["lr"]' }],
      ["lr", { "train.py": '@click.option("--lr", envvar="lr")' }],
      ["lr", { "train.py": "", "conf/a.yaml": `rate: \${oc.env:lr}` }],
      ["lr", { "fit.R": 'Sys.getenv("lr")' }, "Rscript fit.R"],
      ["lr", { Makefile: "fit:\n\tfit $(lr)" }, "make fit"],
      ["optimizer.lr", { "train.py": "" }],
    ] as const)
      deepEqual(await stopsOf(name, files, command), [], JSON.stringify(files));
  });

  it("starts if the name may be computed, or be read by code that is not here", async () => {
    for (const [name, files, command] of [
      ["LR", { "train.py": "os.environ.get(key.upper())" }],
      ["APP_LR", { "train.py": 'os.getenv(f"APP_{key}")' }],
      ["LR", { "train.py": "class Settings(BaseSettings):\n  lr: float" }],
      ["lr", { "train.py": 'for key in ["lr"]:\n  os.environ.get(key)' }],
      ["OMP_NUM_THREADS", { "train.py": "" }],
      ["SLURM_ARRAY_TASK_ID", { "train.py": "" }],
      ["KERAS_BACKEND", { "train.py": "import keras" }],
      ["THREADS", {}, "llama-bench"],
      ["lr", {}, "python3 /opt/app/fit.py"],
    ] as const)
      deepEqual(await stopsOf(name, files, command), [], `${name} ${JSON.stringify(files)}`);
  });
});
