/** Which kind of local market a command starts, and the line that says so. */
import { type Distribution, SUPPORTED_DISTRIBUTION } from "@dekuper/kubernetes";
import type { Isolation } from "@dekuper/light-cluster";
import { DekuperError } from "@dekuper/protocol";
import { chooseMode, kubernetesBlockers } from "../../../packages/machine/check.mjs";

export type MarketMode = "kubernetes" | "light";

export interface ModeFlags {
  readonly light?: boolean;
  readonly kubernetes?: boolean;
  readonly kubeconfig?: readonly string[];
  readonly rpcUrl?: string;
}

/** Returns the mode that the flags force, or else the best one for this machine. `tell` gets the reason for a light one. */
export function modeOf(flags: ModeFlags, tell: (line: string) => void = () => undefined): MarketMode {
  const { light, kubernetes, kubeconfig, rpcUrl } = flags;
  if (light && (kubernetes || kubeconfig))
    throw new DekuperError(
      "USAGE",
      `--light and --${kubeconfig ? "kubeconfig" : "kubernetes"} exclude each other.`,
    );
  if (kubeconfig !== undefined) return "kubernetes";
  let mode: MarketMode;
  let blockers: string[] = [];
  try {
    mode = chooseMode(flags, () => (blockers = kubernetesBlockers()));
  } catch (cause) {
    const { message, hint } = cause as Error & { hint: string };
    throw new DekuperError("COMPONENT_FAILED", message.replace(/^t/, "T"), { hint, cause });
  }
  if (mode === "light" && rpcUrl !== undefined)
    throw new DekuperError("USAGE", "--rpc-url: a light market needs a chain of its own.", {
      hint: "Whoever reaches a development chain can forge an allowance there, and so run code as you. Leave out --rpc-url, or use Kubernetes.",
    });
  const remedy = blockers.join() === "root" ? ": start it with sudo" : "";
  if (blockers.length > 0) tell(`Kubernetes would need ${blockers.join(", ")}${remedy}`);
  return mode;
}

/** Returns the Kubernetes that the flags force. Whoever reaches a chain that the user brings can order from the market. */
export function distributionOf({ rpcUrl }: ModeFlags): Distribution | undefined {
  return rpcUrl === undefined ? undefined : SUPPORTED_DISTRIBUTION;
}

/** Throws if a flag asks for another mode than the running market has. */
export function requireMode({ light, kubernetes }: ModeFlags, running: Isolation | undefined): void {
  if (running ? !kubernetes : !light) return;
  throw new DekuperError("USAGE", `A ${running ? "light market" : "market with Kubernetes"} runs already.`, {
    hint: "Stop it with `dekuper down`, which deletes its data, and start again.",
  });
}

/** Names the mode, and what it lacks. `light` is undefined for Kubernetes. */
export function describeMode(light: Isolation | undefined): string {
  if (light === undefined) return "market with real Kubernetes";
  return light === "namespaces"
    ? "light market (namespaces): no own images, apt or limits"
    : "light market (plain processes): no isolation, images or apt";
}
