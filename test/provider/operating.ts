/** Types the lines of install.md and operate.md of docs/providers, for a node of two H100 that sells already and has had one run. */
import assert from "node:assert/strict";
import { mkdirSync, readdirSync, readFileSync, rmSync, statSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import type { TestContext } from "node:test";
import { createMarket } from "@dekuper/client";
import { type Address, zeroAddress } from "viem";
import type { ImagesFile } from "../../scripts/images/images-file.ts";
import type { Program } from "../kit/program.ts";
import { until } from "../kit/until.ts";
import { root } from "../lib/run-suite.ts";
import { CAMPUS_RPC, startCampusProxy } from "./campus-proxy.ts";
import type { Campus } from "./campuses.ts";
import { blocksOf, type Party } from "./party.ts";

export interface Operation {
  readonly provider: Party;
  readonly campus: Campus;
  readonly consumer: Party;
  /** The address of the market's other node, which the daemon keeps dialling. */
  readonly fellow: string;
  readonly images: ImagesFile;
  /** On the loopback address. It must answer under any host name, which geth itself does not. */
  readonly rpcUrl: string;
  /** The file with the authority of the market's registry and RPC. */
  readonly certificate: string;
}

const UPGRADE = "helm upgrade dekuper CHART -n dekuper-system --reset-then-reuse-values --wait";
const SAVES_AT_THE_END =
  "trap 'echo saved > /output/state; exit 0' TERM; echo $((6 * 7)) begun; while :; do sleep 1; done";
const calmly = { intervalMs: 1_000 };

export async function operateNode(t: TestContext, operation: Operation): Promise<void> {
  const { provider, campus, consumer, fellow, images, rpcUrl, certificate } = operation;
  const [install = "", status = "", ...unread] = ["install.md", "operate.md"].flatMap((page) =>
    blocksOf(`docs/providers/${page}`).flat(),
  );
  const node = provider.words.NODE as Address;
  const network = JSON.parse(readFileSync(join(provider.folder, "network.json"), "utf8"));
  const market = createMarket({ network: { ...network, rpcUrls: [rpcUrl] } });

  /** Runs the guide's next line, which must be about this. */
  const follow = (about: RegExp): Promise<string> => {
    const line = unread.shift() ?? "";
    assert.match(line, about);
    return provider.run(line);
  };
  const refusalOf = (line: string) => provider.run(line, { fails: true });
  const inPod = (words: string): string => status.replace("node status", `node ${words}`);
  const podsOf = (selector: string) =>
    provider.run(`kubectl get pods -A -l ${selector} -o 'jsonpath={.items[*].metadata.uid}'`);
  const daemonPod = () => podsOf("app.kubernetes.io/name=dekuper");
  const workerPod = () => podsOf(`dekuper.io/node=${node.toLowerCase()}`);
  /** Each run has a folder of its own, so that no standby takes it from its command. */
  const run = (name: string, command: string, more: object = {}): Program => {
    const resources = { gpu: "H100", cuda: "12.4", memory: "64Mi", storage: "64Mi", duration: "1h" };
    mkdirSync(join(consumer.folder, name));
    const task = { name, image: "dekuper", command, resources, ...more };
    writeFileSync(join(consumer.folder, name, "task.yaml"), JSON.stringify(task));
    const started = consumer.start(`cd ${name}; exec dekuper run task.yaml --yes --wait --to result`);
    t.after(() => started.child.kill("SIGKILL"));
    return started;
  };

  const long = run("long", SAVES_AT_THE_END);
  await long.until(/42 begun/);
  const worker = await workerPod();

  await t.test("a provider sees runs, earnings and requests, and the doctor finds nothing", async () => {
    const [shown, earnings, why, doctor] = [
      await follow(/node status$/),
      await follow(/node earnings/),
      await follow(/node why$/),
      await follow(/node doctor$/),
    ];
    assert.match(shown, /running +1x H100 +1\.05 credits/);
    assert.match(shown, /^isolation +user-namespace$/m);
    assert.doesNotMatch(shown, /OWNER_KEY_FILE/);
    assert.match(earnings, /^H100 +0\.0\d +0\.0\d+ credits/m);
    assert.match(why, /Took 2 of 2 requests\./);
    for (const check of ["limits", "GPU pod", "gateway", "ports", "disk", "former keys", "RPC", "gas"])
      assert.match(doctor, new RegExp(`^✓ +${check} `, "m"));
    assert.match(doctor, /free on the kubelet's disk/);
    assert.ok(doctor.includes(`next: ${status}`), doctor);
  });

  await t.test(
    "Helm says why the daemon would refuse a value, and changes a price without a restart",
    async () => {
      const before = await daemonPod();
      assert.match(await refusalOf(`${UPGRADE} --set owner=ACCOUNT`), /but the node was registered for/);
      assert.match(
        await refusalOf(`${UPGRADE} --set rates.gpuHour=0`),
        /the cluster has machines with 2 GPUs/,
      );
      await follow(/^helm upgrade .*H100=2\.50/);
      await until(
        "the new price",
        async () => (await market.node(node)).offer?.rates.gpuHour === 2_500_000n,
        calmly,
      );
      assert.equal(await daemonPod(), before);
      assert.match(await refusalOf(inPod("price --gpu-rate 3 --yes")), /helm upgrade/);
    },
  );

  await t.test("an upgrade and its rollback leave a run's pod alone", async () => {
    const next = images.node.replace("@", ":next@");
    await provider.run(`node ${root}/scripts/chart.ts next ${next} ${images.agent}`);
    provider.words.NEW_CHART = "./next";
    const daemonImage = () => provider.run("kubectl get deploy -n dekuper-system -o 'jsonpath={..image}'");
    const before = await daemonPod();
    await follow(/^helm upgrade dekuper NEW_CHART/);
    await provider.untilSelling();
    assert.notEqual(await daemonPod(), before);
    assert.equal(await daemonImage(), next);
    assert.match(await provider.run(status), /running +1x H100 +1\.05 credits/);
    assert.match(await follow(/^kubectl logs/), /peer-started/);
    const history = await follow(/^helm history/);
    provider.words.REVISION = [...history.matchAll(/^(\d+)\s.*superseded/gm)].at(-1)?.[1] ?? "";
    await follow(/^helm rollback/);
    await provider.untilSelling();
    assert.deepEqual([await daemonImage(), await workerPod()], [images.node, worker]);
  });

  await t.test(
    "a provider is told of a lost volume, and restores the node with its run from a backup",
    async (t) => {
      await follow(/node backup/);
      assert.equal(statSync(join(provider.folder, "node.tar")).mode & 0o077, 0);
      assert.match(await refusalOf(unread[0] ?? ""), /would end 1 run/);
      // A client that follows the run would give up its provider after two minutes.
      long.child.kill("SIGSTOP");
      t.after(() => long.child.kill("SIGCONT"));
      await provider.run("helm uninstall dekuper -n dekuper-system");
      await until("the daemon is gone", async () => (await daemonPod()) === "", calmly);
      assert.match(await provider.run("kubectl get pvc dekuper -n dekuper-system"), / Bound /);
      for (const name of readdirSync(campus.volume)) rmSync(join(campus.volume, name), { recursive: true });
      const notes = await provider.run(`${install} --set address=HOST`);
      assert.ok(notes.includes(status), "the notes name the next command");
      const told = new RegExp(
        `${node} ran in this cluster.* lost its volume.* run 0x\\w+ \\(dkp-\\w+-0/worker-0-\\w+\\)`,
      );
      const log = () => provider.run("kubectl logs -n dekuper-system deploy/dekuper");
      await until("the former key in the log", async () => told.test(await log()), calmly);
      await until("the former key in the status", async () => told.test(await provider.run(status)), calmly);
      assert.match(await refusalOf(inPod("doctor")), told);
      assert.match(await follow(/node restore/), new RegExp(`the daemon is ${node}[^]*${unread[0]}`));
      await follow(/rollout restart/);
      await follow(/rollout status/);
      await provider.untilSelling();
      const restored = await provider.run(status);
      assert.match(restored, new RegExp(`^node +${node}[^]*running +1x H100`, "m"));
      assert.doesNotMatch(restored, /former key/);
      assert.equal(await workerPod(), worker);
    },
  );

  await t.test("a drain gives the consumer notice, and at its deadline the run saves and ends", async () => {
    assert.match(await follow(/node drain --by 2h$/), /1 run will save and end/);
    await long.until(/The provider drains its machines at/);
    assert.match(await consumer.run("dekuper plan long/task.yaml || true"), /drained for maintenance/);
    await provider.run(inPod("drain --by now"));
    // No other provider has an H100, so the search would last for days.
    await long.until(/looking for another provider/);
    const hasEnded = async () => {
      const { state } = (await consumer.json("show long")).leases[0];
      return state !== "running" && state;
    };
    assert.equal(await until("the lease's end", hasEnded, { intervalMs: 3_000 }), "completed");
    await consumer.run("dekuper stop long --yes");
    await long.ended;
    assert.equal(readFileSync(join(consumer.folder, "long/result/output/state"), "utf8"), "saved\n");
    await follow(/node resume$/);
  });

  await t.test(
    "a node works through a proxy with its own authority, and gives that proxy to gateways",
    async () => {
      const proxy = await startCampusProxy(campus.host, Number(new URL(rpcUrl).port));
      const behind = `${UPGRADE} --set 'proxy=${proxy.url},noProxy={ghcr.io},settings.rpcUrls={https://${CAMPUS_RPC}}'`;
      assert.match(await refusalOf(behind), /RPC/);
      await provider.run(`cat ${certificate} ${proxy.caFile} > both.pem`);
      await provider.run(`${behind} --set-file privateCa=both.pem`);
      await provider.untilSelling();
      const [, line] = readFileSync(proxy.caFile, "utf8").split("\n");
      const online = run("online", `grep -cF '${line}' "$SSL_CERT_FILE"; sleep 1000`, {
        network: ["example.invalid"],
      });
      await online.until(/^1$/m);
      const objects = await provider.run("kubectl get pods,networkpolicies -A -l dekuper.io/task -o yaml");
      for (const part of [`value: ${proxy.address}`, `cidr: ${campus.host}/32`])
        assert.ok(objects.includes(part), part);
      await consumer.run("dekuper stop online --yes");
      await online.ended;
      assert.deepEqual(
        proxy.refused.filter((target) => target !== `${fellow}:4002`),
        [],
      );
    },
  );

  await t.test("an uninstall during the node's self-test leaves no test pod", async () => {
    const testPods = () =>
      provider.run(
        `kubectl get namespaces -l dekuper.io/node=${zeroAddress} -o 'jsonpath={.items[*].metadata.name}'`,
      );
    await provider.run("kubectl rollout restart -n dekuper-system deploy/dekuper");
    await until("the node tests its cluster", async () => (await testPods()).includes("dkp-probe-"));
    await follow(/^helm uninstall/);
    await until("the test pods are gone", async () => (await testPods()) === "", calmly);
    assert.deepEqual(unread, []);
  });
}
