import { deepEqual, equal, ok } from "node:assert/strict";
import { describe, it } from "node:test";
import { parseTaskFile } from "@dekuper/protocol";
import { newSpendingKey } from "../../../src/model/keys.ts";
import { newRecord } from "../../../src/run/phase.ts";
import { concealRecord, revealRecord } from "../../../src/run/secrets.ts";
import { storedTaskOf } from "../../../src/run/stored-task.ts";
import { credentialsOf } from "../../../src/task/env/credentials.ts";
import { holdsWrittenSecret, secretsIn } from "../../../src/task/env/inline-secrets.ts";
import { reviewVariables } from "../../../src/task/env/task-variables.ts";
import { describeCommand, describeSetup } from "../../../src/task/preview.ts";
import { isSameSpec } from "../../../src/task/same-work.ts";
import { maskTrialValues } from "../../../src/task/trials.ts";
import { prepared } from "../../prepared.ts";

const linesOf = (text: string): string[] => text.trim().split(/\n\s*/);
const TOKEN = `hf_${"NotReal1".repeat(4)}`;
const KEY = "9f86d081884c7d659a2feaa0c55ad015a3bf4f1b";

describe("a secret that is written into a command", () => {
  it("is found by its name, its format or its position", () => {
    for (const line of linesOf(`
      HF_TOKEN=«made-up-token» python train.py
      export WANDB_API_KEY="«${KEY}»"; python train.py
      train --hub «${TOKEN}»
      train --token «not-real-12345»
      train --verbose --api-key=«swordfish»
      train --password '«open sesame»'
      train +logger.api_key=«${KEY}»
      sh -c 'train --hf_token «${KEY}»'
      python -c 'wandb.login(key="«${KEY}»")'
      wandb login --relogin «${KEY}»
      aws configure set aws_secret_access_key «aB3dE5gH7/jK9mN1pQ3sT5vW7»
      docker login -u me -p «letmein» example.org
      curl -H "Authorization: Bearer «${KEY}»" https://example.org
      curl -H "X-Api-Key: «${KEY}»" https://example.org
      curl -u me:«letmein» https://example.org
      curl 'https://example.org/a.tar?v=1&X-Amz-Signature=«${KEY}»&b=2'
      curl 'https://example.org/a.tar?token=«${KEY}»'
      curl -d done https://hooks.example.org/T0/«aB3dE5gH7jK9mN1pQ3sT5vW7»
      git clone https://«${KEY}»@example.org/code
      pip install -i https://me:«letmein»@example.org/simple lib`))
      deepEqual(secretsIn(line.replace(/[«»]/g, "")), [/«(.*)»/.exec(line)?.[1]], line);
  });

  it("is not confused with settings, references or code", () => {
    for (const line of linesOf(`
      MAX_TOKENS=512000 TOKENIZERS_PARALLELISM=false python train.py --max_new_tokens 100000
      train --tokenizer bert-base-uncased --pad_token '<|endoftext|>' --placeholder_token "<cat-toy>"
      train --initializer_token painting --input_key context_messages --key validation
      train --use_auth_token --output_dir results --use_auth_token config.yaml
      train --token $HF_TOKEN --api-key "\${KEY}" --password-file /input/password.txt
      train --revision ${KEY} --run lr3e4bs32 --max_token 1000000 --s3-key runs/2024/shard-0001
      HF_TOKEN=$(cat token.txt) python -u train.py
      python -c 'load(token=os.environ["HF_TOKEN"], api_key=args.api_key, key=lambda x: x)'
      pip install git+https://example.org/hooks@${KEY}
      echo "token: missing"; echo Bearer authentication`))
      deepEqual(secretsIn(line), [], line);
  });

  const fields = `command: train --api-key swordfish ${TOKEN}\nsetup: PASSWORD=letmein install\nonRestart: --secret ${KEY}`;

  it("is listed and masked, and the command stays as it is", async () => {
    const task = await prepared(fields);
    deepEqual(credentialsOf(task), [
      "--api-key in the command",
      "--secret in the command",
      "a secret in the command",
      "PASSWORD in the setup",
    ]);
    deepEqual(
      task.secrets?.map((name) => task.spec.env[name]),
      ["swordfish", KEY, TOKEN, "letmein"],
    );
    deepEqual(
      [describeCommand(task), describeSetup(task)],
      ["train --api-key *** ***", "PASSWORD=*** install"],
    );
    equal(task.spec.command.at(-1), `train --api-key swordfish ${TOKEN}`);
  });

  it("is encrypted in the run's record, from which a replacement gets it back", async () => {
    const [task, key] = [await prepared(fields), newSpendingKey()];
    const id = task.spec.salt;
    const record = newRecord({
      id,
      consumer: key.account.address,
      name: "run",
      createdAt: 0,
      task: storedTaskOf(task, id),
    });
    const stored = await concealRecord(await concealRecord(record, key), key);
    for (const value of ["swordfish", KEY, TOKEN, "letmein"])
      ok(!JSON.stringify(stored).includes(value), value);
    deepEqual(stored.task && credentialsOf(stored.task), credentialsOf(task));
    equal(JSON.stringify((await revealRecord(stored, key)).task?.spec), JSON.stringify(task.spec));
  });

  it("does not make the task differ from its run by an earlier release", async () => {
    const [{ spec }, plain] = [await prepared(fields), await prepared("command: a")];
    ok(isSameSpec({ spec }, { spec: { ...spec, env: plain.spec.env } }));
  });
});

describe("a written variable", () => {
  const holds = (line: string): boolean =>
    holdsWrittenSecret(line.replace(/=.*/, ""), line.replace(/.*?=/, ""));

  it("is a secret if it is a credential or contains one", () => {
    for (const line of linesOf(`
      HF_TOKEN=${TOKEN}
      OTHER=${KEY}
      SERVICE_KEY=not-real-x1
      DATABASE_URL=postgres://me:letmein@db.example.org/runs
      ARGS=--lr 3 --api-key swordfish`))
      ok(holds(line), line);
  });

  it("is none if it is a hyperparameter or a label", () => {
    for (const line of linesOf(`
      MAX_TOKENS=512
      TOKENIZERS_PARALLELISM=false
      WANDB_RUN_GROUP=lr3e4bs32-v2
      IMAGE_TOKEN=<image>
      INPUT_KEY=context_messages
      DATA_SHA1=${KEY}
      HF_TOKEN=$HF_TOKEN`))
      ok(!holds(line), line);
  });

  it("is a secret if a SkyPilot file declares it as one", () => {
    const file = parseTaskFile(
      "envs: { MOOD: cheerful }\nsecrets: { DOOR: sesame }\nrun: a\n",
      "sky.yaml",
      "sky",
      {
        duration: "1m",
      },
    );
    deepEqual(reviewVariables(file).secrets, ["DOOR"]);
  });

  it("is masked among the values of a trial", () => {
    deepEqual(maskTrialValues({ lr: "0.00001", api_key: "swordfish", "hub.token": TOKEN }), {
      lr: "0.00001",
      api_key: "***",
      "hub.token": "***",
    });
  });
});
