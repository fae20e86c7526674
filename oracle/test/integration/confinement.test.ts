import assert from "node:assert/strict";
import { once } from "node:events";
import { type AddressInfo, createServer } from "node:net";
import { before, it } from "node:test";
import type { V1Pod } from "@kubernetes/client-node";
import { namespaceOf } from "../../src/cluster/objects/names.ts";
import { type ProbeOutput, parseProbeOutput } from "../../src/monitoring/doctor/look-around.ts";
import { until as eventually } from "../until.ts";
import { api, core, imageOf, kubectl, see } from "./embedded-cluster.ts";
import { inPod, logOf, openDriver, runToEnd, sh, soon, start } from "./leases.ts";
import { sharedPods } from "./shared-pods.ts";
import { describeBeside } from "./side-by-side.ts";

/** A namespace without fences. One of its pods answers on a port. */
const NEIGHBOUR = "neighbour";
const PORT = 8080;

function neighbourPod(name: string, script: string): V1Pod {
  return {
    apiVersion: "v1",
    kind: "Pod",
    metadata: { name, namespace: NEIGHBOUR },
    spec: {
      terminationGracePeriodSeconds: 1,
      tolerations: [{ key: "nvidia.com/gpu", operator: "Exists" }],
      containers: [{ name: "main", image: imageOf("busybox"), command: ["sh", "-c", script] }],
    },
  };
}

/** Looks around in the task's pod, and prints one fact a line. */
const lookAround = `
say() { echo "$1 $2"; }
say uid "$(id -u)"; say gid "$(id -g)"
while read -r key value _; do case $key in CapEff:|CapBnd:|NoNewPrivs:|Seccomp:) say "$key" "$value";; esac; done </proc/self/status
read -r _ host _ </proc/self/uid_map; say uid-0-is "$host"
for place in /dekuper/bin /dekuper/link /etc/hosts /proc/sys/kernel /sys/kernel; do
  touch "$place/x" 2>/dev/null && say writable "$place"
done
for place in / /etc /input /output /checkpoint /tmp /dev/shm /workspace "$HOME"; do touch "$place/x" && say writable "$place"; done
dd if=/dev/zero of=/dev/shm/fill bs=1M count=200 2>/dev/null; say shm-MiB "$(($(stat -c %s /dev/shm/fill) >> 20))"
rm /dev/shm/fill
[ -e /var/run/secrets ] && say found secrets
say gpus "$NVIDIA_VISIBLE_DEVICES"
say reserved "$NNODES $NODE_RANK $MASTER_ADDR $PET_NPROC_PER_NODE"
mount -t tmpfs none /tmp 2>/dev/null && say can mount
unshare -n true 2>/dev/null && say can unshare
ls /proc/1/root/ >/dev/null 2>&1; ps -o pid | grep -c . | while read -r lines; do say processes "$lines"; done
while read -r address _ _ scope _; do [ "$scope" = 00 ] && say has "$address"; done </proc/net/if_inet6
own=$(ip -4 -o addr show dev eth0 | awk '{split($4, a, "/"); print a[1]}')
nc -l -p ${PORT} </dev/null >/dev/null &
until nc -w 3 "$own" ${PORT} </dev/null 2>/dev/null; do sleep 0.1; done; say control "reaches itself"
for target in "$@"; do
  ( nc -w 3 "\${target% *}" "\${target#* }" </dev/null 2>/dev/null && say reached "$target" ) &
done
( nslookup kubernetes.default.svc.cluster.local >/dev/null 2>&1 && say resolved by-default ) &
( timeout 5 nslookup kubernetes.default.svc.cluster.local "$DNS" >/dev/null 2>&1 && say resolved at-the-cluster ) &
wait
`;

const driver = await openDriver();

describeBeside("what a task can see and do in its pod", { concurrency: 1 }, () => {
  const next = sharedPods(driver, { resources: { memoryMiB: 256, shmMiB: 48 } });
  let facts: ProbeOutput;
  let neighbour = "";
  let dns = "";
  /** Stands in for all places outside the cluster. */
  const outside = createServer((socket) => socket.destroy()).unref();

  before(async () => {
    await core.createNamespace({ body: { metadata: { name: NEIGHBOUR } } });
    const account = `/api/v1/namespaces/${NEIGHBOUR}/serviceaccounts/default`;
    await eventually(() => see(account).then(Boolean, () => false), "pods can be made", 250);
    const pods = [
      neighbourPod("listener", `nc -lk -p ${PORT} -e true || while :; do nc -l -p ${PORT} </dev/null; done`),
      neighbourPod("client", "sleep 600"),
    ];
    await Promise.all(pods.map((pod) => api.create(pod, soon())));
    await kubectl(["wait", "-n", NEIGHBOUR, "pod", "--all", "--for=condition=Ready", "--timeout=180s"]);
    neighbour = (await see<V1Pod>(`/api/v1/namespaces/${NEIGHBOUR}/pods/listener`)).status?.podIP ?? "";
    const [node] = (await core.listNode()).items;
    const address = node?.status?.addresses?.find(({ type }) => type === "InternalIP")?.address ?? "";
    const service =
      (await core.readNamespacedService({ name: "kubernetes", namespace: "default" })).spec?.clusterIP ?? "";
    const gateway = address.replace(/\d+$/, "1");
    dns = address;
    await once(outside.listen(0, gateway), "listening");
    const targets = [
      `${neighbour} ${PORT}`,
      `${address} 6443`,
      `${address} 10250`,
      `${service} 443`,
      `${gateway} ${(outside.address() as AddressInfo).port}`,
    ];
    const lease = await next({ command: [...sh(lookAround), "look", ...targets], env: { DNS: dns } });
    await runToEnd(driver, lease);
    facts = parseProbeOutput(await logOf(driver, lease));
  });

  const only = (name: string) => facts.get(name)?.join(", ");

  it("is root only in its pod: without capabilities, under seccomp, in a user namespace", () => {
    assert.equal(only("uid"), "0");
    assert.equal(only("gid"), "0");
    assert.equal(only("CapEff:"), "0000000000000000");
    assert.equal(only("CapBnd:"), "0000000000000000");
    assert.equal(only("NoNewPrivs:"), "1");
    assert.equal(only("Seccomp:"), "2");
    assert.ok(Number(only("uid-0-is")) > 0, "root of the pod is root of the node");
    assert.equal(only("can"), undefined);
  });

  it("can write everywhere except to our files and the machine's, and fills /dev/shm only as far as ordered", () => {
    const places = "/, /etc, /input, /output, /checkpoint, /tmp, /dev/shm, /workspace, /root";
    assert.equal(only("writable"), places);
    assert.equal(only("shm-MiB"), "48");
  });

  it("has no token and no GPU that it did not order", () => {
    assert.equal(only("found"), undefined);
    assert.equal(only("gpus"), "void");
    assert.equal(only("reserved"), "1 0 worker-0 1");
  });

  it("sees only its own processes", () => {
    assert.ok(Number(only("processes")) < 12, `${only("processes")} processes`);
  });

  it("cannot connect to the API server, the kubelet, other pods or anything outside, and has no IPv6", async () => {
    assert.equal(only("control"), "reaches itself");
    const client = ["exec", "-n", NEIGHBOUR, "client", "--", "sh", "-c"];
    await kubectl([...client, `nc -w 3 ${neighbour} ${PORT} </dev/null`]);
    assert.equal(only("reached"), undefined);
    assert.equal(only("has"), undefined);
  });

  it("resolves no name, not even if it asks the cluster's DNS itself", async () => {
    const ask = `nslookup kubernetes.default.svc.cluster.local ${dns}`;
    await kubectl(["exec", "-n", NEIGHBOUR, "client", "--", "sh", "-c", ask]);
    assert.equal(only("resolved"), undefined);
  });

  it("cannot be reached from other pods", async () => {
    const lease = await next({ command: sh(`while :; do nc -l -p ${PORT} </dev/null; done`) });
    const { namespace, workers } = await start(driver, lease);
    const pod = await see<V1Pod>(`/api/v1/namespaces/${namespace}/pods/${workers[0]?.podName}`);
    const connect = `nc -w 3 ${pod.status?.podIP} ${PORT} </dev/null`;
    await inPod(driver, lease, `until ${connect}; do sleep 0.1; done`);
    await assert.rejects(kubectl(["exec", "-n", NEIGHBOUR, "client", "--", "sh", "-c", connect]));
  });

  it("has a namespace that refuses privileges and the machine's network and files", async () => {
    const namespace = namespaceOf(await next());
    const dryRun = (spec: object) =>
      api.create(
        { apiVersion: "v1", kind: "Pod", metadata: { name: "more", namespace }, spec },
        soon(),
        true,
      );
    const container = { name: "main", image: imageOf("busybox") };
    const hostPath = [{ name: "host", hostPath: { path: "/" } }];
    await assert.rejects(
      dryRun({ containers: [{ ...container, securityContext: { privileged: true } }] }),
      /PodSecurity/,
    );
    await assert.rejects(dryRun({ hostNetwork: true, containers: [container] }), /PodSecurity/);
    await assert.rejects(dryRun({ containers: [container], volumes: hostPath }), /PodSecurity/);
  });
});
