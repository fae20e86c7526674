/** What a lab does about wasted GPUs. Cards on the stand-in driver never have any load. */
import assert from "node:assert/strict";
import { existsSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import type { TestContext } from "node:test";
import { until } from "../kit/until.ts";
import type { Machine } from "./lan.ts";
import { as } from "./members.ts";

/** Its sixth, the notice, is longer than the time between a shell's requests for alerts. */
const RELEASE_AFTER_SECONDS = 96;
const MACHINE = "--gpu 1 --cpu 1 --memory 256Mi --storage 256Mi --image busybox";

/** Both cards of the workstation must be free, and ada, bo and cy members on the laptop. */
export async function releaseIdleShell(t: TestContext, workstation: Machine, laptop: Machine): Promise<void> {
  await workstation.run(`echo 'releaseIdleAfter: ${RELEASE_AFTER_SECONDS}' >> ~/node/node.yaml`);
  const openShell = async (member: string) => {
    const line = as(member, `shell ${MACHINE} --yes --wait --to ~/result-${member}`);
    const shell = laptop.start(`mkdir ~/of-${member}; cd ~/of-${member}; git init -q; ${line}`, {
      hasTerminal: true,
    });
    await shell.until(/[#$] /);
    shell.type("echo notes > /output/notes.txt; echo open $((6 * 7))\n");
    await shell.until(/open 42/);
    return shell;
  };
  // The one in use is the older, which would otherwise go first.
  await using used = await openShell("bo");
  const typing = setInterval(() => used.type(" "), 5_000);
  t.after(() => clearInterval(typing));
  await using forgotten = await openShell("ada");
  const board = () => laptop.run(as("cy", "gpus"));
  await until("both loads are known", async () => / 1 0% .* 1 0% /.test(await board()), {
    intervalMs: 10_000,
  });

  const task = {
    image: "busybox",
    command: "echo begun; sleep 600",
    resources: { gpu: 1, cpu: 1, memory: "256Mi", storage: "256Mi", duration: "20m" },
    minUtilization: { percent: 10, window: "1m" },
  };
  writeFileSync(join(laptop.home, "project/job.yaml"), JSON.stringify(task));
  await using waiting = laptop.start(as("cy", "run job.yaml --yes --wait"));
  await forgotten.until(/neither load nor input for 1m 36s, and somebody waits/);
  await waiting.until(/^begun$/m);
  await forgotten.until(/stopped by its provider/);
  assert.match(await laptop.run(as("ada", "show shell")), /neither load nor input, and somebody was waiting/);
  await until("the files are back", () => existsSync(join(laptop.home, "result-ada/output/notes.txt")));
  assert.equal(readFileSync(join(laptop.home, "result-ada/output/notes.txt"), "utf8"), "notes\n");

  const said = await waiting.said(143);
  assert.match(said, /stopped by its provider: a GPU had stayed below.*warning: A GPU stays below 10% load/);
  assert.match(await board(), /gpu1 bo 1 0% /);
  assert.doesNotMatch(used.stdout(), /somebody waits/);
  await laptop.run(`cd ~/of-bo; ${as("bo", "stop shell --yes")}`);
}
