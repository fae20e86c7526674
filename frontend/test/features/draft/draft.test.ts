import assert from "node:assert/strict";
import { cpSync, globSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { describe, it, type TestContext } from "node:test";
import { loadTask } from "@dekuper/client/node";
import { notebookTokenOf } from "../../../../packages/client/src/task/interactive.ts";
import { scratchFolder } from "../../../../packages/protocol/test/scratch.ts";
import { type Draft, newDraft, taskFileOf } from "../../../features/draft/draft.ts";
import { fieldOf, withFields, withGpu } from "../../../features/draft/edit.ts";
import { EXAMPLES } from "../../../features/draft/examples.ts";
import {
  FORM_FIELDS,
  fieldErrorsOf,
  formatFieldValue,
  parseFieldText,
} from "../../../features/draft/fields.ts";
import { draftOfSpec } from "../../../features/draft/from-spec.ts";
import { parseDraftLink, shareLinkOf } from "../../../features/draft/link.ts";
import { withoutSecrets } from "../../../features/draft/secrets.ts";
import { digest, filesIn, inApp, key, network, picked, salt, token, withFiles } from "../../drafts.ts";

async function assertSameSpec(t: TestContext, draft: Draft, folder: string) {
  // For a tag, the command would ask the registry.
  writeFileSync(join(folder, "task.yaml"), draft.yaml.replace(/^image: \S+:\S+/m, `$&@${digest}`));
  t.mock.method(globalThis, "fetch", async () =>
    Response.json({ sha: "a".repeat(40), siblings: [{ rfilename: "config.json" }] }),
  );
  const [ours, theirs] = [
    await inApp(draft),
    await loadTask({ path: join(folder, "task.yaml"), network, token, key, salt }),
  ];
  const filesOf = ({ inputs }: typeof theirs) =>
    inputs?.files.map(({ path, size }) => `${path} ${size}`).sort();
  assert.deepEqual([ours.spec, filesOf(ours), ours.budget], [theirs.spec, filesOf(theirs), theirs.budget]);
}

const dropped = (folder: string): Promise<Draft> => withFiles(EXAMPLES.Script, filesIn(folder));

describe("the app and the command make the same spec", () => {
  for (const [name, draft] of Object.entries(EXAMPLES).filter(([, { recipe }]) => !recipe))
    it(`of the app's example ${name}, which has a GPU`, async (t) => {
      const env = name === "Notebook" ? { JUPYTER_TOKEN: notebookTokenOf(key, "notebook") } : undefined;
      const folder = scratchFolder(draft.texts);
      await assertSameSpec(t, withFields(draft, { env }), folder);
      assert.equal((await inApp(draft)).spec.env.JUPYTER_TOKEN, env?.JUPYTER_TOKEN);
      assert.equal(taskFileOf(draft).resources.gpu, 1);
    });

  const examples = join(import.meta.dirname, "../../../../examples");
  for (const path of globSync("*/task.yaml", { cwd: examples }))
    it(`of examples/${path}`, async (t) => {
      const folder = scratchFolder();
      cpSync(join(examples, path, ".."), folder, { recursive: true });
      const draft = await dropped(folder);
      if (taskFileOf(draft).roles === undefined) await assertSameSpec(t, draft, folder);
      else await assert.rejects(inApp(draft), { hint: /The app's form.* take no roles/ });
    });

  for (const inputs of [
    "[.]",
    '["*.py", data/train]',
    "[{ from: data, to: other/place }, { from: a.py, to: main.py }]",
  ])
    it(`of a project with the inputs ${inputs}`, async (t) => {
      const folder = scratchFolder({
        "task.yaml": `name: mine\ntemplate: pytorch\nduration: 1h\ninputs: ${inputs}\n`,
        ...{
          "a.py": "1",
          "b.py": "22",
          "data/train/x": "333",
          "data/id_rsa": "key",
          ".env": "A=1",
          "venv/pyvenv.cfg": "",
        },
        ...{
          ".gitignore": "*.log\n",
          "old.log": "",
          "logs/.gitignore": "!kept.log\n",
          "logs/kept.log": "4444",
        },
      });
      await assertSameSpec(t, await dropped(folder), folder);
    });
});

describe("a shared draft", () => {
  const { address } = key.account;
  const shared = (draft: Draft): Draft =>
    parseDraftLink(shareLinkOf(draft).slice("/submit".length)) ?? assert.fail();

  it("restricts with its `only`, but trusts nobody, even if its task file needed mending", async () => {
    const own = withFields(EXAMPLES.Script, { only: [address] });
    assert.deepEqual((await inApp(own)).choice, { only: [address] });
    assert.deepEqual((await inApp(shared(own))).choice, { among: [address] });
    const mended = { ...shared({ ...own, yaml: `${own.yaml}]` }), yaml: own.yaml };
    assert.deepEqual((await inApp(mended)).choice, { among: [address] });
  });

  it("leaves out a secret in the command", () => {
    const { yaml } = shared(withFields(EXAMPLES.Script, { command: "train --api-key horse-battery-9" }));
    assert.match(yaml, /train --api-key SECRET_LEFT_OUT/);
  });
});

describe("the form", () => {
  it("writes back what it shows, and keeps comments and the meaning of other names", () => {
    const yaml = `# mine
template: batch
commands: [nvidia-smi, hostname]
envs: {PYTHON: 3.10, LINES: "a\\nb", TOKEN: }
inputs: [a, {from: b, to: c}]
gpus: 4090
cuda: "12.10"
cache: false
network: [github, "*.example.org"]
timeout: 2h
`;
    const before = newDraft({ yaml });
    let draft = before;
    for (const path of FORM_FIELDS)
      if (fieldOf(draft, path) !== undefined)
        draft = withFields(draft, { [path]: parseFieldText(path, formatFieldValue(fieldOf(draft, path))) });
    assert.deepEqual(taskFileOf(draft), taskFileOf(before));
    assert.match(draft.yaml, /^# mine/);
  });

  it("lets vCPUs and disk follow the GPUs, also in a stored draft, and keeps a memory that the user chose", () => {
    const stored = withFields(EXAMPLES.Script, { "resources.cpu": 1, "resources.memory": "7Gi" });
    const draft = withGpu({ ...stored, fitted: { cpu: 1, memory: "2Gi" } }, { count: 2, model: "H100" });
    assert.deepEqual(taskFileOf(draft).resources, { gpu: "2x H100", memory: "7Gi", duration: "30m" });
    const none = withGpu(EXAMPLES.Script, { count: 0, model: "" });
    assert.deepEqual(taskFileOf(none).resources, { memory: "2Gi", duration: "30m" });
  });

  it("puts each mistake at its field", async () => {
    const problems = (fields: object, answer?: object) =>
      inApp(withFields(EXAMPLES.Script, { ...fields }), answer).then(() => ({}), fieldErrorsOf);
    assert.deepEqual(Object.keys(await problems({ "resources.memory": "lots", workers: "x" })), [
      "resources.memory",
      "workers",
    ]);
    assert.deepEqual(await problems({ inputs: ["data"] }), {
      inputs: "data is not among the files that you have added.",
    });
    assert.deepEqual(await problems({ image: "pyton:3" }, { refused: { reason: "image-missing" } }), {
      image: "pyton:3: the image does not exist, or is not public.",
    });
    assert.match(Object(await problems({ inputs: ["hf://buckets/mine"] })).inputs, /not a bucket/);
    assert.deepEqual(await problems({ env: { NODE_RANK: 1 } }), {
      "env.NODE_RANK": "Dekuper sets this variable itself.",
    });
    const wrong = Object.fromEntries(
      ["idle", "grace", "keep", "prepaid", "workers", "providers"].map((path) => [path, "x"]),
    );
    assert.deepEqual(Object.keys(await problems(wrong)), Object.keys(wrong));
  });

  it("replaces an example's script by the user's, and installs its requirements", async () => {
    const draft = await withFiles(
      EXAMPLES.Script,
      picked({ "my model.py": "print(1)", "requirements.txt": "timm" }),
    );
    assert.deepEqual(draft.texts, { "my model.py": "print(1)" });
    const { command, setup } = taskFileOf(draft);
    assert.equal(command, "python3 'my model.py'");
    assert.match(String(setup), /^# Installs requirements\.txt$/m);
    assert.equal((await inApp(draft)).inputs?.files.length, 2);
  });

  it("makes the same spec of a run that was ordered elsewhere", async () => {
    const yaml =
      "template: batch\nsetup: source x\ncommand: '[[ -e y ]]'\nenv: {N: 3.10}\nworkers: 2-4\ngpu: 2x 24GB+\nidle: 90s\nduration: 2h";
    const { spec } = await inApp(newDraft({ yaml }));
    assert.deepEqual((await inApp(draftOfSpec(spec, network))).spec, spec);
  });
});

describe("a link", () => {
  const secret = "0123456789abcdef0123456789abcdef01234567";
  const hub = "hf_0123456789abcdefghijABCDEFGHIJ";

  it("holds no secret, wherever it was typed, and no run starts without it", async () => {
    const { Script } = EXAMPLES;
    for (const draft of [
      withFields(Script, { env: [`WANDB_API_KEY=${secret}`] }),
      withFields(Script, { setup: `export WANDB_API_KEY=${secret}` }),
      withFields(Script, { setup: `git clone https://me:${secret}@example.org/code` }),
      withFields(Script, { notify: `https://example.org/hook/${secret}` }),
      { ...Script, texts: { "train.py": `login("${hub}")\nwandb.login(key="${secret}")` } },
    ]) {
      const link = shareLinkOf(draft);
      assert.doesNotMatch(link, /0123456789/);
      await assert.rejects(inApp(parseDraftLink(link.replace("/submit", "")) as Draft), {
        code: "ENV_MISSING",
      });
    }
    assert.doesNotMatch(shareLinkOf(newDraft({ yaml: `env: {API_KEY: ${secret}, [` })), /0123456789/);
  });

  it("leaves ordinary code as it is", () => {
    const texts = {
      "train.py":
        'MAX_TOKEN = 10000000\ntoken = tokenizer2.eos_token\nkey = "layer1_weight"\nHF_TOKEN = os.environ["HF_TOKEN"]',
    };
    assert.deepEqual(withoutSecrets({ ...EXAMPLES.Script, texts }).texts, texts);
    for (const draft of Object.values(EXAMPLES)) assert.equal(withoutSecrets(draft).yaml, draft.yaml);
  });
});
