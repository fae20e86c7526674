import { deepEqual, match } from "node:assert/strict";
import { describe, it } from "node:test";
import { taskOfTrial } from "@dekuper/client";
import { parseTaskFile } from "@dekuper/protocol";
import { findMistakes } from "../../../src/task/project/mistakes.ts";
import { folderOf } from "../../bundle-builder.ts";

async function slips(fields: object, files: Record<string, string> = {}, values = {}): Promise<string[]> {
  const file = parseTaskFile(JSON.stringify({ template: "pytorch", duration: "1m", ...fields }));
  const found = await findMistakes(
    taskOfTrial(file, 1, values),
    folderOf({ "train.py": "", ...files }),
    () => false,
  );
  return found.map(({ message }) => message);
}

describe("a script that is not among the files", () => {
  it("gets a warning if the work begins with it", async () => {
    for (const command of [
      "python3 trian.py",
      "set -e\nA=1 torchrun --nproc-per-node 2 /input/trian.py | tee log",
      ["python", "-u", "trian.py", "--config", "other.py"],
    ])
      deepEqual(await slips({ command, setup: "pip install timm" }), [
        "command: trian.py is not among the files. Is it mistyped?",
      ]);
  });

  it("gets none if the task may fetch it, write it, or find it in its image", async () => {
    for (const fields of [
      { command: "python3 a.py", setup: "git clone https://example.org/code ." },
      { command: "python3 a.py", inputs: ["run://earlier"] },
      { command: "python3 a.py", volumes: { code: "/code" } },
      { command: "echo 'print(1)' > a.py; python3 a.py" },
      { command: "python3 train.py && python3 made.py" },
      { command: "cd /opt/app && python3 a.py" },
      { command: "python3 /opt/app/a.py" },
      { command: "python3 -m tool a.py" },
      { command: "entrypoint.sh" },
    ])
      deepEqual(await slips(fields), [], JSON.stringify(fields));
  });
});

describe("a setup", () => {
  it("gets the line that it means if it only names packages", async () => {
    for (const [setup, meant] of [
      ["transformers", "transformers"],
      ["timm, scikit-learn", "timm scikit-learn"],
      ["mine>=2.1 einops", "'mine>=2.1' einops"],
      ["requirements.txt", "-r requirements.txt"],
    ])
      deepEqual(await slips({ setup }), [
        `setup: \`${setup}\` is no command. To install it, write \`pip install ${meant}\`.`,
      ]);
  });

  it("gets no warning for a command", async () => {
    for (const setup of ["make", "wandb login", "pip install transformers", "A=1", "# timm\ntrue"])
      deepEqual(await slips({ setup }), [], setup);
  });
});

describe("a sweep", () => {
  it("gets a warning for a variable that no file reads", async () => {
    const script = 'os.environ["RANK"]\ngroup["lr"] = args.lr\nparser.add_argument("--lr")';
    const [warning = "", ...more] = await slips({}, { "train.py": script }, { lr: "1", RANK2: "1" });
    match(warning, /gets lr only in its environment.*`--lr \$lr`/);
    deepEqual(more.length, 1);
  });

  it("gets none if the command, the code, its settings or a library reads it", async () => {
    for (const [fields, files, values] of [
      [{ command: "python3 train.py --rate $lr" }, {}, { lr: "1" }],
      [{}, { "train.py": "import model", "model.py": "os.environ.get('lr')" }, { lr: "1" }],
      [{ env: { LR: 3 } }, { "train.py": 'os.getenv("LR")' }, { lr: "1" }],
      [{}, { "conf/a.yaml": `rate: \${oc.env:lr}` }, { lr: "1" }],
      [{}, {}, { OMP_NUM_THREADS: "1", "optimizer.lr": "1" }],
    ] as const)
      deepEqual(await slips(fields, files, values), [], JSON.stringify(files));
  });
});
