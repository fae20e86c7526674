/** The embedded Kubernetes as a workstation runs it, on a machine with systemd-resolved, Docker's forwarding and a firewall. */

import assert from "node:assert/strict";
import { once } from "node:events";
import { existsSync, readFileSync, writeFileSync } from "node:fs";
import { createServer } from "node:http";
import { totalmem } from "node:os";
import { join } from "node:path";
import { it } from "node:test";
import { clusterLayout, clusterStatus, defaultCacheDir, prepareCluster } from "@dekuper/kubernetes";
import { shellQuote } from "@dekuper/protocol";
import { workingCluster } from "../../lab/src/workstation/cluster.ts";
import { diskOf } from "../../lab/src/workstation/machine.ts";
import { KUBELET_SYSCTLS } from "../../packages/kubernetes/src/control-plane/sysctls.ts";
import { ctrOf } from "../../packages/kubernetes/src/images/ctr.ts";
import { enterNewNetwork } from "../kit/own-network.ts";
import { until } from "../kit/until.ts";
import { calling } from "./calling.ts";
import { Lan, type Machine } from "./lan.ts";

const contents = { cacheDir: defaultCacheDir(), images: ["busybox"] } as const;
await enterNewNetwork(() => prepareCluster(contents));

const GIB = 2 ** 30;
const ROUTER = "192.168.77.1";
const FIREWALL = `table inet owners {
  chain input { type filter hook input priority 0; policy drop; iifname "lo" accept; ct state established,related accept; }
}`;

const statusOf = (machine: Machine, url: string, as = ""): Promise<string> =>
  machine.run(
    `${as} curl -sk --noproxy '*' --connect-timeout 3 -o /dev/null -w '%{http_code}' ${url} || true`,
  );

it("a workstation's cluster", { timeout: 900_000 }, async (t) => {
  await using lan = new Lan();
  const [machine, neighbour] = [await lan.machine("gpu1"), await lan.machine("laptop")];
  const layout = clusterLayout(join(machine.home, "node/cluster"));
  const files = { cluster: layout.stateDir };
  const start = async (diskBytes: number) => {
    const options = { ...contents, name: "workstation", stateDir: layout.stateDir, internet: true };
    await machine.run(
      calling("src/index.ts", "startCluster", {
        ...options,
        workstation: { memoryBytes: 2 * GIB, diskBytes },
      }),
    );
    return workingCluster(files) ?? assert.fail();
  };
  writeFileSync(join(machine.home, "resolv.conf"), "nameserver 127.0.0.53\n");
  await machine
    .start(calling("test/internet/dns.ts", "serveNames", "127.0.0.53", { "registry.example.org": ROUTER }))
    .until(/done/);
  await machine.run(`echo 1 > /proc/sys/net/ipv4/ip_forward && nft ${shellQuote(FIREWALL)}`);
  await machine.run(
    "mkdir ~/media && mount -t tmpfs --make-shared media ~/media && mkdir ~/media/usb && mount -t tmpfs usb ~/media/usb",
  );
  const rulesBefore = await machine.run("nft list ruleset");
  const { addresses, binDir, images } = await start(GIB);
  const kubectl = (words: string) =>
    machine.run(`${binDir}/kubectl --kubeconfig ${layout.kubeconfig} ${words}`);
  const [api, kubelet] = [`https://${addresses.node}:6443/version`, `https://${addresses.node}:10250/pods`];
  const { components } = await clusterStatus(layout.stateDir);
  const mountsOf = (name: string) =>
    readFileSync(`/proc/${components.find((one) => one.name === name)?.pid}/mountinfo`, "utf8");

  await t.test("refuses other accounts, and has no etcd on the machine's network", async () => {
    const nobody = "setpriv --reuid=65534 --regid=65534 --clear-groups";
    for (const url of [api, kubelet]) assert.equal(await statusOf(machine, url, nobody), "401");
    for (const host of [addresses.node, "127.0.0.1"])
      assert.equal(await statusOf(machine, `http://${host}:2379/version`, nobody), "000");
    assert.equal(await machine.run(`stat --printf %a ${layout.stateDir}`), "700");
  });

  await t.test("does not answer a neighbour that routes through the machine", async () => {
    await neighbour.run(`ip route add ${addresses.linkCidr} via ${machine.address}`);
    for (const url of [api, kubelet]) assert.equal(await statusOf(neighbour, url), "000");
  });

  await t.test("keeps a pod from the control plane and from the LAN", async () => {
    await using server = createServer().listen(80, ROUTER);
    await once(server, "listening");
    await kubectl("run pod --image localhost/busybox:1 -- sleep 900");
    await kubectl("wait pod/pod --for=condition=Ready --timeout=300s");
    const reaches = async (target: string) =>
      /yes/.test(await kubectl(`exec pod -- sh -c 'nc -w 2 ${target} -e true && echo yes; true'`));
    await until("the cluster's DNS", () => reaches(`${addresses.node} 53`));
    for (const target of [...[6443, 10250, 2379].map((port) => `${addresses.node} ${port}`), `${ROUTER} 80`])
      assert.equal(await reaches(target), false, target);
  });

  await t.test("reaches a registry by its name, through a resolver on loopback", async () => {
    await using registry = createServer().listen(443, ROUTER);
    await once(registry, "listening");
    await kubectl("run pulled --image registry.example.org/some:1");
    const failure = await until(
      "the pull",
      () =>
        kubectl(
          "get events --field-selector involvedObject.name=pulled,reason=Failed -o jsonpath={..message}",
        ),
      { intervalMs: 1_000 },
    );
    assert.match(failure, /server gave HTTP response/);
  });

  await t.test("counts as failed, with the cause, if no pod of a task's shape starts", async () => {
    const missing = `localhost/agent@sha256:${"0".repeat(64)}`;
    const said = await machine.run(
      calling("../../test/lab/try-cluster.ts", "tryWithDaemon", layout.stateDir, missing),
      1,
    );
    assert.match(said, /Kubernetes runs no task\. .*The image cannot be pulled.*CLUSTER_FAILED/);
  });

  await t.test("leaves the owner their memory, firewall, sysctls and disks", async () => {
    const limits = [
      `memory/${layout.cgroup}/kubepods/memory.limit_in_bytes`,
      `${layout.cgroup}/kubepods/memory.max`,
    ];
    const limit = limits.map((file) => join("/sys/fs/cgroup", file)).find(existsSync) ?? assert.fail();
    assert.equal(Number(readFileSync(limit, "utf8")), totalmem() - 2 * GIB);
    assert.equal(await machine.run("nft list ruleset"), rulesBefore);
    // The clusters of earlier releases, which other tests start, set the machine's own values.
    for (const name of Object.keys(KUBELET_SYSCTLS))
      assert.deepEqual(
        ["kubelet", "containerd"].map((program) => mountsOf(program).includes(` /proc/sys/${name} `)),
        [true, false],
      );
    assert.match(mountsOf("containerd"), /media\/usb/);
    await machine.run("umount ~/media/usb");
    assert.doesNotMatch(mountsOf("containerd"), /media\/usb/);
  });

  await t.test("counts as down while its certificates are not valid", () => {
    const inDays = (days: number) =>
      workingCluster(files, new Date(Date.now() + days * 86_400_000)) !== undefined;
    assert.deepEqual([-1, 3_600, 3_651].map(inDays), [false, true, false]);
  });

  await t.test("starts with new certificates after a power cut has corrupted etcd", async () => {
    const authority = () => readFileSync(join(layout.pkiDir, "ca.crt"), "utf8");
    const before = authority();
    await machine.cutPower();
    assert.equal(workingCluster(files), undefined);
    writeFileSync(join(layout.etcdDir, "member/snap/db"), "torn");
    await machine.boot();
    await start(2 * (diskOf(machine.home).sizeBytes - GIB)); // The kubelet now finds the disk full.
    assert.notEqual(authority(), before);
    assert.equal(await kubectl("get pods -o name"), "");
  });

  await t.test("takes no pods on a full disk, and keeps the images that it cannot pull again", async () => {
    await kubectl("wait node/workstation --for=condition=DiskPressure --timeout=300s");
    await until("the end of the garbage collection", () =>
      /must evict pod/.test(readFileSync(join(layout.logDir, "kubelet.log"), "utf8")),
    );
    const left = await ctrOf(binDir, layout.containerdSocket)(["images", "list", "--quiet"]);
    for (const { reference } of images) assert.ok(left.includes(reference), reference);
  });
});
