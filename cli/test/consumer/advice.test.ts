import assert from "node:assert/strict";
import { join } from "node:path";
import { describe, it } from "node:test";
import { diagnose, networkMessage } from "@dekuper/client/internal";
import { DekuperError } from "@dekuper/protocol";
import { inTaskFile, msg, option, plainText, setting, subject } from "@dekuper/protocol/internal";
import { scratchFolder } from "../../../packages/protocol/test/scratch.ts";
import { adviceFor, printNextSteps } from "../../src/consumer/advice.ts";
import {
  callerOf,
  renderErrorForCaller,
  renderForCaller,
  withSetting,
} from "../../src/output/callers-words.ts";

const COMMAND = callerOf({}, {});
const NO_FILE = { ...COMMAND, hasFile: false };
const PYTHON = callerOf({ DEKUPER_CALLER: "python" }, {});

/** Returns the cause and the change, with paths from the project's folder. */
async function advice(
  kind: string,
  log = "",
  { caller = COMMAND, file = "task.yaml", spec = {}, details = {} } = {},
) {
  const root = scratchFolder({
    log,
    "task.yaml": "",
    "data/train/a.csv": "",
    "conf.yaml": "",
    ".env": "",
    "own.py": "",
  });
  const run = {
    spec: { resources: { gpus: 0, memoryMiB: 1024, storageMiB: 1536 }, duration: 2700, ...spec },
    budget: 2_500_000n,
  };
  const origin = { file: join(root, file), project: root, root, startedIn: root };
  const record = {
    origin,
    run,
    task: { leftOut: ["data", ".env", "own.py"] },
    retries: { replace: { error: { details } } },
  } as never;
  const token = { symbol: "dUSD", decimals: 6 };
  const before = process.cwd();
  process.chdir(root);
  const found = adviceFor(caller, diagnose({ kind, spec: run.spec, log, record } as never), record, token);
  process.chdir(before);
  return found && `${found.cause} ${found.change}`;
}

describe("the advice after a failure", () => {
  it("names the limit and a value to try, as a field, a flag or an argument", async () => {
    const cause = "It needs more than 1Gi of memory.";
    assert.equal(await advice("out-of-memory"), `${cause} set \`resources.memory\` to 2Gi in task.yaml`);
    for (const how of [{ file: "none.yaml" }, { caller: callerOf({}, { memory: "1Gi" }) }])
      assert.equal(await advice("out-of-memory", "", how), `${cause} give \`--memory 2Gi\``);
    const python = { caller: PYTHON };
    assert.equal(await advice("out-of-memory", "", python), `${cause} give \`memory="2Gi"\``);
    assert.match((await advice("disk-full", "", python)) ?? "", /1536Mi of disk.* `storage="3Gi"`$/);
    assert.match((await advice("time-limit", "", python)) ?? "", /45m\. give `duration="1h30m"`$/);
    const details = { limit: "budget" };
    assert.match((await advice("lost", "", { ...python, details })) ?? "", /2\.50? dUSD.* `budget=5`$/);
    assert.match((await advice("out-of-money")) ?? "", /dekuper account deposit/);
  });

  it("names a missing login, unless the task has its variable", async () => {
    for (const [variable, logs] of Object.entries({
      WANDB_API_KEY: [
        "wandb.errors.UsageError: api_key not configured (no-tty). call wandb.login(key=[your_api_key])",
        "wandb.errors.errors.UsageError: No API key configured. Use `wandb login` to log in.",
      ],
      HF_TOKEN: [
        "OSError: You are trying to access a gated repo.",
        "huggingface_hub.errors.LocalTokenNotFoundError: Token is required (`token=True`), but no token found.",
        "DatasetNotFoundError: Dataset 'a/b' is a gated dataset on the Hub. You must be authenticated to access it.",
        "RepositoryNotFoundError: 401 Client Error.\n\nRepository Not Found for url: https://huggingface.co/a/b.",
      ],
    }))
      for (const log of logs) {
        assert.ok((await advice("failed", log))?.endsWith(`\`--env ${variable}\``), log);
        assert.match((await advice("failed", log, { caller: PYTHON })) ?? "", /`env=\{"/);
        assert.equal(await advice("failed", log, { spec: { env: { [variable]: "1" } } }), undefined);
        assert.equal(await advice("failed", `${log}\nTypeError: later`), undefined);
      }
  });

  it("adds a login's flag to the next command, before the user's arguments", () => {
    const login = { kind: "login", service: "Hugging Face", variable: "HF_TOKEN" } as const;
    const found = adviceFor(COMMAND, login, { origin: {}, run: { spec: {} } } as never, {} as never);
    const printed: string[] = [];
    for (const again of ["dekuper run 'a -- b.yaml'", "dekuper run -- python a.py -- b"])
      printNextSteps({ next: (line: string) => printed.push(line) } as never, found, again);
    assert.deepEqual(printed, [
      "dekuper run 'a -- b.yaml' --env HF_TOKEN",
      "dekuper run --env HF_TOKEN -- python a.py -- b",
    ]);
  });

  it("finds in the log what the command has lacked", async () => {
    const refused = "dekuper: network: cdn.example.org is not in the task's network\n";
    const proxy = "urllib.error.URLError: <urlopen error Tunnel connection failed: 403 Forbidden>\n";
    const setup = "dekuper: setup failed, so the command did not start: exit status 1\n";
    const spec = { network: ["huggingface"], setup: "# Installs requirements.txt\nuv pip install" };
    for (const [log, expected] of [
      [
        "ModuleNotFoundError: No module named 'cv2'",
        /^Python lacks cv2\. add opencv-python-headless to requirements\.txt$/,
      ],
      ["ModuleNotFoundError: No module named 'own'", /own\.py was excluded.* `--input own\.py`$/],
      [refused + proxy, /may not reach cdn\.example\.org\. give `--allow-host cdn\.example\.org`$/],
      [refused + proxy + setup, /--allow-host cdn\.example\.org/],
      [`error: no such version\n${setup}`, /^The setup has failed.*--save FILE/],
      [
        "FileNotFoundError: [Errno 2] No such file or directory: 'data/train/a.csv'",
        /^data was excluded.* `--input data`$/,
      ],
      ["FileNotFoundError: Couldn't find any class folder in /input/data/train.", /`--input data`$/],
      ["cat: conf.yaml: No such file or directory", /did not find conf\.yaml, which you have/],
      ["sh: can't open .env", /holds keys.* variables$/],
      ["torch.OutOfMemoryError: CUDA out of memory.", /batch size.*`--gpu`$/],
      ["AssertionError: Torch not compiled with CUDA enabled", /needs a GPU.*`--gpu 1`$/],
    ] as const)
      assert.match((await advice("failed", log, { spec, file: "none.yaml" })) ?? "", expected);
  });

  it("blames nothing that the command has survived, or that this machine lacks too", async () => {
    for (const log of [
      "No module named 'wandb', so nothing is logged\nZeroDivisionError: division by zero",
      "dekuper: network: stats.example.org is not in the task's network\nloss is nan",
      "FileNotFoundError: [Errno 2] No such file or directory: 'typo.csv'",
      "step 403\nRuntimeError: shapes differ",
    ])
      assert.equal(await advice("failed", log), undefined, log);
    assert.equal(await advice("succeeded", "No module named 'a'"), undefined);
  });

  it("changes the command line, but not the arguments of its program", () => {
    const command = "dekuper run --memory 1Gi --allow-host a.org -- python3 a.py --memory 'a -- b'";
    assert.equal(withSetting(command, "memory", "2Gi"), command.replace("1Gi", "2Gi"));
    assert.equal(withSetting(command, "network", "*"), command.replace("a.org", "a.org --allow-host '*'"));
    assert.equal(
      withSetting("dekuper run 'a -- b.yaml'", "duration", "2h"),
      "dekuper run 'a -- b.yaml' --duration 2h",
    );
  });
});

describe("a message that names a field", () => {
  it("names the flag if the task has no file, and the argument in Python", () => {
    for (const [text, flag, argument] of [
      [
        msg`Raise ${setting("storage", "`storage` below `resources` in the task file")}.`,
        "Raise `--storage`.",
        "Raise `storage=`.",
      ],
      [msg`Write ${setting("cpu", "`cpu: 16`", ["16"])}.`, "Write `--cpu 16`.", "Write `cpu=16`."],
      [
        networkMessage({ place: "a.py", sign: "x", add: ["wandb", "*.a.org"] }),
        "a.py: `x` needs the Internet. Add `--allow-host wandb --allow-host '*.a.org'`.",
        'a.py: `x` needs the Internet. Add `allow_host=["wandb", "*.a.org"]`.',
      ],
    ] as const)
      assert.deepEqual(
        [COMMAND, NO_FILE, PYTHON].map((caller) => renderForCaller(caller, text)),
        [plainText(text), flag, argument],
      );
    assert.equal(
      renderForCaller(NO_FILE, msg`Write ${inTaskFile("`project: a`")}.`),
      "Write `project: a`. `--save FILE` writes a task file.",
    );
  });

  it("leaves a user's text alone, even if it looks like a setting", () => {
    const path = "my `cpu` --to plots";
    assert.equal(
      renderForCaller(PYTHON, msg`${path} is full. Give ${option("to")}.`),
      `${path} is full. Give \`to=\`.`,
    );
  });

  it("blames the flag only if the value came from there, and keeps an error's code", () => {
    const message = msg`${subject("resources.storage")}got 1Gi, expected more.`;
    const error = new DekuperError("TASK_FILE_INVALID", message, { details: { field: "resources.storage" } });
    assert.equal(renderErrorForCaller(PYTHON, error), error);
    assert.partialDeepStrictEqual(renderErrorForCaller(callerOf({}, { storage: "1Gi" }), error).toJSON(), {
      code: "TASK_FILE_INVALID",
      message: "--storage: got 1Gi, expected more.",
      details: { field: "resources.storage" },
    });
  });
});
