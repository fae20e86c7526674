/**
 * Gives the `dekuper node` commands access to the provider's own node: its configuration file, its daemon's status
 * endpoint and its market. If Helm installed the node, suggested commands are wrapped in `kubectl exec`.
 */

import { readFileSync } from "node:fs";
import type { Market } from "@dekuper/client/internal/market";
import type { NodeStatus, OracleConfig } from "@dekuper/node";
import { decodeText, isDekuperError, shellQuote } from "@dekuper/protocol";
import type { Address } from "viem";
import { parseDocument } from "yaml";
import type { CommandContext } from "../../context/context.ts";
import { loadDaemon } from "./daemon.ts";
import { isWorkstationConfig, joinedWithoutGpus, RESTART_WORKSTATION } from "./workstation.ts";

export const DEFAULT_CONFIG_PATH = "dekuper-node/node.yaml";
/** The settings that locate the node's state, key, daemon and RPCs. An error in one of them cannot be ignored. */
const ESSENTIAL_SETTINGS = ["stateDir", "keystore", "httpHost", "httpPort", "rpcUrls"];
const REQUEST_TIMEOUT_MS = 5_000;

/** The provider's own node, as described by a configuration file on this machine. */
export interface OwnNode {
  readonly config: OracleConfig;
  readonly address: Address;
  /** True if `dekuper node join` set it up. */
  readonly isWorkstation?: boolean;
  /** Builds a command line for this node to suggest to the user, such as `dekuper node status --config FILE`. */
  command(words: string): string;
  /** Returns the command to suggest when the daemon does not respond: `dekuper node start`, or `kubectl logs` under Helm. */
  revive(): string;
  /** Fetches the daemon's status. Returns undefined if the daemon does not respond. */
  status(): Promise<NodeStatus | undefined>;
  market(): Promise<Market>;
}

/** Returns the node's Helm release, namespace and kubectl arguments, or undefined if the Helm chart did not install it. */
export function helmReleaseOf({
  settingsSecret,
}: OracleConfig):
  | { readonly name: string; readonly namespace: string; readonly deployment: string }
  | undefined {
  const [namespace = "", name] = settingsSecret?.split("/") ?? [];
  return name === undefined ? undefined : { name, namespace, deployment: `-n ${namespace} deploy/${name}` };
}

export async function loadOwnNode(context: CommandContext, path: string): Promise<OwnNode> {
  const { networkOf, nodeAddressOf, statusUrlOf } = await loadDaemon();
  const config = await loadConfigLeniently(context, path);
  const address = nodeAddressOf(config);
  const release = helmReleaseOf(config);
  const inPod = release === undefined ? "" : `kubectl exec ${release.deployment} -- `;
  const isWorkstation = isWorkstationConfig(path, context.env);
  const command = (words: string) =>
    isWorkstation
      ? `sudo dekuper node ${words}`
      : `${inPod}dekuper node ${words}${path === DEFAULT_CONFIG_PATH ? "" : ` --config ${shellQuote(path)}`}`;
  return {
    config,
    address,
    isWorkstation,
    command,
    revive: () =>
      isWorkstation
        ? RESTART_WORKSTATION
        : release === undefined
          ? command("start")
          : `kubectl logs ${release.deployment}`,
    status: async () => {
      const status = (await tryFetchJson(statusUrlOf(config))) as NodeStatus | undefined;
      // Check the address, because another node may be listening on this port.
      if (status?.node !== address) return undefined;
      const gpuWarnings =
        isWorkstation && joinedWithoutGpus(context.env)
          ? status.gpuWarnings.filter(({ words }) => !words.startsWith("GPUs have a price"))
          : undefined;
      return { ...status, ...(gpuWarnings && { gpuWarnings }) };
    },
    market: async () => {
      if (context.options.network !== undefined) return context.readMarket();
      const { createMarket } = await import("@dekuper/client/internal/market");
      const network = networkOf(config);
      const market = createMarket({ network: { ...network, rpcUrls: config.rpcUrls ?? network.rpcUrls } });
      await market.check();
      return market;
    },
  };
}

/**
 * Loads the configuration, skipping an invalid setting with a warning. A running daemon ignores an invalid file, so its
 * owner must still be able to inspect and drain the node.
 */
async function loadConfigLeniently({ env, out }: CommandContext, path: string): Promise<OracleConfig> {
  const { loadConfig } = await loadDaemon();
  try {
    return loadConfig(path, env);
  } catch (error) {
    if (!isDekuperError(error) || typeof error.details.key !== "string") throw error;
    const [key = ""] = error.details.key.split(".");
    if (ESSENTIAL_SETTINGS.includes(key)) throw error;
    try {
      const document = parseDocument(decodeText(readFileSync(path)));
      if (key === "rates") document.set(key, { vCpuHour: 1 });
      else document.delete(key);
      const config = loadConfig(path, env, document.toString());
      out.warn(
        `${error.message} A running daemon keeps its former settings, and no daemon starts with these.`,
      );
      return config;
    } catch {
      throw error;
    }
  }
}

/** Fetches JSON from a URL. Returns undefined if the request fails or the response is not JSON. */
export async function tryFetchJson(url: string): Promise<Record<string, unknown> | undefined> {
  try {
    const answer = await fetch(url, { signal: AbortSignal.timeout(REQUEST_TIMEOUT_MS) });
    return (await answer.json()) as Record<string, unknown>;
  } catch {
    return undefined;
  }
}
