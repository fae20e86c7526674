import { deepEqual, doesNotMatch, equal, match, ok, rejects } from "node:assert/strict";
import { randomBytes } from "node:crypto";
import { existsSync, readFileSync, realpathSync, rmSync, symlinkSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { describe, it } from "node:test";
import { DekuperError } from "@dekuper/protocol";
import { toHex } from "viem";
import { scratchFolder } from "../../../../protocol/test/scratch.ts";
import { inputDigestsOf } from "../../../src/lease/upload/changed-inputs.ts";
import { newSpendingKey } from "../../../src/model/keys.ts";
import {
  archivePath,
  keepArchive,
  openArchive,
  shareableArchiveOf,
} from "../../../src/node/provenance/archive.ts";
import { writeRecordFiles } from "../../../src/node/provenance/record-files.ts";
import { prepareRepeat, type RepeatOptions } from "../../../src/node/provenance/repeat.ts";
import { resultFiles } from "../../../src/node/result-files.ts";
import { loadTask } from "../../../src/node/task-file.ts";
import { newRecord } from "../../../src/run/phase.ts";
import { differencesOf } from "../../../src/run/provenance/describe.ts";
import { repeatableRunOf } from "../../../src/run/provenance/read.ts";
import { concealRecord } from "../../../src/run/secrets.ts";
import { storedTaskOf } from "../../../src/run/stored-task.ts";
import { describeSetup } from "../../../src/task/preview.ts";
import { isSameWork } from "../../../src/task/same-work.ts";
import type { PreparedTask } from "../../../src/task/task.ts";
import { aNetwork } from "../../builders.ts";
import { newHome, Project } from "../../project-folder.ts";

newHome();
const TOKEN = `hf_${"a1B2".repeat(9)}`;
const ID = toHex(1, { size: 32 });
const settings = { network: aNetwork(), token: { symbol: "USDC", decimals: 6 }, key: newSpendingKey() };
const LARGE = 17 * 2 ** 20;

function repository(fields: string, files: Record<string, string | Uint8Array> = {}): Project {
  const task = `name: fit\ntemplate: batch\nduration: 1m\ncommand: sh fit.sh\ninputs: [.]\n`;
  const own = new Set(fields.match(/^\w+/gm));
  const usual = task.split("\n").filter((line) => !own.has(line.split(":")[0] ?? ""));
  const project = new Project({
    "task.yaml": usual.join("\n") + fields,
    "fit.sh": "echo 1\n",
    ...files,
  } as never);
  project.git("init", "--initial-branch=main");
  project.git("add", "--all");
  project.git("commit", "--message", "First");
  return project;
}

/** Does what a launch and a delivery do with a project's task, and returns ways to repeat that run. */
async function launched(
  project: Project,
  shell: Record<string, string> = {},
  inventory?: object,
  outside: string[] = [],
) {
  const [state, folder] = [scratchFolder(), scratchFolder()];
  const path = join(realpathSync(project.folder), "task.yaml");
  const access = { typed: { variables: Object.keys(shell), inputs: outside } };
  const task = await loadTask({ ...settings, path, env: shell, access });
  const archived = {
    ...task,
    written: task.written && { ...task.written, archive: await keepArchive(state, task) },
  };
  const inputs = task.inputs && { ...(await task.inputs.sealed()), files: await inputDigestsOf(task.inputs) };
  const run = {
    taskId: ID,
    leases: [],
    spec: task.spec,
    secrets: task.secrets,
    inputs: inputs && { content: inputs.content, files: inputs.files },
  };
  const fields = {
    id: ID,
    consumer: settings.key.account.address,
    name: "fit",
    createdAt: 0,
    origin: { file: path },
  };
  const open = newRecord({ ...fields, task: storedTaskOf(archived, ID), run, inventory } as never);
  const record = await concealRecord({ ...open, isClosed: true }, settings.key);
  const provenance = repeatableRunOf(record) ?? (undefined as never);
  await writeRecordFiles(state, folder, provenance);

  const account = { access: () => ({ key: settings.key, market: { network: settings.network } }) } as never;
  const repeat = async (isOwn: boolean, options: RepeatOptions = {}, env = shell): Promise<PreparedTask> => {
    const find = async (): Promise<never> => {
      if (isOwn) return { id: ID, name: "fit", leases: [], record } as never;
      throw new DekuperError("NOT_FOUND", "There is no such run.");
    };
    await using found = await prepareRepeat({ account, state, find }, isOwn ? "fit" : folder, options);
    const file = { ...found.file, name: "fit" };
    const loaded = await loadTask({
      ...settings,
      path: found.path,
      file,
      env,
      access: { typed: found.typed },
    });
    await loaded.inputs?.sealed();
    const archive = await keepArchive(state, loaded);
    return { ...loaded, written: loaded.written && { ...loaded.written, archive } };
  };
  return {
    ...{ task, record, provenance, folder, state },
    repeat: (options?: RepeatOptions, env?: typeof shell) => repeat(true, options, env),
    repeatElsewhere: (options?: RepeatOptions, env?: typeof shell) => repeat(false, options, env),
    /** Edits the result folder's record. */
    forge(change: (run: { task: { file: Record<string, unknown> } } & Record<string, unknown>) => void) {
      const run = JSON.parse(readFileSync(join(folder, "record/run.json"), "utf8"));
      change(run);
      writeFileSync(join(folder, "record/run.json"), JSON.stringify(run));
    },
  };
}

const gapsOf = ({ warnings = [] }: PreparedTask): string =>
  warnings.flatMap(({ kind, message }) => (kind === "not-restored" ? message : [])).join("\n");

describe("the record of a run", () => {
  it("has its commit, and the uploaded or deleted files that differ from it", async () => {
    const project = repository("", {
      "gone.py": "",
      "same.py": "",
      ".gitignore": "ignored\n",
      ".dekuperignore": "notes\n",
    });
    project.write({ "fit.sh": "echo 2\n", "new/é x.py": "", ignored: "", notes: "" });
    rmSync(join(project.folder, "gone.py"));
    const { provenance, folder } = await launched(project);
    deepEqual(provenance.git, {
      commit: project.git("rev-parse", "HEAD").trim(),
      branch: "main",
      changes: [
        { path: "fit.sh", kind: "modified" },
        { path: "gone.py", kind: "deleted" },
        { path: "new/é x.py", kind: "added" },
      ],
      changeCount: 3,
    });
    match(readFileSync(join(folder, "record/changes.diff"), "utf8"), /^-echo 1\n\+echo 2$/m);
  });

  it("is never among the files that are copied to output.to", async () => {
    const { folder } = await launched(repository(""));
    ok(existsSync(join(folder, "record/files.zip")));
    deepEqual(await resultFiles(folder), []);
  });

  it("has no secret, but a setting that only looks random", async () => {
    const fields = `command: sh fit.sh --token ${TOKEN}\nenv: { API_KEY: , EXPERIMENT: q7x9k2m4p8z1 }`;
    const { record, provenance, repeat } = await launched(repository(fields), { API_KEY: "swordfish99" });
    doesNotMatch(JSON.stringify([record, provenance]), /a1B2|swordfish/);
    deepEqual([provenance.env.API_KEY, provenance.env.EXPERIMENT], [null, "q7x9k2m4p8z1"]);
    await rejects(repeat(), { code: "ENV_MISSING", hint: /--env MASKED_IN_COMMAND_1=VALUE/ });
    const { spec } = await repeat({ secrets: { MASKED_IN_COMMAND_1: TOKEN } }, { API_KEY: "rotated-99" });
    deepEqual(
      [spec.command.at(-1), spec.env.API_KEY, spec.env.EXPERIMENT],
      [`sh fit.sh --token ${TOKEN}`, "rotated-99", "q7x9k2m4p8z1"],
    );
  });

  it("carries the project's code, and only its owner's machine keeps the rest", async () => {
    const outside = join(realpathSync(scratchFolder({ "cohort.py": "private" })), "cohort.py");
    const inputs = `inputs: [., data/patients.csv, conf/local.yaml, notes.py, { from: ${outside}, to: cohort.py }]`;
    const project = repository(`${inputs}\nenvFile: .env`, {
      ...{ "labels.csv": "committed", "db.yaml": "", "site.yaml": "" },
      ".dekuperignore": "notes.py\n",
    });
    project.git("update-index", "--skip-worktree", "db.yaml");
    const names = [
      "data/patients.csv",
      "conf/local.yaml",
      "notes.py",
      "export.jsonl",
      "db.yaml",
      "site.yaml",
    ];
    project.write({
      ...Object.fromEntries(names.map((name) => [name, "private"])),
      ...{
        ".gitignore": "data/\n.env\nsite.yaml\n",
        "conf/.gitignore": "local.*\n",
        ".env": "WARD=private\n",
      },
      ...{ "fit.sh": "echo 2\n", "new.py": "" },
    });
    const { task, folder, state, repeat, repeatElsewhere } = await launched(project, {}, undefined, [
      outside,
    ]);
    const heldIn = async (path: string) =>
      (await openArchive(path)).files.flatMap(({ path, sha256 }) =>
        sha256 && !/ignore$/.test(path) ? path : [],
      );
    const code = ["fit.sh", "labels.csv", "new.py"];
    deepEqual(await heldIn(join(folder, "record/files.zip")), code);
    for (const name of ["run.json", "changes.diff"])
      doesNotMatch(readFileSync(join(folder, "record", name), "utf8"), /\bprivate\b/);

    const copy = scratchFolder(Object.fromEntries([...names, "cohort.py"].map((name) => [name, "private"])));
    rmSync(project.folder, { recursive: true });
    const again = await repeat();
    ok(await isSameWork(task, again));
    const { bytes } = await shareableArchiveOf(archivePath(state, again.written?.archive ?? ""));
    deepEqual(await heldIn(join(scratchFolder({ "again.zip": bytes } as never), "again.zip")), code);
    deepEqual(again.written?.privateVariables, ["WARD"]);
    await rejects(repeatElsewhere({ files: copy }), /WARD/);
  });

  it("differs from another by its settings, files and packages", async () => {
    const project = repository("env: { RATE: 1 }");
    const packages = (version: string) => ({ packages: [{ name: "einops", version, manager: "pip" }] });
    const one = await launched(project, {}, packages("1"));
    project.write({
      "fit.sh": "echo 2\n",
      "task.yaml": readFileSync(join(project.folder, "task.yaml"), "utf8").replace("RATE: 1", "SEED: 7"),
    });
    const other = await launched(project, {}, packages("2"));
    deepEqual(
      differencesOf(one.provenance, other.provenance).map(({ kind, name }) => `${kind} ${name}`),
      [
        "setting commit",
        "setting uploads",
        "variable RATE",
        "variable SEED",
        "file fit.sh",
        "package einops",
      ],
    );
  });
});

describe("a repeat", () => {
  it("does the same work after the project is gone, and publishes nothing", async () => {
    const project = repository("env: { RATE: 0.1 }\nworkers: 2", { "lib/a.py": "a", "empty/.gitkeep": "" });
    project.link("latest.py", "lib/a.py");
    const { task, repeat, repeatElsewhere, forge } = await launched(project);
    rmSync(project.folder, { recursive: true });
    forge((run) =>
      Object.assign(run.task.file, {
        output: { to: "s3://theirs/x" },
        notify: "https://example.org/x",
        inputs: [{ from: "/etc" }],
      }),
    );
    for (const again of [await repeat(), await repeatElsewhere()]) {
      ok(await isSameWork(task, again));
      deepEqual([gapsOf(again), again.copyTo, again.notify], ["", undefined, undefined]);
    }
  });

  it("pins what the run installed, and says what it cannot pin", async () => {
    const packages = [
      { name: "torch", version: "2.6.0", manager: "pip" },
      { name: "einops", version: "0.8.0", manager: "pip", isAdded: true },
      { name: "kit", version: "1", manager: "pip", isAdded: true, url: "git+https://example.org/kit@abc" },
      { name: "study", version: "0", manager: "pip", isAdded: true, url: "file:///input" },
      { name: "ffmpeg", version: "7", manager: "apt", isAdded: true },
    ];
    const { repeat, provenance } = await launched(
      repository("setup: uv pip install einops\nvolumes: { notes: /notes }"),
      {},
      { packages },
    );
    const again = await repeat();
    equal(again.spec.env._DEKUPER_PINS, "einops==0.8.0\nkit @ git+https://example.org/kit@abc");
    const repeated = { ...provenance, setup: describeSetup(again) };
    deepEqual(differencesOf(provenance, repeated), []);
    match(gapsOf(again), /volume notes.*\napt would install today's/);
    equal((await repeat({ rebuild: true })).spec.env._DEKUPER_PINS, undefined);
  });

  it("asks about a package from a clone whose commit is unknown", async () => {
    const kit = { name: "kit", version: "1", manager: "pip", isAdded: true, url: "file:///input/src/kit" };
    const project = repository("setup: pip install -e git+https://example.org/kit.git#egg=kit");
    const gapsWith = async (one: object) =>
      gapsOf(await (await launched(project, {}, { packages: [one] })).repeat());
    match(await gapsWith(kit), /no commit of kit/);
    equal(await gapsWith({ ...kit, commit: "a".repeat(40) }), "");
  });

  it("has the time and the budget that extensions gave the run", async () => {
    const { record } = await launched(repository("budget: 1"));
    const wishes = [{ id: "a", kind: "extend", seconds: 600, budget: "2500000", settledAt: 1 }] as const;
    const { file } = repeatableRunOf({ ...record, budget: { amount: "1000000" }, wishes })?.task ?? {};
    deepEqual([file?.resources.duration, file?.budget], ["660s", "2.5"]);
  });

  it("takes only its secrets from today's env file", async () => {
    const project = repository("envFile: .env", { ".env": `RATE=1\nHF_TOKEN_2=${TOKEN}\n` });
    const { repeat } = await launched(project);
    project.write({ ".env": `RATE=2\nMORE=1\nHF_TOKEN_2=${TOKEN}z\n` });
    const { RATE, MORE, HF_TOKEN_2 } = (await repeat()).spec.env;
    deepEqual([RATE, MORE, HF_TOKEN_2], ["1", undefined, `${TOKEN}z`]);
  });

  it("takes a large file from the commit, and never follows a symlink that has replaced one", async () => {
    const project = repository("", { "tracked.bin": randomBytes(LARGE) });
    project.write({ "loose.bin": randomBytes(LARGE) } as never);
    const { task, repeat } = await launched(project);
    project.write({ "tracked.bin": "edited" });
    ok(await isSameWork(task, await repeat()));
    rmSync(join(project.folder, "loose.bin"));
    symlinkSync(join(scratchFolder({ key: "private" }), "key"), join(project.folder, "loose.bin"));
    match(gapsOf(await repeat()), /does not hold loose.bin, so the repeat would start without/);
  });
});

describe("a colleague's result folder", () => {
  it("gets none of the user's variables, env files or projects without approval", async () => {
    const { repeatElsewhere, forge } = await launched(repository(""));
    const shell = { HF_TOKEN: TOKEN, DEKUPER_STATE: scratchFolder() };
    forge((run) =>
      Object.assign(run.task.file, {
        envFile: [join(scratchFolder({ ".env": "A=1" }), ".env")],
        env: ["HF_TOKEN"],
        project: "mine",
      }),
    );
    await rejects(repeatElsewhere({}, shell), {
      code: "NOT_ALLOWED",
      message: /^(?!.*\.env).*HF_TOKEN.*mine/s,
    });
  });

  it("gets a file from --files only if it has its digest", async () => {
    const data = randomBytes(LARGE);
    const { task, repeatElsewhere } = await launched(repository("", { "data.bin": data }));
    const mine = await repeatElsewhere({ files: scratchFolder({ "data.bin": data.toReversed() }) });
    deepEqual(
      mine.inputs?.files.map(({ path }) => path),
      ["fit.sh"],
    );
    match(gapsOf(mine), /data.bin/);
    ok(await isSameWork(task, await repeatElsewhere({ files: scratchFolder({ "data.bin": data }) })));
  });

  it("cannot allow its own gaps, or put options among its versions", async () => {
    const { repeatElsewhere, forge } = await launched(repository("setup: 'true'"));
    const packages = [
      { name: "--index-url", version: "1", manager: "pip", isAdded: true },
      { name: "a", version: "1\n-e .", manager: "pip", isAdded: true },
    ];
    forge((run) => (Object.assign(run, { packages }).task.file.allow = ["not-restored"]));
    const { spec, allow = [] } = await repeatElsewhere();
    deepEqual([spec.env._DEKUPER_PINS, allow.includes("not-restored")], [undefined, false]);
  });

  it("is refused with the cause if it is damaged or too new", async () => {
    const { repeatElsewhere, forge, folder } = await launched(repository(""));
    const archive = join(folder, "record/files.zip");
    writeFileSync(archive, readFileSync(archive).subarray(0, 100));
    await rejects(repeatElsewhere(), { code: "PATH_INVALID", message: /files.zip/ });
    forge((run) => Object.assign(run, { version: 2 }));
    await rejects(repeatElsewhere(), { code: "PATH_INVALID", message: /a newer release/ });
  });
});
