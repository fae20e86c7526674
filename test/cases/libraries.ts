import assert from "node:assert/strict";
import { cpSync, existsSync, globSync, mkdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { it } from "node:test";
import type { Run } from "../../packages/client/src/model/run.ts";
import { followGuide } from "../end-to-end/guides.ts";
import { killWorker } from "../kit/faults.ts";
import { until } from "../kit/until.ts";
import { consumerAt, type testByCommand } from "./by-command.ts";
import { INDEX } from "./mirrors.ts";

/** The training shares two cores with others. Its threads would spend most of the time in waiting for each other. */
const VARIABLES = [`UV_DEFAULT_INDEX=${INDEX}`, "OMP_NUM_THREADS=1"];
const ENV_FLAGS = VARIABLES.flatMap((variable) => ["--env", variable]);

/** Other people's packages and a real model, from the tests' own index and hub. */
export const testLibraries: typeof testByCommand = (network, servers) => {
  const { state } = network;
  const aConsumer = async (name: string) => {
    const env = { DEKUPER_TASK_FLAGS: JSON.stringify({ env: VARIABLES }) };
    mkdirSync(state.path(name));
    const user = (await consumerAt(network, servers)).user.with({ env, project: state.path(name) });
    return { env: user.env, cwd: user.project, dekuper: (...args: string[]) => user.start(...args, "--yes") };
  };

  it("tunes a real model with examples/fine-tune, over the loss of its pod", async () => {
    const { cwd, dekuper } = await aConsumer("tuning");
    cpSync(join(import.meta.dirname, "../../examples/fine-tune"), cwd, { recursive: true });
    const flags = [...ENV_FLAGS, "--env", "STEPS=100000", "--to", "got"];
    const run = dekuper("run", "task.yaml", ...flags);
    const saved = () => globSync("got/output/checkpoints/*/trainer_state.json", { cwd }).length > 0;
    await until("a checkpoint is here", () => saved() || run.child.exitCode !== null);
    const [{ taskId, leases }] = JSON.parse(await dekuper("list", "--json").output());
    await killWorker(network, { taskId, leases: [{ ...leases[0], workers: 1 }] } as unknown as Run, 0);
    await run.until(/resuming from[\s\S]*\{'loss'[\s\S]*\{'loss'/);
    await dekuper("stop", "fine-tune").output();
    await run.ended;
    const log = run.stdout();
    assert.match(log, /^Installed \d+ packages/m);
    const [before = [], after = []] = log
      .split(/^resuming from checkpoints\/checkpoint-\d+$/m)
      .map((text) => [...text.matchAll(/^\{'loss': '([\d.]+)'/gm)].map(([, loss]) => Number(loss)));
    assert.ok(after.length >= 2 && Math.max(...after) < (before[0] ?? 0), log);
    assert.match(await dekuper("show").output(), /loss/);
  });

  it("runs a notebook as a job, and opens JupyterLab with one command", async (t) => {
    const { cwd, dekuper, env } = await aConsumer("lab");
    await followGuide("guides/notebooks.md", cwd, env);
    assert.match(readFileSync(join(cwd, "done/log"), "utf8"), /^#008080$/m);
    assert.match(readFileSync(join(cwd, "done/output/colour.ipynb"), "utf8"), /#008080\\n/);

    const open = async () => {
      const lab = dekuper("notebook", "--port", "0", "--to", "saved", "--env", `UV_DEFAULT_INDEX=${INDEX}`);
      t.after(() => lab.child.kill());
      await lab.until(/lab\?token=\w+\n/);
      const { origin, search } = new URL(lab.stdout().trim());
      return { lab, origin, search };
    };
    const { lab, origin, search } = await open();
    t.after(() => dekuper("stop", "notebook", "--now").ended);
    assert.equal((await fetch(`${origin}/api/contents`)).status, 403);
    assert.match(await (await fetch(`${origin}/lab${search}`)).text(), /JupyterLab/);
    assert.match(await (await fetch(`${origin}/api/contents${search}`)).text(), /colour\.ipynb/);
    const body = JSON.stringify({ type: "file", format: "text", content: "an idea" });
    assert.ok((await fetch(`${origin}/api/contents/notes.txt${search}`, { method: "PUT", body })).ok);
    assert.match(await dekuper("stats", "notebook").output(), /GPU MEMORY\nworker-0 .* 0% /);
    lab.child.kill("SIGINT");
    await lab.ended;
    assert.equal((await open()).search, search);
    assert.equal(JSON.parse(await dekuper("list", "--json").output()).length, 2);
    await until("the file is back", () => existsSync(join(cwd, "saved/output/notes.txt")));
  });
};
