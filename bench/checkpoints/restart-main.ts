/** The market of `restart.ts`, which starts this program in a new network namespace. Prints its figures as JSON. */
import assert from "node:assert/strict";
import { readdir, readlink } from "node:fs/promises";
import { networkInterfaces } from "node:os";
import { AGENT_PORT } from "../../oracle/src/cluster/agents/direct-route.ts";
import { runCommand } from "../../packages/kubernetes/src/machine/command.ts";
import { HOLD } from "../../test/kit/tasks.ts";
import { until } from "../../test/kit/until.ts";
import { openLocalMarket } from "../local-market.ts";
import { numberIn, rounded } from "../report.ts";
import { textOf } from "../training/pod-processes.ts";

const { workers, shardMiB, mbit }: Record<"workers" | "shardMiB" | "mbit", number> = JSON.parse(
  process.argv[2] ?? "",
);
const bytes = workers * shardMiB * 2 ** 20;
const script = `cd $CHECKPOINT_DIR
if [ -e shard$NODE_RANK ]; then
  echo restarted $(cat /proc/uptime)
  test $(cat sum* | md5sum -c - | grep -c OK) = ${workers}; exit
fi
head -c ${bytes / workers} /dev/urandom > shard$NODE_RANK; md5sum shard$NODE_RANK > sum$NODE_RANK
dekuper-commit; readlink /proc/self/ns/net
${HOLD}; echo failed $(cat /proc/uptime); exit 1`;

assert.deepEqual(Object.keys(networkInterfaces()), [], "This program needs a network namespace of its own.");
await runCommand("ip", ["link", "set", "lo", "up"]);
await using network = await openLocalMarket({ mode: "light", providers: 1, images: ["busybox"] });
const run = await network.start({ script, more: { workers }, resources: { storage: `${shardMiB + 64}Mi` } });
const { node, taskId, index } = run.leases[0] ?? assert.fail();
const namespaces = new Set<string>();
await network.until(run, (event) => {
  const [found] = (event.kind === "log" && /net:\[\d+\]/.exec(Buffer.from(event.bytes).toString())) || [];
  return found !== undefined && namespaces.add(found).size === workers;
});
await until("the whole checkpoint", async () => {
  const { checkpoint } = await network.session.links.ask(node, "status", { taskId, index });
  return (checkpoint?.size ?? 0) >= bytes;
});
await limitStore();
await limitPods(namespaces);
await network.release(run);
const { log, statement } = await network.result(run);
assert.equal(statement.exitCode, 0, `A worker lacks some of the checkpoint: ${log}`);
const seconds = rounded(numberIn(log, /restarted ([\d.]+)/) - numberIn(log, /failed ([\d.]+)/));
const storeBytes = numberIn(await runCommand("tc", ["-s", "class", "show", "dev", "lo"]), /Sent (\d+) bytes/);
console.log(JSON.stringify({ seconds, storeBytes }));

/** The store reaches all agents through this namespace's loopback interface. */
async function limitStore(): Promise<void> {
  const input = `qdisc add dev lo root handle 1: htb
    class add dev lo parent 1: classid 1:1 htb rate ${mbit}mbit quantum 65536
    filter add dev lo parent 1: protocol ip u32 match ip dport ${AGENT_PORT} 0xffff flowid 1:1\n`;
  await runCommand("tc", ["-batch", "-"], { input });
}

/** Limits both ends of each pod's link to the lease's bridge. See devnet/light/podnet. */
async function limitPods(own: ReadonlySet<string>): Promise<void> {
  const limit = (pid: string, device: string) =>
    runCommand("nsenter", [`--target=${pid}`, "--net", "tc", "-batch", "-"], {
      input: `qdisc add dev ${device} root tbf rate ${mbit}mbit burst 64k latency 50ms\n`,
    });
  let count = 0;
  for (const pid of await readdir("/proc")) {
    const [program = "", role, bridge = ""] = textOf(`/proc/${pid}/cmdline`).split("\0");
    if (!program.endsWith("/podnet") || role !== "pod") continue;
    if (!own.has(await readlink(`/proc/${pid}/ns/net`).catch(() => ""))) continue;
    await Promise.all([limit(pid, "eth0"), limit(bridge, `pod${pid}`)]);
    count++;
  }
  assert.equal(count, workers, "Some pod's link was not found.");
}
