import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { mkdtemp, rm, writeFile } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { after, describe, it } from "node:test";
import { restartDaemon } from "../kit/faults.ts";
import { TestMarket } from "../kit/market.ts";
import { until } from "../kit/until.ts";
import { enterOwnNetwork } from "./own-internet.ts";
import { MIRROR, startMirror } from "./private-mirror.ts";

await enterOwnNetwork();
await using stack = new AsyncDisposableStack();
const folder = await mkdtemp(join(tmpdir(), "dekuper-wheels-"));
stack.defer(() => rm(folder, { recursive: true }));
execFileSync("python3", [join(import.meta.dirname, "fresh-clone/make_wheels.py")], { cwd: folder });
const REPOSITORY = `git init -q code && cd code && echo cloned > note && git add . &&
  git -c user.name=me -c user.email=me@example.org commit -qm first && git update-server-info`;
execFileSync("sh", ["-c", REPOSITORY], { cwd: join(folder, "wheels") });
const mirror = stack.use(await startMirror(join(folder, "wheels")));
const network = stack.use(await TestMarket.open({ providers: 1, images: ["busybox", "torch"] }));
const opened = stack.move();

const ADVICE = "such as wheels, or ask the provider to name the host in `internet.privateHosts`";
const install = `python3 -m pip install --retries 0 --index-url ${mirror.index} --target /tmp/pip tinyloss`;
const usual = { template: "pytorch", cpu: 1, memory: "256Mi", storage: "256Mi", duration: "5m" };

async function warningsFor(task: object): Promise<string> {
  const file = join(folder, "task.yaml");
  await writeFile(file, JSON.stringify({ ...usual, command: "true", ...task }));
  const plan = network.user.start("plan", file, "--json");
  await plan.output();
  const { warnings } = JSON.parse(plan.stdout()) as { warnings: { kind: string; message: string }[] };
  return warnings.find(({ kind }) => kind === "unreachable-host")?.message ?? "";
}

async function logOf(script: string, hosts: readonly string[]): Promise<string> {
  const more = { template: "pytorch", network: hosts };
  const run = await network.start({ script, more, resources: { memory: "512Mi", storage: "256Mi" } });
  return (await network.result(run)).log;
}

describe("a package mirror at a private address", { timeout: 900_000 }, () => {
  after(() => opened.disposeAsync());

  it("is closed by default: the plan says so, and the log gives the same advice", async () => {
    // An offer does not wait for a slow look-up.
    for (const task of [{ network: [MIRROR.host] }, { network: "*", setup: install }])
      await until("the plan's warning", async () => {
        const warning = await warningsFor(task);
        return warning.includes(`provider1 cannot reach ${MIRROR.host}`) && warning.includes(ADVICE);
      });
    const log = await logOf(`${install} || echo failed`, [MIRROR.host]);
    assert.match(
      log,
      /^dekuper: network: mirror.example.net leads to 10.77.0.80, which tasks may not reach/m,
    );
    assert.ok(log.includes(ADVICE) && /^failed$/m.test(log), log);
  });

  it("serves pip, uv and git once the provider names it, on that port and for tasks that allow it", async () => {
    const provider = network.record.providers[0] ?? assert.fail();
    await restartDaemon(network, provider, { DEKUPER_ORACLE_INTERNET: JSON.stringify(mirror.hosts) });
    assert.equal(await warningsFor({ network: "*", setup: install }), "");
    const get = (url: string) => `python3 -c 'import urllib.request as u; u.urlopen("${url}")' 2>/dev/null`;
    const log = await logOf(
      `set -e; ${install}
      uv pip install --system --index-url ${mirror.index} --target /tmp/uv tinyloss
      for by in pip uv; do PYTHONPATH=/tmp/$by python3 -c "import tinyloss; print('$by', tinyloss.VALUE)"; done
      git clone -q https://${MIRROR.host}/code/.git /tmp/code; cat /tmp/code/note
      ${get(`https://${MIRROR.host}:8443/simple/tinyloss/`)} || echo no other port
      ${get(`https://${MIRROR.address}/simple/tinyloss/`)} || echo not by address`,
      ["*"],
    );
    for (const line of ["pip 0.25", "uv 0.25", "cloned", "no other port", "not by address"])
      assert.ok(log.split("\n").includes(line), `${line} is missing in:\n${log}`);
    assert.match(log, /^dekuper: network: 10.77.0.80 leads to/m);
    const other = await logOf(`${get(mirror.index)} || echo "trusts: $PIP_CERT."`, ["files.example.org"]);
    assert.match(other, /^dekuper: network: mirror.example.net is not in the task's network$/m);
    assert.match(other, /^trusts: \.$/m);
  });
});
