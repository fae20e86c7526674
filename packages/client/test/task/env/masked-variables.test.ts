import { deepEqual, equal, match, ok } from "node:assert/strict";
import { describe, it } from "node:test";
import { MAX_SECRETS } from "@dekuper/protocol";
import { isSecret } from "../../../../project/src/base/is-secret.ts";
import { openFindings } from "../../../src/model/findings.ts";
import { reviewVariables } from "../../../src/task/env/task-variables.ts";
import { kindsOf, prepared, withEnvFile } from "../../prepared.ts";

const variables = (lines: string): [string, string][] =>
  lines
    .trim()
    .split(/\n\s*/)
    .map((line) => [line.slice(0, line.indexOf("=")), line.slice(line.indexOf("=") + 1)]);

describe("the variables that logs mask", () => {
  it("are passwords, tokens and URLs with credentials", () => {
    for (const [name, value] of variables(`
      HF_TOKEN=made-up-token
      PGPASSWORD=hunter2
      DB_PASS=12345678
      wandbApiKey=abcdefghij
      AWS_SECRET_ACCESS_KEY=/aB3dE5gH7/jK9mN1pQ3sT5vW7yZ9bC1eF3hI5k
      DATABASE_URL=postgres://me:letmein@db.example.org:5432/runs
      CACHE=redis://:letmein@cache
      DATA_URL=https://example.org/a.tar?X-Amz-Signature=abc
      NOTIFY=https://example.org/hooks/T0/aB3dE5gH7jK9mN1pQ3sT5vW7
      ALERT_WEBHOOK_URL=https://example.org/abc
      MODEL=hf_${"a".repeat(34)}
      ACCOUNT={"private_key": "abcdef"}
      OTHER=9f86d081884c7d659a2feaa0c55ad015
      OTHER=Tr0ub4dor&3
      OTHER=made-up-token-1234567890
      OTHER=123e4567-e89b-12d3-a456-426614174000`))
      equal(isSecret(name, value), true, `${name}=${value}`);
  });

  it("are no short values or plain settings", () => {
    for (const [name, value] of variables(`
      TOKEN=abc
      USE_AUTH_TOKEN=disabled
      MAX_TOKENS=10000000
      TOKENIZER=bert-base-uncased
      EOS_TOKEN=<|endoftext|>
      TOKEN_FILE=tokens.txt
      GOOGLE_APPLICATION_CREDENTIALS=/input/account.json
      AUTH_URL=https://example.org/login
      LR=0.000025
      GPUS=0,1,2,3,4,5
      TRAIN=/data/tmp8x7k2a9q/train
      BASE=mistralai/Mixtral-8x7B-Instruct-v0.1
      BASE=TinyLlama/TinyLlama-1.1B-Chat-v1.0
      ARCH=AutoModelForCausalLM
      LAYERS=q_proj,v_proj
      TRACKING=http://tracker.example.org:5000/runs?page=2
      CODE=ssh://git@example.org/org/code
      GIT_COMMIT=9f86d081884c7d659a2feaa0c55ad015a3bf4f1b
      PYTORCH_CUDA_ALLOC_CONF=expandable_segments:True
      PROMPT=Write a poem about 3 cats!`))
      equal(isSecret(name, value), false, `${name}=${value}`);
  });

  it("come from the shell and from the task file", async () => {
    const env = { A_TOKEN: "from-the-shell", B_TOKEN: "from-the-shell", DATA: "/data/train" };
    for (const list of ["[A_TOKEN, B_TOKEN=in-the-file, DATA]", "{ A_TOKEN, B_TOKEN: in-the-file, DATA }"])
      deepEqual((await prepared(`command: a\nenv: ${list}`, { env })).secrets, ["A_TOKEN", "B_TOKEN"]);
  });

  it("come from a .env file, also if it builds a value from a secret", async () => {
    const text = `A_TOKEN=in-the-env-file\nB_TOKEN=overridden\nLOGIN=me \${PASSWORD}\nARGS=-u \${LOGIN}\nOUT=\${HOME}/out`;
    const task = await withEnvFile(
      text,
      { PASSWORD: "letmein", HOME: "/home/me" },
      "env: { B_TOKEN: in-the-file }",
    );
    deepEqual(task.secrets, ["A_TOKEN", "B_TOKEN", "LOGIN", "ARGS"]);
  });

  it("are limited, and a finding names those beyond the limit", async () => {
    const lines = Array.from(
      { length: MAX_SECRETS },
      (_, at) => `A${at}=9f86d081884c7d659a2feaa0c55ad015${at}\n`,
    );
    const task = await withEnvFile(`${lines.join("")}MY_TOKEN=the-last-line`);
    equal(task.secrets?.length, MAX_SECRETS);
    ok(task.secrets?.includes("MY_TOKEN"));
    deepEqual(kindsOf(task), ["secrets-not-masked"]);
    match(task.warnings?.[0]?.message ?? "", new RegExp(`A${MAX_SECRETS - 1}\\b`));
  });
});

describe("a reference in a variable's value", () => {
  const stopsAt = (value: string) =>
    openFindings(reviewVariables({ env: { A: value, base: "1" } }).warnings).map(({ kind }) => kind);

  it("stops the launch if it is a shell's name or one of the task's", () => {
    for (const value of ["$HOME/data", "Bearer $TOKEN", `x\${base}`, `\${SEED:-1}`, "$5 for $USER"])
      deepEqual(stopsAt(value), ["env-not-expanded"], value);
  });

  it("does not if it may be a password, a price or a program's own syntax", () => {
    for (const value of ["pa$SWORD", "$5", "^a$", `\${now:%Y}`, `\${model.name}`, "Hello $name", "$X$"])
      deepEqual(stopsAt(value), [], value);
  });
});
