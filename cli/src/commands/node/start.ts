import { once } from "node:events";
import { existsSync } from "node:fs";
import { DekuperError } from "@dekuper/protocol";
import type { Handler } from "../../context/handler.ts";
import { printTable } from "../../output/table.ts";
import { loadDaemon } from "./daemon.ts";
import { reduceBufferGcOverhead } from "./gc-flags.ts";
import { createMissingKey } from "./key.ts";
import { describeRates } from "./rates.ts";
import { isWorkstationConfig, RESTART_WORKSTATION } from "./workstation.ts";

interface Options {
  readonly config: string;
  readonly createKey?: boolean;
  readonly check?: boolean;
}

/** `dekuper node start`: runs the daemon until it is stopped. The daemon loses no state across a restart. */
export const start: Handler<Options> = async (context, _, options) => {
  const { checkSettings, loadConfig, networkOf, nodeAddressOf, readHoldings, runOracle } = await loadDaemon();
  const config = loadConfig(options.config, context.env);
  if (options.check === true) {
    await checkSettings(config, context.signal);
    const { results } = readHoldings(config.stateDir);
    return {
      json: { ok: true, unfetched: results },
      print: (out) => {
        out.line("The daemon takes these settings.");
        if (results.length === 0) return;
        out.paragraph("These results stay, for commands with this release's protocol to fetch:");
        printTable(
          out,
          [{ title: "RUN" }, { title: "CONSUMER" }],
          results.map(({ taskId, consumer }) => [taskId.slice(0, 10), consumer]),
        );
      },
    };
  }
  if (isWorkstationConfig(options.config, context.env))
    throw new DekuperError("WRONG_STATE", "A service runs this machine's node, together with its cluster.", {
      hint: `\`${RESTART_WORKSTATION}\` starts it.`,
    });
  if (context.out.isInteractive && !existsSync(config.stateDir)) {
    const question = `Register this node and rent it out for ${describeRates(config.rates)}?`;
    await context.confirm(`${question} Registering costs gas.`);
  }
  if (options.createKey === true) await createMissingKey(config);
  const network = networkOf(config);
  const reload = (text?: string) => loadConfig(options.config, context.env, text);
  const oracle = await runOracle({ config, reload, signal: context.signal });
  reduceBufferGcOverhead();
  const interrupted = context.signal.aborted || once(context.signal, "abort");
  try {
    const local = network.local ? await context.findNetwork().catch(() => undefined) : undefined;
    if (local !== undefined) {
      const { endorseLocalNode } = await import("../endorsement/local-node.ts");
      try {
        await endorseLocalNode(local, { address: nodeAddressOf(config), network, stateDir: config.stateDir });
      } catch (error) {
        context.out.warn(`The local market has not endorsed this node. ${(error as Error).message}`);
      }
    }
    await Promise.race([oracle.ended, interrupted]);
  } finally {
    await oracle.stop();
  }
  return { json: { stopped: true }, print: () => undefined };
};
