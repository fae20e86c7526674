import { join } from "node:path";
import {
  type CommandResult,
  type Handler,
  isAlive,
  LOCAL_MARKET_NAME,
  printFields,
  printTable,
  readDefaultMarket,
  stateFolder,
  type Terminal,
} from "../../../cli/src/plugin-api.ts";
import { describeMode } from "./mode.ts";
import { NetworkState } from "./state.ts";

/** Shows the local network, and never starts one. */
export const status: Handler<{ state?: string }> = async ({ env }, _, options) => {
  const state = new NetworkState(options.state ?? stateFolder(env));
  if (state.load()?.network !== undefined) return describe(state);
  return {
    json: { isRunning: false, providers: [], parts: [] },
    print: (out) => {
      out.line("Nothing runs.");
      out.next("dekuper up");
    },
  };
};

/** `nextSteps` are suggested if all parts run. */
export function describe(state: NetworkState, nextSteps: readonly string[] = []): CommandResult {
  const { network, providers, processes, dappUrl } = state.require();
  const parts = processes.map(({ name, identity, logFile }) => ({
    name,
    pid: identity.pid,
    isRunning: isAlive(identity),
    log: logFile,
  }));
  const isRunning = parts.every((part) => part.isRunning);
  const nodes = providers.map(({ name, operator, kubeconfig, nodeDir }) => ({
    name,
    node: operator.address,
    kubeconfig,
    config: join(nodeDir, "node.yaml"),
    ownerKey: join(nodeDir, "owner-key"),
  }));
  return {
    json: {
      isRunning,
      mode: network.light === undefined ? "kubernetes" : "light",
      network: state.networkFile,
      rpcUrl: network.rpcUrls[0],
      dappUrl: dappUrl ?? null,
      providers: nodes,
      parts,
    },
    exitCode: isRunning ? 0 : 1,
    print: (out) => {
      out.line();
      printTable(
        out,
        [{ title: "PART" }, { title: "STATE" }, { title: "LOG", wraps: true }],
        parts.map((part) => [
          part.name,
          part.isRunning ? out.paint("green", "running") : out.paint("red", "ended"),
          part.log,
        ]),
      );
      out.line();
      printFields(out, [
        ["mode", describeMode(network.light)],
        ["chain", network.rpcUrls[0]],
        ["app", dappUrl],
      ]);
      warnOfOtherMarket(out, state);
      if (isRunning) out.next(...nextSteps);
      else out.next("dekuper up", "dekuper down");
    },
  };
}

/** Tasks that the user means for the local market must not cost money elsewhere. */
export function warnOfOtherMarket(out: Terminal, state: NetworkState): void {
  const used = readDefaultMarket(state.dir) ?? LOCAL_MARKET_NAME;
  if (used !== LOCAL_MARKET_NAME)
    out.warn(`Your commands go to the market ${used}. \`dekuper market use local\` changes that.`);
}
