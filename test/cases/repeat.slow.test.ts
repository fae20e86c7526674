import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { join } from "node:path";
import { after, describe, it } from "node:test";
import { prepareLightCluster } from "../../devnet/light/src/prepare.ts";
import { defaultCacheDir } from "../../packages/kubernetes/src/layout.ts";
import { scratchFolder, writeFiles } from "../../packages/protocol/test/scratch.ts";
import { reuseCommandProcesses } from "../kit/command-pool.ts";
import { outputHere } from "../kit/in-process.ts";
import { TestMarket } from "../kit/market.ts";
import { enterOwnNetwork } from "./own-internet.ts";
import { MIRROR, startMirror } from "./private-mirror.ts";

const light = { cacheDir: defaultCacheDir(), isolation: "namespaces", onFallback: assert.fail } as const;
await enterOwnNetwork(() => prepareLightCluster({ ...light, images: ["torch"] }));
reuseCommandProcesses();
const wheels = scratchFolder();
await using stack = new AsyncDisposableStack();
const mirror = stack.use(await startMirror(wheels));
const network = stack.use(
  await TestMarket.open({ mode: "light", providers: 2, images: ["torch"], hosts: mirror.hosts }),
);
const opened = stack.move();

/** Adds a wheel to the index. Its module's `VALUE` is its version. */
function publish(name: string, version: string, requires: readonly string[] = []): void {
  const info = `${name}-${version}.dist-info`;
  const needs = requires.map((line) => `Requires-Dist: ${line}\n`).join("");
  const cwd = scratchFolder();
  writeFiles(cwd, {
    [`${name}.py`]: `VALUE = "${version}"\n`,
    [`${info}/METADATA`]: `Metadata-Version: 2.1\nName: ${name}\nVersion: ${version}\n${needs}`,
    [`${info}/WHEEL`]: "Wheel-Version: 1.0\nRoot-Is-Purelib: true\nTag: py3-none-any\n",
    [`${info}/RECORD`]: "",
  });
  const wheel = join(wheels, `${name}-${version}-py3-none-any.whl`);
  execFileSync("python3", ["-m", "zipfile", "-c", wheel, `${name}.py`, info], { cwd });
}

const trainingWith = (name: string): string => `import ${name}, ${name}base
open("model.txt", "w").write(f"{${name}.VALUE} {${name}base.VALUE}")`;

const small = ["--cpu", "1", "--memory", "1Gi", "--storage", "2Gi", "--duration", "10m"];
const index = ["PIP_INDEX_URL", "UV_DEFAULT_INDEX"].flatMap((name) => ["--env", `${name}=${mirror.index}`]);
const taskWith = (fields: object): string =>
  JSON.stringify({ template: "pytorch", duration: "10m", inputs: ["."], network: [MIRROR.host], ...fields });

/** Each way has a package of its own, and gets the project's files and the arguments of `dekuper run`. */
const WAYS: Record<string, (name: string) => [Record<string, string>, string[]]> = {
  requirements: (name) => [{ "requirements.txt": name }, ["--", "python", "train.py"]],
  setup: (name) => [
    { "task.yaml": taskWith({ setup: `pip install ${name}`, command: "python train.py" }) },
    ["task.yaml"],
  ],
  command: (name) => [
    { "task.yaml": taskWith({ command: `pip install ${name} && python train.py` }) },
    ["task.yaml"],
  ],
  unlocked: (name) => [
    {
      "pyproject.toml": `[project]\nname = "study"\nversion = "0"\nrequires-python = ">=3.10"\ndependencies = ["${name}"]\n`,
    },
    ["--", "uv", "run", "train.py"],
  ],
};

describe("a repeat after its project was edited and its packages have newer versions", {
  timeout: 900_000,
  concurrency: 2,
}, () => {
  after(() => opened.disposeAsync());

  for (const [name, way] of Object.entries(WAYS))
    it(`writes the same bytes at another provider: ${name}`, async () => {
      const { user } = await network.consumer();
      const [files, args] = way(name);
      const at = (provider: number): string[] => ["--only", network.provider(provider).name];
      publish(`${name}base`, "1.0");
      publish(name, "1.0", [`${name}base`]);
      user.write({ ...files, "train.py": trainingWith(name) });
      await user.run("run", "--name", name, "--to", "first", ...small, ...index, ...at(0), ...args);
      assert.equal(user.read("first/output/model.txt"), "1.0 1.0");
      assert.match(
        await outputHere(user, "show", name),
        new RegExp(`installed +${name} 1\\.0\\n +${name}base 1\\.0\\n`),
      );

      publish(`${name}base`, "2.0");
      publish(name, "2.0", [`${name}base>=2`]);
      user.write({ "train.py": "raise SystemExit('edited')" });
      const repeat = await user.json("repeat", name, "--to", "second", ...at(1));
      assert.equal(user.read("second/output/model.txt"), user.read("first/output/model.txt"));
      assert.deepEqual(repeat.differences, []);

      if (name !== "requirements") return;
      await user.run("repeat", name, "--rebuild", "--name", "newest", "--to", "third", ...at(1));
      assert.equal(user.read("third/output/model.txt"), "2.0 2.0");
      assert.match(await outputHere(user, "show", name, "newest"), /^package requirements +1\.0 +2\.0$/m);
    });
});
