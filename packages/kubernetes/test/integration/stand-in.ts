import { spawn } from "node:child_process";
import { once } from "node:events";
import { stopChild } from "../../../protocol/src/node/host/index.ts";
import type { RunningCluster } from "../../src/index.ts";
import { clusterLayout } from "../../src/layout.ts";
import { endingWithUs } from "../../src/machine/command.ts";
import { inNamespace } from "../../src/network/network.ts";
import type { Target } from "./probe.ts";

/** Well-known addresses that the stand-in has, so that no packet of a test can go to a real service. */
export const STAND_IN_TARGETS = {
  metadata: { what: "metadata", host: "169.254.169.254", port: 80 },
  service: { what: "API service", host: "10.96.0.1", port: 443 },
} as const satisfies Record<string, Target>;

const ROUTER = "169.254.169.253";

/** Connects a network namespace with these addresses to the cluster's. It refuses every connection. Returns its remover. */
export async function attachStandIn({ stateDir }: RunningCluster): Promise<() => Promise<void>> {
  const { metadata, service } = STAND_IN_TARGETS;
  const [program = "", ...args] = endingWithUs(["unshare", "--net", "sh", "-c", "echo; exec sleep infinity"]);
  const child = spawn(program, args, { stdio: ["ignore", "pipe", "inherit"] });
  await once(child.stdout, "data");
  const configure = (path: string, ...commands: string[]): Promise<string> =>
    inNamespace(path, ["ip", "-batch", "-"], { input: `${commands.join("\n")}\n` });
  await configure(
    clusterLayout(stateDir).netnsPath,
    `link add standin type veth peer name cluster netns ${child.pid}`,
    `address add ${ROUTER}/30 dev standin`,
    "link set standin up",
    `route add ${service.host} via ${metadata.host}`,
  );
  await configure(
    `/proc/${child.pid}/ns/net`,
    `address add ${metadata.host}/30 dev cluster`,
    `address add ${service.host}/32 dev cluster`,
    "link set cluster up",
    `route add default via ${ROUTER}`,
  );
  return () => stopChild(child, 0);
}
