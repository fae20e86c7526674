import assert from "node:assert/strict";
import { join } from "node:path";
import { describe, it } from "node:test";
import { findPackageRemedy } from "@dekuper/project/packages";
import { plainText } from "@dekuper/protocol";
import { scratchFolder } from "../../../../protocol/test/scratch.ts";
import { localCluesIn } from "../../../src/node/local-clues.ts";
import { diagnose } from "../../../src/run/read/advice.ts";
import { lastErrorIn } from "../../../src/run/read/last-error.ts";
import { findRemedy } from "../../../src/run/remedies/find-remedy.ts";
import type { Failure } from "../../../src/run/remedies/remedy.ts";

const FILES = [
  "data/train/a.csv",
  "conf.yaml",
  ".env",
  "own.py",
  "src/kit/__init__.py",
  "wandb/run.log",
  "go.sh",
  "../corpus.txt",
  "../libs/labkit/__init__.py",
];
const root = join(
  scratchFolder({
    ...Object.fromEntries(FILES.map((path) => [join("project", path), ""])),
    "project/fit.py": 'concat(glob("data/*.csv"))',
    "project/log.py": 'batch["data"]\nlog(dir="wandb")',
  }),
  "project",
);

const FAILED = { kind: "failure", rank: 0, count: 1, stage: "command" } as const;

type Changes = Partial<Omit<Failure, "spec">> & {
  readonly spec?: object;
  readonly details?: object;
  readonly shell?: NodeJS.Dict<string>;
};

/** Returns the cause, followed by each part of the cure. */
async function advice(
  kind: string,
  log = "",
  { spec: own, details = {}, shell = {}, ...changes }: Changes = {},
) {
  const spec = {
    resources: { gpus: 0, memoryMiB: 1024, storageMiB: 1536 },
    duration: 2700,
    env: {},
    ...own,
  } as never;
  const record = {
    budget: { amount: "2500000" },
    wishes: [],
    retries: { replace: { error: { details } } },
  };
  const { incidents = [] } = changes;
  const failure: Failure = {
    ...{ kind: kind as Failure["kind"], spec, incidents, hadSetting: () => false },
    token: { symbol: "dUSD", decimals: 6 },
    advice: diagnose({
      kind,
      spec,
      log,
      record,
      incidents,
      indexHosts: ["index.example.org", "files.example.org"],
    } as never),
    error: kind === "failed" ? lastErrorIn(log, incidents) : undefined,
    machines: async () => [],
    findPackage: (lack) => findPackageRemedy(lack),
    clues: localCluesIn({
      ...{ folder: root, origin: { project: root, root, startedIn: root }, hasTrained: false, shell },
      excludedPaths: ["data", ".env", "own.py", "wandb"],
      findWriter: async (path) => (path === "out/model.pt" ? { name: "train", path } : undefined),
    }),
    ...changes,
  };
  const remedy = await findRemedy(failure);
  if (remedy === undefined) return undefined;
  const { cause, step, command, script, field, setting, more = [] } = remedy;
  const code = [
    command ?? script,
    field && `${field.path}: ${field.value}`,
    ...(setting ? [setting, ...more] : []).map(({ name, value }) => `${name}: ${value}`),
  ];
  const cure = [step && plainText(step), ...code.map((text) => text && `\`${text}\``)];
  return `${cause} ${cure.filter(Boolean).join(", and ")}`;
}

describe("the remedy for a failure", () => {
  it("names the limit and a value to try", async () => {
    assert.equal(await advice("out-of-memory"), "It needs more than 1Gi of memory. `memory: 2Gi`");
    assert.match(`${await advice("disk-full")}`, /1536Mi of disk.* `storage: 3Gi`$/);
    assert.match(`${await advice("time-limit")}`, /45m\. `duration: 1h30m`$/);
    assert.match(
      `${await advice("lost", "", { details: { limit: "budget" } })}`,
      /2\.50? dUSD.* `budget: 5`$/,
    );
    assert.match(`${await advice("out-of-money")}`, /dekuper account deposit/);
  });

  it("blames the exception after which a command hung, but none that it survived", async () => {
    const error = "Traceback (most recent call last):\n  File\nModuleNotFoundError: No module named 'timm'";
    for (const kind of ["time-limit", "idle"]) assert.match(`${await advice(kind, error)}`, /`with: timm`$/);
    for (const log of [
      `${error}\nloss 0.5`,
      "No module named 'timm'",
      "FileNotFoundError: No such file: 'a.pt'",
    ])
      assert.match(`${await advice("time-limit", log)}`, /`duration: 1h30m`$/, log);
  });

  it("offers the next larger GPU only if it knows the size of the full one", async () => {
    const full = (log: string, gpus = 1) =>
      advice("failed", `torch.OutOfMemoryError: CUDA out of memory. ${log}`, {
        spec: { resources: { gpus, gpuModel: "" } },
        machines: async () =>
          [23_034, 46_068, 81_559].map((gpuMemoryMiB, at) => ({ gpuMemoryMiB, gpus: at + 1 })) as never,
      });
    assert.match(`${await full("GPU 0 has a total capacity of 21.95 GiB")}`, /`gpu: 1x 48GB\+`$/);
    assert.match(`${await full("GPU 0 has a total capacity of 21.95 GiB", 3)}`, /`gpu: 3x 80GB\+`$/);
    for (const log of ["", "GPU 0 has a total capacity of 79.1 GiB"])
      assert.match(`${await full(log)}`, /lower the batch size, or name a larger GPU in `gpu`$/);
  });

  it("asks for no shell and blames no local file if the user's machine is out of reach", async () => {
    const remote = (log: string) => advice("failed", log, { clues: undefined });
    assert.equal(
      await remote("go.sh: line 2: SEED: unbound variable"),
      "The task has no variable SEED. `env: SEED`",
    );
    assert.match(
      `${await remote("cat: conf.yaml: No such file or directory")}`,
      /^The task did not find a file or/,
    );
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
        assert.ok((await advice("failed", log))?.endsWith(`\`env: ${variable}\``), log);
        assert.equal(await advice("failed", log, { spec: { env: { [variable]: "1" } } }), undefined);
        assert.equal(await advice("failed", `${log}\nTypeError: later`), undefined);
      }
  });

  it("finds in the log what the command has lacked", async () => {
    const spec = { network: ["huggingface"], setup: "set -e\n# Installs requirements.txt\nuv pip install" };
    for (const [log, expected] of [
      ["ModuleNotFoundError: No module named 'cv2'", /^Python lacks cv2\. `with: opencv-python-headless`$/],
      ["ModuleNotFoundError: No module named 'own'", /own\.py was excluded.* `inputs: own\.py`$/],
      [
        "FileNotFoundError: [Errno 2] No such file or directory: 'data/train/a.csv'",
        /^data was excluded.* `inputs: data`$/,
      ],
      ["FileNotFoundError: Couldn't find any class folder in /input/data/train.", /`inputs: data`$/],
      ["cat: conf.yaml: No such file or directory", /did not find conf\.yaml, which you have/],
      ["ModuleNotFoundError: No module named 'kit'", /`env: PYTHONPATH=src`$/],
      ["ModuleNotFoundError: No module named 'nmupy'", /misspelling of numpy\. correct the import$/],
      ["ModuleNotFoundError: No module named 'wandb'", /`with: wandb`$/],
      ["ModuleNotFoundError: No module named 'labkit'", /^Python lacks labkit\. name the package .*`setup`$/],
      ["ModuleNotFoundError: No module named 'Bio'", /`with: biopython`$/],
      [
        "No module named 'xlrd'\nImportError: Missing optional dependency 'xlrd'.",
        /^Python lacks xlrd\. `with: xlrd`$/,
      ],
      ["FileNotFoundError: [Errno 2] No such file or directory: 'out/model.pt'", /`after: train`$/],
      [
        "FileNotFoundError: [Errno 2] No such file or directory: '../corpus.txt'",
        /read corpus\.txt instead.*`inputs: \.\.\/corpus\.txt`$/,
      ],
      ["RuntimeError: Parent directory runs/a does not exist.", /`mkdir -p runs\/a`$/],
      ["go.sh: line 2: ffmpeg: command not found", /`apt: ffmpeg`$/],
      ["sh: 1: ./go.sh: Permission denied", /`chmod \+x \.\/go\.sh`$/],
      ["go.sh: line 2: SEED: unbound variable", /export SEED, and `env: SEED`$/],
      [`  File "<frozen os>", line 679, in __getitem__\nKeyError: 'SEED'`, /`env: SEED`$/],
      [`  File "<frozen os>", line 679, in __getitem__\nKeyError: 'LOCAL_RANK'`, /torchrun/],
      ["AttributeError: `np.Inf` was removed in the NumPy 2.0 release.", /`with: numpy<2\.0`$/],
      ["sh: can't open .env", /holds keys.* variables$/],
      ["torch.OutOfMemoryError: CUDA out of memory.", /batch size.*`gpu`$/],
      ["AssertionError: Torch not compiled with CUDA enabled", /needs a GPU.*`gpu: 1`$/],
    ] as const)
      assert.match((await advice("failed", log, { spec })) ?? "", expected);
  });

  it("takes a refused host from the incidents, however the log words it", async () => {
    const setup = "E: Failed to fetch\ndekuper: any other wording\n";
    for (const [reason, port, log, expected] of [
      ["unlisted", 443, "OSError: Tunnel connection failed: 403", /`network: a\.org`$/],
      ["unlisted", 443, "TypeError: unrelated", /^$/],
      ["private", 443, setup, /--private-host a\.org`/],
      ["private", 8080, setup, /--private-host a\.org:8080`/],
      ["unreachable", 443, setup, /could not reach a host/],
    ] as const) {
      const incidents = [
        { kind: "host-refused", rank: 0, count: 1, host: "a.org", port, reason },
        { kind: "failure", rank: 0, count: 1, stage: log === setup ? "setup" : "command" },
      ] as const;
      assert.match((await advice("failed", log, { spec: { network: ["pypi"] }, incidents })) ?? "", expected);
    }
  });

  it("names the file from which a failed setup installs", async () => {
    const spec = { setup: "set -e\n# Installs requirements.txt\nuv pip install" };
    const incidents = [{ ...FAILED, stage: "setup" }] as const;
    const failed = (more: Changes) => advice("failed", "error: no such version", { incidents, ...more });
    assert.match(`${await failed({ spec })}`, /^The setup has failed.*correct requirements\.txt$/);
    assert.match(
      `${await failed({ file: "a.yaml", setupFlags: ["--apt"] })}`,
      /`setup` in a\.yaml or --apt$/,
    );
  });

  it("opens the host that was refused, whatever the program has made of it", async () => {
    for (const [kind, host, log, expected] of [
      ["failed", "a.org", "", /`network: a\.org`$/],
      ["failed", "a.org", "RuntimeError: The download has failed.", /`network: a\.org`$/],
      ["failed", "a.org", "RuntimeError: shapes differ", /^undefined$/],
      ["failed", "cdn.hf.co", "", /`network: huggingface`$/],
      ["failed", "storage.googleapis.com", "", /`network: storage\.googleapis\.com`$/],
      ["failed", "index.example.org", "", /index\.example\.org`.*files\.example\.org`$/],
      ["failed", "203.0.113.7", "", /IP address.*`network: \*`$/],
      ["time-limit", "a.org", "ProxyError, retrying in 8s", /`network: a\.org`$/],
      ["time-limit", "a.org", "ProxyError, giving up\nloss 0.5", /duration: /],
    ] as const) {
      const refusal = {
        kind: "host-refused",
        rank: 0,
        count: 1,
        host,
        port: 443,
        reason: "unlisted",
      } as const;
      const changes = { spec: { network: ["github"] }, incidents: [refusal, FAILED] };
      assert.match(`${await advice(kind, log, changes)}`, expected);
    }
  });

  it("says that the provider cannot reach a host that the task allows", async () => {
    for (const [reason, expected] of [
      ["private", /^The command could not reach a\.org.*--private-host a\.org:80`/],
      ["unreachable", /correct the host, or choose another provider$/],
    ] as const) {
      const refusal = { kind: "host-refused", rank: 0, count: 1, host: "a.org", port: 80, reason } as const;
      const changes = { spec: { network: ["*"] }, incidents: [refusal, FAILED] };
      assert.match(`${await advice("failed", "HTTPError: 403", changes)}`, expected);
    }
  });

  it("opens only the host that the log names if the task has no network, and never all", async () => {
    const urllib = "urllib.error.URLError: <urlopen error [Errno -3] Temporary failure in name resolution>";
    const traceback = "Traceback (most recent call last):";
    const pip =
      "WARNING: Retrying after 'Temporary failure in name resolution': /simple/timm/\nERROR: No version";
    for (const [log, expected] of [
      ["curl: (6) Could not resolve host: a.org", /`network: a\.org`$/],
      ["wget: unable to resolve host address ‘a.org’", /`network: a\.org`$/],
      ["Error: getaddrinfo EAI_AGAIN a.org", /`network: a\.org`$/],
      [`Downloading https://a.org/w.pt\n${traceback}\n${urllib}`, /`network: a\.org`$/],
      [`pip is done\n${traceback}\n    urlopen("https://a.org/x")\n${urllib}`, /`network: a\.org`$/],
      [`See https://docs.example.org\n${traceback}\n${urllib}`, /name that host with `network`$/],
      [pip, /index\.example\.org`.*files\.example\.org`$/],
      [`Looking in indexes: https://a.org/simple\n${pip}`, /`network: a\.org`$/],
    ] as const)
      assert.match(`${await advice("failed", log, { incidents: [FAILED] })}`, expected);
  });

  it("gives a task whose /dev/shm was full more of it", async () => {
    const incidents = [{ kind: "shm-full", rank: 0, count: 1 }, FAILED] as const;
    const torch = "RuntimeError: unable to write to file </torch_7_1_0>: No space left on device (28)";
    const spec = { resources: { memoryMiB: 512, shmMiB: 0 } };
    const doubled = /^It needs more than 256Mi of shared memory.* `memory: 1Gi`$/;
    assert.match(`${await advice("failed", "Bus error", { spec, incidents })}`, doubled);
    assert.match(`${await advice("time-limit", torch, { spec, incidents })}`, doubled);
    assert.match(`${await advice("time-limit", "loss 0.5", { spec, incidents })}`, /duration: /);
    assert.equal(await advice("failed", "KeyError: 1", { spec, incidents }), undefined);
    assert.equal(await advice("failed", "Bus error", { spec }), undefined);

    const sized = async (shmMiB: number, memoryMiB: number) =>
      `${await advice("failed", "", {
        ...{ spec: { resources: { shmMiB, memoryMiB } }, incidents, file: "task.yaml" },
        machines: async () => [{ memoryMiB: 16_384 }] as never,
      })}`;
    assert.match(await sized(1024, 8192), /\. `resources\.shm: 2Gi`$/);
    assert.match(await sized(4096, 8192), /shm: 8Gi.*memory: 12Gi/);
    assert.match(await sized(8192, 12_288), /shm: 12Gi.*memory: 16Gi/);
    assert.match(await sized(0, 16_384), /No machine.*fewer DataLoader workers/);
  });

  it("blames a line that could not run, even if its error went into a file", async () => {
    for (const [line, log, expected] of [
      [{ reason: "not-found", program: "trian" }, "", /^The image has no `trian`\. correct line 2 of go\.sh/],
      [{ reason: "not-found", program: "ffmpeg" }, "", /`apt: ffmpeg`$/],
      [{ reason: "no-path", path: "data/train/a.csv" }, "", /`inputs: data`$/],
      [{ reason: "no-path", path: "typo.csv" }, "", /^typo\.csv could not be opened/],
      [{ reason: "not-executable", program: "/bin/a" }, "", /cannot be executed/],
      [{ reason: "unsupported", program: "srun --multi-prog" }, "", /is not supported/],
      [{ reason: "not-found", program: "trian" }, "ValueError: bad shape", /^undefined$/],
    ] as const) {
      const skipped = { kind: "not-run", rank: 0, count: 1, script: "go.sh", line: 2, ...line } as const;
      assert.match(`${await advice("failed", log, { incidents: [skipped, FAILED] })}`, expected);
      assert.equal(await advice("stopped", log, { incidents: [skipped, FAILED] }), undefined);
    }
  });

  it("asks apt for any program that this machine's system has", async () => {
    const shell = { PATH: "/usr/bin:/bin" };
    assert.match((await advice("failed", "sh: 1: sort: not found", { shell })) ?? "", /`apt: bin\/sort`$/);
    assert.equal(await advice("failed", "sh: 1: srot: not found", { shell }), undefined);
  });

  it("blames nothing that the command has survived, or that this machine lacks too", async () => {
    for (const log of [
      "No module named 'wandb', so nothing is logged\nZeroDivisionError: division by zero",
      "dekuper: network: stats.example.org is not in the task's network\nloss is nan",
      "FileNotFoundError: [Errno 2] No such file or directory: 'typo.csv'",
      "KeyError: 'SEED'",
      "go.sh: line 2: trian: command not found",
      "No module named 'wandb'\nTraceback (most recent call last):\n  File\nValueError: bad shape",
      "step 403\nRuntimeError: shapes differ",
    ])
      assert.equal(await advice("failed", log), undefined, log);
    assert.equal(await advice("succeeded", "No module named 'a'"), undefined);
  });

  it("blames an excluded folder that the failing script names, if the error names no path", async () => {
    const failing = (script: string) =>
      `Traceback (most recent call last):\n  File "/input/${script}", line 2, in <module>\nValueError: No objects to concatenate`;
    assert.equal(
      await advice("failed", failing("fit.py")),
      "Likely, but not certain: data was excluded from the upload. `inputs: data`",
    );
    assert.equal(await advice("failed", failing("log.py")), undefined);
    assert.equal(await advice("failed", failing("fit.py"), { hadSetting: () => true }), undefined);
  });

  it("uploads a module that the shell's PYTHONPATH finds outside the project", async () => {
    const shell = { PYTHONPATH: join(root, "../libs") };
    assert.match(
      `${await advice("failed", "ModuleNotFoundError: No module named 'labkit'", { shell })}`,
      /outside the project\..*inputs: \S+\/libs\/labkit.*env: PYTHONPATH=\/input/,
    );
  });

  it("pipes an answer into a plain command that asks a question", async () => {
    const asked = async (typedCommand: string | undefined) =>
      `${await advice("failed", "EOFError: EOF when reading a line", { typedCommand })}`;
    assert.match(await asked("python a.py"), /`echo y \| python a\.py`$/);
    for (const words of [undefined, "./a.py fit", "'echo y | python a.py'"])
      assert.match(await asked(words), /in the code/);
  });

  it("never offers what the run already had", async () => {
    assert.equal(
      await advice("failed", "No module named 'timm'", {
        hadSetting: ({ name, value }) => name === "with" && value === "timm",
      }),
      undefined,
    );
  });

  it("asks for more memory if the kernel killed any process, but not for more than the market has", async () => {
    const killed = (memoryMiB: number) =>
      advice("failed", "RuntimeError: DataLoader worker exited unexpectedly", {
        spec: { resources: { memoryMiB } },
        incidents: [{ kind: "memory-kill", rank: 0, count: 1 }],
        machines: async () => [{ memoryMiB: 12_000 }] as never,
      });
    assert.match((await killed(64)) ?? "", /`memory: 1Gi`$/);
    assert.match((await killed(8_192)) ?? "", /`memory: 11Gi`$/);
    assert.match((await killed(11_264)) ?? "", /use less memory$/);
  });

  it("does not offer a simulated GPU to code that needs a real one", async () => {
    const machines = async () => [{ gpus: 8, isSimulated: true }] as never;
    assert.match(
      (await advice("failed", "RuntimeError: No CUDA GPUs are available", { machines })) ?? "",
      /use the CPU$/,
    );
  });
});
