import { deepEqual, doesNotMatch, equal, match } from "node:assert/strict";
import { describe, it } from "node:test";
import { kindsOf, prepared } from "../../prepared.ts";

const kindsFor = async (command: string | readonly string[], more = "", inputs = {}): Promise<string[]> =>
  kindsOf(await prepared(`command: ${JSON.stringify(command)}\n${more}`, { inputs }));

describe("a block of several lines", () => {
  it("gets a warning if a failed line does not end it", async () => {
    for (const command of [
      ...["sh a.sh\necho done\n", "# set -e\na\nb", "grep set -e\na", "set -ux\na\nb", "#!/bin/bash\na\nb"],
      ...["a && b\nc", "cat <<A\nset -e\nA\nb", ["bash", "-c", "a\nb"]],
    ])
      deepEqual(await kindsFor(command), ["no-set-e"], JSON.stringify(command));
    match((await prepared("command: |\n  a\n  b")).warnings?.[0]?.message ?? "", /`set -e`/);
  });

  it("gets none if it is one command, or ends at a failure", async () => {
    for (const command of [
      ...["set -e\na\nb", "set -euo pipefail\na\nb", "set -x -o errexit\na\nb", "#!/bin/bash -e\na\nb"],
      ...[
        "a \\\n  --b\n",
        "a &&\n\nb ||\nc |\nd",
        "a \\\n && b",
        "# why\na\n\n",
        "python3 - <<'A'\nb\nc\nA\n",
      ],
      ...[
        'python3 -c "\na\nb"',
        "#!/usr/bin/env python3\na\nb",
        "a || exit 1\nb",
        "set -x\na",
        "export A=1\necho start\na",
        "if [ -f a ]; then\n b\nfi",
        "a $(\nb\nc\n)",
      ],
      ...[
        ["a b", "c d"],
        ["sh", "-ec", "a\nb"],
        ["python3", "-c", "a\nb"],
      ],
    ])
      deepEqual(await kindsFor(command), [], JSON.stringify(command));
  });
});

describe("a list that runs as one command", () => {
  it("gets a warning if it may be meant as lines", async () => {
    deepEqual(await kindsFor(["echo", "sh train.sh"]), ["list-is-one-command"]);
    deepEqual(await kindsFor(["python3", "train.py", "my run"]), []);
    deepEqual(await kindsFor(["python3", "my model.py"]), []);
  });
});

describe("torchrun at several providers", () => {
  const two = "providers: 2";

  it("gets a warning if it starts a group at each", async () => {
    for (const command of [
      ...[
        "torchrun a.py",
        "cd b && A=1 python -m torch.distributed.run a.py",
        ["torchrun", "a.py", "--nnodes", "2"],
      ],
      ...["torchrun --nproc-per-node $GPUS a.py", "torchrun --nnodes=1 a.py"],
    ])
      deepEqual(await kindsFor(command, two), ["separate-models"], JSON.stringify(command));
    deepEqual(await kindsFor("sh a.sh", two, { "a.sh": "torchrun a.py" }), ["separate-models"]);
    deepEqual(await kindsFor("torchrun a.py", "providers: any\nworkers: 4"), ["separate-models"]);
    match(
      (await prepared(`command: torchrun a.py\n${two}`)).warnings?.[0]?.message ?? "",
      /two separate models/,
    );
  });

  it("gets none at one provider, or if its options or its script join the groups", async () => {
    deepEqual(await kindsFor("torchrun a.py", "workers: 2"), []);
    deepEqual(
      await kindsFor("torchrun --nnodes $NNODES --node-rank $NODE_RANK --master-addr $MASTER_ADDR a.py", two),
      [],
    );
    const inputs = { "a.py": "import outer\n", "outer.py": 'os.environ["DEKUPER_PROVIDERS"]' };
    deepEqual(await kindsFor("torchrun a.py", two, inputs), []);
    for (const line of [
      "import dekuper.torch",
      "import os, torch.distributed as dist, dekuper.torch",
      "import os; from dekuper.torch import across",
      "from dekuper import run, torch as dt",
    ])
      deepEqual(await kindsFor("torchrun a.py", two, { "a.py": `${line}\n` }), [], line);
    deepEqual(
      (await kindsFor("torchrun a.py", two, { "a.py": "# later: import dekuper.torch\n" })).length,
      1,
    );
  });
});

describe("a variable under env", () => {
  it("keeps a reference as written, and the warning says how to pass the shell's value", async () => {
    for (const value of [`\${HF_TOKEN}`, "$HF_TOKEN"])
      for (const env of [`\n  HF_TOKEN: ${value}`, `\n  - HF_TOKEN=${value}`]) {
        const task = await prepared(`command: a\nenv:${env}`, { env: { HF_TOKEN: "from-the-shell" } });
        equal(task.spec.env.HF_TOKEN, value);
        match(task.warnings?.[0]?.message ?? "", /stays as written.*`env: \[HF_TOKEN\]`/);
        doesNotMatch(JSON.stringify(task.warnings), /from-the-shell/);
      }
  });

  it("gets no warning for a dollar sign that is no reference", async () => {
    deepEqual(await kindsFor("a", "env:\n  A: pa$sword\n  B: $5\n  C: ^a$"), []);
  });

  it("gets a warning if it has no value here or in the shell", async () => {
    const task = await prepared("command: a\nenv: { A: , B: , C: '' }", { env: { B: "" } });
    deepEqual(kindsOf(task), ["env-not-set"]);
    match(task.warnings?.[0]?.message ?? "", /does not set A,/);
  });
});
