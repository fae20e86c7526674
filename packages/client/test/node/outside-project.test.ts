import assert from "node:assert/strict";
import { join } from "node:path";
import { test } from "node:test";
import { parseTaskFile } from "@dekuper/protocol";
import { scratchFolder } from "../../../protocol/test/scratch.ts";
import { readInputs } from "../../src/node/inputs.ts";
import { outsideProjectWarnings } from "../../src/node/outside/warnings.ts";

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
  return outsideProjectWarnings({
    file,
    folder,
    inputs,
    spec: { env: fields.env ?? {} },
    env,
    known: [],
  });
}

const warningsFor = async (...args: Parameters<typeof findWarnings>): Promise<string> =>
  (await findWarnings(...args)).map(({ message }) => message).join("\n");

test("a warning carries its fix, except for a secret or a login", async () => {
  const code =
    'import os\nos.getenv("SEED"), os.getenv("API_TOKEN"), os.getenv("CONF")\nopen("~/.netrc")\nopen("~/corpus")';
  const found = await findWarnings(
    "python train.py",
    { "study/train.py": code, ".netrc": "", ".kube/config": "", corpus: "" },
    { SEED: "1", API_TOKEN: "abc", CONF: "~/.kube/config" },
  );
  assert.match(found.map(({ message }) => message).join(), /netrc.*CONF.*API_TOKEN/);
  assert.deepEqual(
    found.flatMap(({ fix }) => fix?.missing ?? []),
    ["~/corpus", "SEED"],
  );
});

test("Accelerate's saved settings are named, until the task installs them or has its own", async () => {
  const at = [{ "hf/accelerate/default_config.yaml": "mixed_precision: bf16" }, { HF_HOME: "~/hf" }] as const;
  const setup = "install -D /input/default_config.yaml ~/.cache/huggingface/accelerate/default_config.yaml";
  const warning = await warningsFor("accelerate launch train.py --config a.yaml", ...at);
  assert.ok(warning.includes(`\`--input ~/hf/accelerate/default_config.yaml --setup '${setup}'\``), warning);
  assert.equal(await warningsFor("accelerate launch train.py", ...at, { setup }), "");
  assert.equal(await warningsFor("accelerate launch --config_file own.yaml train.py", ...at), "");
  assert.equal(await warningsFor("python train.py", ...at), "");
});

for (const path of [".anytool/anytool.json", ".anytoolrc", ".config/AnyTool/settings.json", "anytool.conf"])
  test(`the settings of an imported module are found in ~/${path}`, async () => {
    const files = {
      "study/train.py": "import os, anytool.io",
      [path]: "backend: jax",
      "anytool/config.yaml": "a: 1",
    };
    assert.match(
      await warningsFor("python train.py", files),
      new RegExp(`^Your settings for anytool in ~/${path} [^\n]*\`\\.$`),
    );
  });

test("logins are marked, and no value is shown", async () => {
  const files = { "study/train.py": "import boto3", ".aws/credentials": "aws_secret_access_key = hunter22" };
  const warnings = await warningsFor("python train.py", files, { AWS_SESSION_TOKEN: "hunter23" });
  assert.match(
    warnings,
    /credentials.*may hold a login.*\n.*`--env AWS_SESSION_TOKEN`. The provider can read/,
  );
  assert.doesNotMatch(warnings, /hunter/);
});

test("variables are named if they are set here, and the code, its settings or its tools read them", async () => {
  const files = {
    "study/run.sh": `LR=\${LR:-1}; OWN=2; python train.py $OWN c.yaml`,
    "study/c.yaml": `root: \${oc.env:DATA}`,
    "study/train.py":
      "import keras, os\nos.getenv('SEED'), os.environ['GIVEN'], os.getenv('UNSET'), os.environ['RANK']\n# os.getenv('OTHER')",
    "sets/text/a": "a",
  };
  const shell = {
    LR: "3",
    OWN: "1",
    SEED: "7",
    GIVEN: "1",
    RANK: "0",
    OTHER: "1",
    KERAS_BACKEND: "jax",
    KERAS_DOWNLOAD_TIMEOUT: "9",
    KERAS_HOME: "~/sets",
    DATA: "~/sets/text",
  };
  assert.match(
    await warningsFor("sh run.sh", files, shell, { env: { GIVEN: "1" } }),
    /^DATA, KERAS_BACKEND, LR, SEED are .*`--input ~\/sets\/text --env DATA=\/input\/text --env KERAS_BACKEND --env LR --env SEED`\.$/,
  );
});

test("PYTHONPATH is translated for the folders that hold an imported module", async () => {
  const files = {
    "study/train.py": "import inner, outer",
    "study/src/inner.py": "",
    "libs/outer/__init__.py": "",
    "unused/x.py": "",
  };
  assert.match(
    await warningsFor("python train.py", files, { PYTHONPATH: "~/unused:src:~/libs" }),
    /`--input ~\/libs --env PYTHONPATH=\/input\/src:\/input\/libs`/,
  );
  assert.equal(await warningsFor("python train.py", files, { PYTHONPATH: "~/unused" }), "");
});

test("existing paths outside the project are named in shell text and in code, unless they are written", async () => {
  const code = "open('~/b.csv')\nopen('~/c.csv', 'w')\nopen('~/none.csv')\nopen('/etc/passwd')";
  const files = { "study/train.py": code, "a.csv": "a", "b.csv": "b", "c.csv": "c" };
  assert.match(
    await warningsFor("sh -c 'python train.py data=[../a.csv,x]' >../c.csv", files),
    /^The command names ..\/a.csv.*`--input ~\/a.csv`, and name it \/input\/a.csv.\ntrain.py names ~\/b.csv.*$/,
  );
});

test("a script of the same name in another folder does not count", async () => {
  const files = { "study/a/prepare.py": "", "study/b/prepare.py": "import keras" };
  assert.equal(await warningsFor("python a/prepare.py", files, { KERAS_BACKEND: "jax" }), "");
  assert.equal(await warningsFor("cd a && python prepare.py", files, { KERAS_BACKEND: "jax" }), "");
  assert.match(await warningsFor("python b/prepare.py", files, { KERAS_BACKEND: "jax" }), /KERAS_BACKEND/);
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
  assert.match(here, /^HERE is set here/);
  assert.match(
    unset,
    /^The script reads \$PROJECT, \$lr, \$NGPU, \$SLURM_ARRAY_TASK_ID, \$SLURM_GPUS_PER_NODE, \$IN_TEXT, \$INNER, which .* `--env PROJECT=VALUE`/,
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
