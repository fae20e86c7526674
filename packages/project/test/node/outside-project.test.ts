import assert from "node:assert/strict";
import { join } from "node:path";
import { test } from "node:test";
import { parseTaskFile } from "@dekuper/protocol";
import { openFindings } from "../../../client/src/model/findings.ts";
import { readInputs } from "../../../client/src/node/inputs.ts";
import { scratchFolder } from "../../../protocol/test/scratch.ts";
import { environmentWarnings } from "../../src/node/survey.ts";

type Texts = Record<string, string>;

/** `files` lie in a home folder, whose `study` is the project. `~` in the shell's variables stands for that folder. */
async function findWarnings(
  command: string,
  files: Texts,
  shell: Texts = {},
  fields: { env?: Texts; setup?: string } = {},
) {
  const home = scratchFolder({ "study/train.py": "", ...files });
  const folder = join(home, "study");
  const file = parseTaskFile(
    JSON.stringify({
      name: "t",
      template: "pytorch",
      command,
      inputs: ["."],
      resources: { duration: "1h" },
      ...fields,
    }),
    "task.yaml",
  );
  const env = Object.fromEntries(
    Object.entries({ ...shell, HOME: "~" }).map(([name, value]) => [name, value.replaceAll("~", home)]),
  );
  const inputs = await readInputs(file, folder, join(folder, "task.yaml"));
  return environmentWarnings({
    file,
    folder,
    inputs,
    spec: { env: fields.env ?? {} },
    env,
  });
}

const warningsFor = async (...args: Parameters<typeof findWarnings>): Promise<string> =>
  (await findWarnings(...args)).map(({ message }) => message).join("\n");

test("a launch is stopped if the code or its settings read a variable that only this machine has", async () => {
  const files = {
    "study/run.sh": `LR=\${LR:-1}; OWN=2; python train.py $OWN c.yaml`,
    "study/c.yaml": `root: \${oc.env:DATA}`,
    "study/train.py":
      "import os\nos.getenv('SEED'), os.environ['GIVEN'], os.getenv('UNSET')\n# os.getenv('OTHER')\nprint('$COST')",
  };
  const shell = { LR: "3", OWN: "1", SEED: "7", GIVEN: "1", OTHER: "1", COST: "1", DATA: "~/sets/text" };
  const found = openFindings(await findWarnings("sh run.sh", files, shell, { env: { GIVEN: "1" } }));
  assert.deepEqual(found, [
    {
      kind: "env-not-passed",
      consequence: "ask",
      message:
        "The code reads DATA, LR, SEED, which are set here but not in the pod. To pass them, add `--env DATA --env LR --env SEED`.",
    },
  ]);
});

test("secrets, and the variables of this machine and of libraries, stop nothing", async () => {
  const names = ["HF_TOKEN", "API_KEY", "RANK", "CI", "HF_HOME", "OMP_NUM_THREADS", "WANDB_MODE", "USER"];
  const code = names.map((name) => `os.getenv("${name}")`).join("\n");
  const forLibrary = 'os.environ["MUJOCO_GL"] = os.getenv("MUJOCO_GL", "egl")';
  const shell = Object.fromEntries([...names, "MUJOCO_GL"].map((name) => [name, "1"]));
  assert.equal(
    await warningsFor("python train.py", { "study/train.py": `${code}\n${forLibrary}` }, shell),
    "",
  );
});

test("a script of the same name in another folder does not count", async () => {
  const files = { "study/a/prepare.py": "", "study/b/prepare.py": 'os.getenv("SEED")' };
  assert.equal(await warningsFor("python a/prepare.py", files, { SEED: "1" }), "");
  assert.equal(await warningsFor("cd a && python prepare.py", files, { SEED: "1" }), "");
  assert.match(await warningsFor("python b/prepare.py", files, { SEED: "1" }), /SEED/);
});

const batchWarnings = (script: string, shell: Texts = {}, env: Texts = {}): Promise<string> =>
  warningsFor(
    "dekuper-sbatch --cpus-per-task=4 bash job.sub",
    { "study/job.sub": `#!/bin/bash\n${script}` },
    shell,
    { env },
  );

test("the variables that a batch script reads and nobody sets are named", async () => {
  const script = `mkdir "$PROJECT/out" \${lr} $((NGPU * 2)) $SLURM_ARRAY_TASK_ID $SLURM_GPUS_PER_NODE $GIVEN $HERE
    srun bash -c 'echo $INNER'; cat <<END\n$IN_TEXT\nEND`;
  const [here = "", unset = ""] = (await batchWarnings(script, { HERE: "1" }, { GIVEN: "1" })).split("\n");
  assert.match(here, /^The code reads HERE, which is set here/);
  assert.match(
    unset,
    /^The script reads \$PROJECT, \$lr, \$NGPU, \$SLURM_ARRAY_TASK_ID, \$SLURM_GPUS_PER_NODE, \$IN_TEXT, \$INNER, which .* `--env PROJECT=VALUE`/,
  );
});

test("and they stop the launch", async () => {
  const files = { "study/job.sub": "#!/bin/bash\necho $SEED" };
  const stops = openFindings(await findWarnings("dekuper-sbatch bash job.sub", files));
  assert.deepEqual(
    stops.map(({ kind }) => kind),
    ["env-not-passed"],
  );
});

test("a batch script's own variables, defaults, tests and quoted text are not", async () => {
  const script = `A=1; export B=$A:$B; for seed in 1 2; do read -r x y <in; echo $seed $x $y; done # $COMMENT
    echo \${C:-1} \${D-} $1 $@ $? $RANDOM $HOME $TMPDIR $MASTER_ADDR $SLURM_JOB_ID $SLURM_CPUS_PER_TASK \\$ESCAPED
    if [ -n "$RESUME" ]; then echo $RESUME; fi; N=$(awk '{print $NF}' in); list=(a b); echo \${list[0]} $((N + 1))
    cat <<'END'\n$LITERAL\nEND`;
  assert.equal(await batchWarnings(script), "");
});

test("a batch script's $SCRATCH is the pod's own, even if this machine has one", async () => {
  assert.equal(
    await batchWarnings("mkdir $SCRATCH/logs $WORK/logs", { SCRATCH: "~" }, { WORK: "/output" }),
    "$SCRATCH is /output/scratch, which starts empty and comes back with the result.",
  );
});
