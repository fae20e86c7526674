/** Tests the packages as users get them: installed into an empty folder, and run with this Node and an older one. */
import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { mkdir, mkdtemp, readdir, readFile, rm, writeFile } from "node:fs/promises";
import { tmpdir } from "node:os";
import { delimiter, dirname, join } from "node:path";
import { after, before, describe, it } from "node:test";
import { promisify } from "node:util";
import { type LocalMarket, startLocalMarket } from "../../frontend/test/local-market.ts";
import { type SimulatedNode, startSimulatedNode } from "../../frontend/test/simulated-node.ts";
import manifest from "../../package.json" with { type: "json" };
import { writeKeyFile } from "../../packages/client/src/account/key-file.ts";
import { spendingKeyOf } from "../../packages/client/src/model/keys.ts";
import { root } from "../lib/run-suite.ts";
import { installNode } from "./user.ts";

const run = promisify(execFile);
const OLDER_NODE = "22.23.3";
/** As ELF numbers them. */
const MACHINES = { amd64: 0x3e, arm64: 0xb7 };
const h100 = { gpus: 8, gpuModel: "H100", vCpus: 64, memoryMiB: 524_288, storageMiB: 512_000, count: 1 };
const inherited = Object.fromEntries(
  Object.entries(process.env).filter(([name]) => !/^(?:npm_(?!config_)|NODE_TEST|DEKUPER_)/.test(name)),
);

describe("the npm packages", () => {
  let folder = "";
  let app = "";
  let market: LocalMarket;
  let provider: SimulatedNode;

  const install = (into: string, ...packages: string[]) =>
    run("npm", ["install", "--no-audit", "--no-fund", "--prefer-offline", ...packages], {
      cwd: into,
      env: inherited,
    });
  const packed = (...names: string[]) =>
    names.map((name) => join(folder, "dist", `${name}-${manifest.version}.tgz`));
  /** Runs `npx dekuper ARGS` in the folder where it is installed. */
  const dekuper = async (args: readonly string[], node = process.execPath) => {
    const path = [dirname(node), process.env.PATH].join(delimiter);
    const env = { ...inherited, PATH: path, DEKUPER_STATE: join(folder, "state"), XDG_CONFIG_HOME: folder };
    const ended = await run("npx", ["dekuper", ...args], { cwd: app, env }).catch((error) => error);
    return { code: ended.code ?? 0, stdout: ended.stdout as string, stderr: ended.stderr as string };
  };

  before(async () => {
    folder = await mkdtemp(join(tmpdir(), "dekuper-packages-"));
    app = join(folder, "app");
    await Promise.all([app, join(folder, "state")].map((path) => mkdir(path)));
    await run(process.execPath, [join(root, "scripts", "pack.ts"), "--to", join(folder, "dist")]);
    await install(
      app,
      ...packed("dekuper", "dekuper-client", "dekuper-project", "dekuper-protocol", "dekuper-tune"),
    );
    market = await startLocalMarket();
    provider = await startSimulatedNode(market, { name: "Test GPUs", machines: [h100] });
    const images = { torch: `localhost/torch@sha256:${"2".repeat(64)}` };
    await writeFile(join(folder, "state", "network.json"), JSON.stringify({ ...market.network, images }));
    await writeFile(join(app, "a.py"), "print('hello')\n");
  });
  after(async () => {
    await provider?.stop();
    await market?.stop();
    await rm(folder, { recursive: true, force: true });
  });

  it("price a script for an H100 under an older Node, and write nothing", async () => {
    const args = ["run", "a.py", "--gpu", "H100", "--dry-run", "--json"];
    const { stdout, stderr, code } = await dekuper(
      args,
      await installNode(OLDER_NODE, join(folder, "older")),
    );
    assert.equal(code, 0, `${stdout}\n${stderr}`);
    const { ratePerHour, provider: name, currency, problem } = JSON.parse(stdout);
    // 2.00 for the GPU, and 0.05 for each of the six vCPUs that its share of the machine has room for.
    assert.deepEqual({ ratePerHour, name }, { ratePerHour: "2300000", name: "Test GPUs" });
    assert.deepEqual(currency, { symbol: "dUSD", decimals: 6 });
    assert.equal(problem.code, "INSUFFICIENT_FUNDS");
    assert.deepEqual((await readdir(app)).sort(), [
      "a.py",
      "node_modules",
      "package-lock.json",
      "package.json",
    ]);
  });

  it("say what is missing for a node and for a local market", async () => {
    const node = await dekuper(["node", "start"]);
    assert.match(node.stderr, /To run a node, install the package @dekuper\/node too/);
    const own = await dekuper(["up"]);
    assert.match(own.stderr, /Only Dekuper's repository can start a local market(?:.|\n)*`npm start`/);
  });

  it("have types that a browser's program compiles with", async () => {
    const program = `import { connect, createMarket, inferTask, type RunOverview } from "@dekuper/client";
export const infer: (request: Parameters<typeof inferTask>[0]) => Promise<{ file: { name: string } }> = inferTask;
export const runs = async (network: unknown, key: string): Promise<readonly RunOverview[]> =>
  (await connect({ network, key })).list();
export const wrong: number = createMarket;\n`;
    await writeFile(join(folder, "app", "page.ts"), program);
    const compiler = join(root, "node_modules", "typescript-7", "bin", "tsc");
    const options = ["--noEmit", "--strict", "--module", "esnext", "--moduleResolution", "bundler"];
    const more = ["--target", "es2024", "--lib", "es2024,dom", "--types", "", "--skipLibCheck", "page.ts"];
    const { stdout } = await run(process.execPath, [compiler, ...options, ...more], { cwd: app }).catch(
      (error) => error,
    );
    assert.match(stdout, /^page\.ts\(5,14\): error TS2322: [^\n]*\n?$/m);
    assert.equal(stdout.match(/error TS/g)?.length, 1, stdout);
  });

  it("run a task by the program in the SDK's README", async () => {
    const [, program = ""] =
      /```ts\n([\s\S]*?)```/.exec(await readFile(join(root, "packages", "client", "README.md"), "utf8")) ??
      [];
    const key = spendingKeyOf(await market.newAccount(50_000_000n));
    const command = "echo from the SDK | tee /output/words";
    const task = {
      template: "batch",
      command,
      resources: { memory: "64Mi", storage: "64Mi", duration: "1m" },
    };
    const files = { "run.ts": program, key: writeKeyFile(key), "task.yaml": JSON.stringify(task) };
    for (const [name, text] of Object.entries(files)) await writeFile(join(app, name), text);
    // Like the file of `npm start`, it vouches for the market's provider.
    const network = { ...market.network, providers: [provider.address] };
    await writeFile(join(app, "network.json"), JSON.stringify(network));
    const deposit = await dekuper(["account", "deposit", "20", "--key", "key", "--yes"]);
    assert.equal(deposit.code, 0, deposit.stderr);
    const { stdout } = await run(process.execPath, ["run.ts"], { cwd: app, env: inherited });
    assert.equal(stdout, "from the SDK\n");
    assert.equal(await readFile(join(app, "result", "output", "words"), "utf8"), stdout);
  });

  it("install globally by the manual's line, as it is written", async () => {
    const page = await readFile(join(root, "docs", "start", "install.md"), "utf8");
    const line = /^npm install --global .*tgz$/m.exec(page)?.[0] ?? assert.fail(page);
    const prefix = join(folder, "global");
    // With only `file` allowed, a path that npm takes for a repository fails without a request.
    const env = { ...inherited, npm_config_prefix: prefix, GIT_ALLOW_PROTOCOL: "file" };
    await run("sh", ["-c", line], { cwd: folder, env: { ...env, npm_config_prefer_offline: "true" } });
    const { stdout } = await run(join(prefix, "bin", "dekuper"), ["--version"], { env });
    assert.equal(stdout.trim(), manifest.version);
  });

  it("add the daemon to the command, with the programs of pods for two architectures", async () => {
    await install(app, ...packed("dekuper-node"));
    const kubeconfig = join(folder, "none");
    const args = [
      "node",
      "doctor",
      "--kubeconfig",
      kubeconfig,
      "--agent-image",
      `a/b@sha256:${"3".repeat(64)}`,
    ];
    const { stderr } = await dekuper(args);
    assert.match(stderr, /none/);
    assert.doesNotMatch(stderr, /PART_MISSING|INTERNAL/);
    // Both start from the bundle, and so need none of the command's modules.
    await rm(join(app, "node_modules", "dekuper", "src", "commands"), { recursive: true });
    assert.match((await dekuper(["node", "start"])).stderr, /CONFIG_INVALID/);
    for (const [architecture, machine] of Object.entries(MACHINES)) {
      const programs = join(app, "node_modules", "@dekuper", "node", "agent", architecture);
      assert.deepEqual((await readdir(programs)).sort(), ["agent", "internet", "python"]);
      for (const program of ["agent", "internet"])
        assert.equal((await readFile(join(programs, program))).readUInt16LE(18), machine);
    }
  });
});
