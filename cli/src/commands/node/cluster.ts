import { delimiter } from "node:path";
import type { ClusterCapacity } from "@dekuper/node";
import { DekuperError } from "@dekuper/protocol";
import { zeroAddress } from "viem";
import type { CommandContext } from "../../context/context.ts";
import { loadDaemon } from "./daemon.ts";

/** A cluster to inspect. Without a kubeconfig, the in-cluster configuration of this process's pod is used. */
export interface ClusterOptions {
  readonly kubeconfig?: string | undefined;
  readonly agentImage: string;
}

/** Returns the kubeconfig path that the user gave. Outside a pod, the default is the first file in `KUBECONFIG`. */
export function kubeconfigOf({ env }: CommandContext, named: string | undefined): string | undefined {
  return named ?? (env.KUBERNETES_SERVICE_HOST ? undefined : env.KUBECONFIG?.split(delimiter).find(Boolean));
}

/** Returns the pod agent's image: the value of `--agent-image`, or else the image in the network file. */
export async function agentImageOf(context: CommandContext, named: string | undefined): Promise<string> {
  const found = named ?? (await context.findNetwork()).network.images.agent;
  if (found !== undefined) return found;
  throw new DekuperError("USAGE", "--agent-image is missing, and the network names none.", {
    hint: "Give the pod agent's image, which the cluster can pull: host/name@sha256:…",
  });
}

/** Reads the capacity of the cluster's machines, without creating anything in the cluster. */
export async function measureCluster(
  { progress, signal }: CommandContext,
  { kubeconfig, agentImage }: ClusterOptions,
): Promise<ClusterCapacity> {
  const { createKubernetesDriver } = await loadDaemon();
  progress.step("looking at the cluster");
  const named = kubeconfig === undefined ? {} : { kubeconfig };
  const driver = createKubernetesDriver({ node: zeroAddress, agentImage, ...named });
  await driver.start(signal);
  try {
    return await driver.capacity(signal);
  } finally {
    await driver.stop();
    progress.clear();
  }
}
