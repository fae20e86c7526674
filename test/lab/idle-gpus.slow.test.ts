/** A lab whose only workstation has two cards on the stand-in driver, which never have any load. */
import assert from "node:assert/strict";
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { it } from "node:test";
import { defaultCacheDir, prepareCluster } from "@dekuper/kubernetes";
import { bundleCommand } from "../../packages/provision/src/checkout.ts";
import { ensureGeth } from "../../packages/provision/src/geth.ts";
import { useStandInDriver } from "../gpu/driver/stand-in.ts";
import { enterNewNetwork } from "../kit/own-network.ts";
import { until } from "../kit/until.ts";
import { Lan } from "./lan.ts";

await enterNewNetwork(async () => {
  await useStandInDriver();
  await bundleCommand(undefined);
  await Promise.all([prepareCluster({ cacheDir: defaultCacheDir(), images: ["busybox"] }), ensureGeth()]);
});

/** Its sixth, the notice, is longer than the time between a shell's requests for alerts. */
const RELEASE_AFTER_SECONDS = 96;
const MACHINE = "--gpu 1 --cpu 1 --memory 256Mi --storage 256Mi --image busybox";

it("a lab releases an idle shell for a waiting run, and keeps one in use", {
  timeout: 1_200_000,
}, async (t) => {
  await using lan = new Lan();
  const [workstation, laptop] = [await lan.machine("gpu1"), await lan.machine("laptop")];
  const as = (member: string, words: string): string =>
    `DEKUPER_STATE=~/${member} XDG_CONFIG_HOME=~/${member}/config dekuper --yes ${words}`;
  const { invitation } = await workstation.json(
    "market create lab --host gpu1.example.org --images busybox,agent --no-app --yes",
  );
  await workstation.run(`dekuper node join ${invitation} --yes`);
  await workstation.run(`echo 'releaseIdleAfter: ${RELEASE_AFTER_SECONDS}' >> ~/node/node.yaml`);
  for (const member of ["ada", "bo", "cy"]) {
    const invited = await workstation.json(`market invite --name ${member} --credits 100`);
    await laptop.run(as(member, `market join ${invited.invitation}`));
  }
  const openShell = async (member: string) => {
    const line = as(member, `shell ${MACHINE} --wait --to ~/result-${member}`);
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
    intervalMs: 2_000,
  });

  const task = {
    image: "busybox",
    command: "echo begun; sleep 600",
    resources: { gpu: 1, cpu: 1, memory: "256Mi", storage: "256Mi", duration: "20m" },
    minUtilization: { percent: 10, window: "1m" },
  };
  writeFileSync(join(laptop.home, "project/job.yaml"), JSON.stringify(task));
  await using waiting = laptop.start(as("cy", "run job.yaml --wait"));
  await forgotten.until(/neither load nor input for 1m 36s, and somebody waits/);
  await waiting.until(/^begun$/m);
  await forgotten.until(/stopped by its provider/);
  assert.match(await laptop.run(as("ada", "show shell")), /neither load nor input, and somebody was waiting/);
  await until(
    "the files are back",
    async () => (await laptop.start("test -e ~/result-ada/output/notes.txt").ended) === 0,
  );
  assert.equal(readFileSync(join(laptop.home, "result-ada/output/notes.txt"), "utf8"), "notes\n");

  const said = await waiting.said(143);
  assert.match(said, /stopped by its provider: a GPU had stayed below.*warning: A GPU stays below 10% load/);
  assert.match(await board(), /gpu1 bo 1 0% /);
  assert.doesNotMatch(used.stdout(), /somebody waits/);
});
