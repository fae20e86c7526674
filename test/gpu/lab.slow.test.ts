/** A lab of two workstations. The one with the GPUs is also the founder's machine, and its own name resolves to 127.0.1.1. */
import assert from "node:assert/strict";
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { it } from "node:test";
import { enterNewNetwork } from "../kit/own-network.ts";
import { GO, HOLD, smallTask } from "../kit/tasks.ts";
import { until } from "../kit/until.ts";
import { Lan } from "../lab/lan.ts";
import { downloadForLab } from "./downloads.ts";
import { RTX_4090 } from "./driver/cards.ts";
import { useStandInDriver } from "./driver/stand-in.ts";

await useStandInDriver();
await enterNewNetwork(() => downloadForLab(RTX_4090));

it("a lab whose founder's machine is a workstation", { timeout: 3_600_000 }, async (t) => {
  await using lan = new Lan();
  const [gpu1, gpu2, member] = [
    await lan.machine("gpu1"),
    await lan.machine("gpu2"),
    await lan.machine("laptop"),
  ];
  const invite = async (flags: string): Promise<string> =>
    (await gpu1.json(`market invite ${flags}`)).invitation;
  const inProject = (path: string): string => join(member.home, "project", path);
  const task = (...[name, ...rest]: Parameters<typeof smallTask>): string => {
    writeFileSync(inProject(`${name}.yaml`), JSON.stringify(smallTask(name, ...rest)));
    return `dekuper --yes run ${name}.yaml`;
  };
  const { invitation } = await gpu1.json("--yes market create lab --host gpu1.example.org --no-app");
  await gpu1.run(`dekuper --yes node join ${invitation}`);
  await gpu2.run(`DEKUPER_REAL_GPUS=none dekuper --yes node join ${await invite("--node")}`);
  await member.run(`dekuper --yes market join ${await invite("--name student --credits 100")}`);

  await t.test("gives a typed command on a real card a CUDA torch", async () => {
    writeFileSync(inProject("train.py"), 'import torch\nprint("torch has CUDA", torch.version.cuda)\n');
    assert.match(
      await member.run("dekuper --yes run --gpu 1 --wait -- python train.py"),
      /torch has CUDA 13\.0/,
    );
  });

  await t.test("connects the workers of both workstations", async () => {
    const script = `if [ $NODE_RANK = 0 ]; then sleep 600 | nc -l -p 7000 > /tmp/heard & until grep 42 /tmp/heard; do sleep 1; done
      else until echo heard $((6 * 7)) | nc worker-0 7000; do sleep 1; done; fi`;
    assert.match(await member.run(task("mesh", script, { providers: 2, workers: 2 })), /heard 42/);
  });

  await t.test("keeps tasks out of its network, and still has managed runs", async () => {
    const targets = [`${gpu1.address}:4002`, `${gpu2.address}:4002`];
    for (const target of targets) await member.run(`: < /dev/tcp/${target.replace(":", "/")}`);
    const script = `set +e; proxy=$(echo \${HTTPS_PROXY#*//} | tr :/ '  '); for target in ${targets.join(" ")}; do
      (printf 'GET / HTTP/1.0\\r\\n\\r\\n'; sleep 2) | timeout 5 nc $(echo $target | tr : ' ')
      (printf 'CONNECT %s HTTP/1.1\\r\\nHost: %s\\r\\n\\r\\n' $target $target; sleep 2) | timeout 5 nc $proxy; done; true`;
    const said = await member.run(task("outside", script, { network: ["*"] }));
    assert.deepEqual([...new Set(said.match(/(?<=HTTP\/1\.\d )\d{3}/g))], ["403"], said);
    assert.match(
      await member.run(`${task("managed", "true")} --managed`),
      /The command succeeded.*with a controller at gpu\d/,
    );
  });

  await t.test("lets a member reach a run while the founder's machine is off", async () => {
    await gpu1.run("dekuper --yes node drain");
    await using run = member.start(
      `exec ${task("long", `echo begun; ${HOLD}; echo 7 > $CHECKPOINT_DIR/step; echo saved; sleep 600`)}`,
    );
    await run.until(/^begun$/m);
    await gpu1.cutPower();
    assert.match(await member.run("dekuper logs long"), /begun.*chain is down/);
    await member.run(`dekuper shell long -- sh -c 'touch ${GO}'`);
    await run.until(/^saved$/m);
    await until(
      "the checkpoint",
      async () => (await member.start("dekuper fetch long --checkpoint --to saved").ended) === 0,
    );
    assert.equal(readFileSync(inProject("saved/output/step"), "utf8"), "7\n");
  });
});
