/**
 * Runs in a guest, and does what a workstation's cluster asks of the kernel, without the control plane that takes an emulator a
 * quarter of an hour. It prints what a container of a task's shape sees, and how pasta answers a question for the given name.
 */
import { spawn } from "node:child_process";
import { chmodSync, copyFileSync, mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { clusterLayout, defaultCacheDir, prepareCluster } from "@dekuper/kubernetes";
import { planComponents } from "../../packages/kubernetes/src/control-plane/components.ts";
import { runcOf } from "../../packages/kubernetes/src/control-plane/configuration.ts";
import { ensureBusybox } from "../../packages/kubernetes/src/images/busybox-layer.ts";
import { runCommand } from "../../packages/kubernetes/src/machine/command.ts";
import { clusterAddresses, PUBLIC_RESOLVER } from "../../packages/kubernetes/src/network/addresses.ts";
import { applyRuleset, createNetwork, inNamespace } from "../../packages/kubernetes/src/network/network.ts";
import { renderRuleset } from "../../packages/kubernetes/src/network/ruleset.ts";
import { until } from "../kit/until.ts";

const [name = ""] = process.argv.slice(2);
const cacheDir = defaultCacheDir();
const prepared = await prepareCluster({ cacheDir, images: ["busybox"], distribution: "source" });
const busybox = await ensureBusybox(cacheDir, () => undefined);
const [layout, addresses] = [clusterLayout("/var/tmp/cluster"), clusterAddresses(0)];

async function runContainer(): Promise<string> {
  const [bundle, shm] = ["/var/tmp/bundle", "/dev/shm/pod"];
  const [root, output] = [join(bundle, "root"), join(bundle, "output")];
  for (const folder of [output, shm, ...["proc", "dev", "output"].map((each) => join(root, each))])
    mkdirSync(folder, { recursive: true });
  for (const folder of [output, shm]) chmodSync(folder, 0o777);
  copyFileSync(busybox, join(root, "busybox"));
  const map = [{ containerID: 0, hostID: 65_536, size: 65_536 }];
  const maps = { uidMappings: map, gidMappings: map };
  const emptyDir = (destination: string, source: string) => ({
    destination,
    source,
    type: "bind",
    options: ["rbind"],
    ...maps,
  });
  const script =
    "echo memory > /dev/shm/file && cp /dev/shm/file /output && cat /output/file /proc/self/uid_map";
  const spec = {
    ociVersion: "1.2.0",
    root: { path: "root" },
    process: { cwd: "/", args: ["/busybox", "sh", "-c", script], noNewPrivileges: true },
    mounts: [
      { destination: "/proc", type: "proc", source: "proc" },
      { destination: "/dev", type: "tmpfs", source: "tmpfs" },
      emptyDir("/output", output),
      emptyDir("/dev/shm", shm),
    ],
    linux: {
      namespaces: ["user", "mount", "pid", "ipc", "uts", "network", "cgroup"].map((type) => ({ type })),
      resources: {
        memory: { limit: 64 << 20 },
        pids: { limit: 1024 },
        cpu: { quota: 100_000, period: 100_000 },
      },
      seccomp: {
        defaultAction: "SCMP_ACT_ALLOW",
        syscalls: [{ names: ["reboot"], action: "SCMP_ACT_ERRNO" }],
      },
      ...maps,
    },
  };
  writeFileSync(join(bundle, "config.json"), JSON.stringify(spec));
  // As containerd does it. The container inherits the output of `create`.
  const steps = `"$0" create --bundle ${bundle} trial && "$0" start trial`;
  return runCommand("sh", ["-c", steps, runcOf(prepared)], {
    env: { PATH: `${prepared.binDir}:${process.env.PATH}` },
  });
}

async function resolve(): Promise<{ answer: string; profile: string }> {
  await createNetwork(layout, addresses, true);
  const pod = addresses.podGateway.replace(/1$/, "2");
  const exits = { pods: [pod], rules: [`ip saddr { ${pod} } tcp dport 443-443 accept`] };
  await applyRuleset(
    layout.netnsPath,
    renderRuleset(addresses, new Map([["task", [pod]]]), [pod], exits, true, true),
  );
  const settings = {
    ...prepared,
    name: "guest",
    id: layout.id,
    addresses,
    gang: false,
    internet: true,
    cacheDir,
  };
  const [program = "", ...args] =
    planComponents(layout, settings).find((one) => one.name === "pasta")?.command ?? [];
  const pasta = spawn(program, args, { stdio: ["ignore", "ignore", "inherit"] });
  const ask = () => inNamespace(layout.netnsPath, [busybox, "nslookup", "-type=a", name, PUBLIC_RESOLVER]);
  try {
    const answer = await until("pasta's answer", () => ask().catch(() => ""), { intervalMs: 1_000 });
    return { answer, profile: readFileSync(`/proc/${pasta.pid}/attr/current`, "utf8") };
  } finally {
    pasta.kill();
  }
}

console.log(JSON.stringify({ container: await runContainer(), ...(await resolve()) }));
