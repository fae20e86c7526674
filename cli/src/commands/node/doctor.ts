import { existsSync } from "node:fs";
import type { DoctorReport } from "@dekuper/node";
import { shellQuote } from "@dekuper/protocol";
import type { Handler } from "../../context/handler.ts";
import { exitCodes } from "../../output/errors.ts";
import { plural } from "../../output/format.ts";
import { printTable } from "../../output/table.ts";
import type { Terminal } from "../../output/terminal.ts";
import { agentImageOf, kubeconfigOf } from "./cluster.ts";
import { checkContracts } from "./contracts-check.ts";
import { loadDaemon } from "./daemon.ts";
import { DEFAULT_CONFIG_PATH, loadOwnNode } from "./own-node.ts";

interface Options {
  readonly config: string;
  readonly kubeconfig?: string;
  readonly agentImage?: string;
}

/** `dekuper node doctor`: checks that the node's cluster, or the cluster in `--kubeconfig`, can run tasks safely. */
export const doctor: Handler<Options> = async (context, _, options) => {
  const { checkNode, loadConfig, networkOf, readConsolePrices, runDoctor, USUAL_TARGETS } =
    await loadDaemon();
  const isNew = options.config === DEFAULT_CONFIG_PATH && !existsSync(options.config);
  const kubeconfig = isNew ? kubeconfigOf(context, options.kubeconfig) : options.kubeconfig;
  const config = kubeconfig === undefined ? loadConfig(options.config, context.env) : undefined;
  const cluster = config ?? { kubeconfig, agentImage: await agentImageOf(context, options.agentImage) };
  const network = config ? networkOf(config) : (await context.findNetwork().catch(() => undefined))?.network;
  const usual = network?.local === true ? { metadata: [], outside: [] } : USUAL_TARGETS;
  const { metadata = usual.metadata, outside = usual.outside } = config?.doctor ?? {};
  context.progress.step("probing the cluster");
  const torchImage = config && network?.images.torch;
  const found = await runDoctor({
    ...cluster,
    ...(config && { rates: readConsolePrices(config) ?? config.rates }),
    torchImage,
    targets: { metadata, outside },
    signal: context.signal,
  });
  const checks = [...found.checks];
  if (config && network) {
    const rpcUrls = config.rpcUrls ?? network.rpcUrls;
    checks.push(...(await checkNode(config)), await checkContracts({ ...network, rpcUrls }));
  }
  const own = config && (await loadOwnNode(context, options.config));
  const daemon = await own?.status();
  for (const rented of daemon?.rentedGpuChecks ?? [])
    if (!checks.some(({ detail }) => detail === rented.detail)) checks.push(rented);
  if (daemon?.copySpeedCheck) checks.push(daemon.copySpeedCheck);
  const report = { ...found, checks };
  const isHealthy = report.checks.every(({ ok }) => ok);
  const next = own && (daemon === undefined ? own.revive() : own.command("status"));
  return {
    json: { ok: isHealthy, ...report },
    exitCode: isHealthy ? 0 : exitCodes.failed,
    print: (out) => {
      printReport(out, report);
      if (isHealthy) out.next(next ?? `dekuper node init --kubeconfig ${shellQuote(kubeconfig ?? "")}`);
    },
  };
};

/** Prints one row per check, with advice for each failure, and the isolation level that the checks verified. */
export function printReport(out: Terminal, { checks, isolation }: DoctorReport): void {
  printTable(
    out,
    [{ title: "" }, { title: "CHECK" }, { title: "FOUND", wraps: true }],
    checks.map(({ check, ok, detail, hint }) => [
      !ok ? out.paint("red", "✗") : hint === undefined ? out.paint("green", "✓") : out.paint("yellow", "!"),
      check,
      hint === undefined ? detail : `${detail}. ${hint}`,
    ]),
  );
  const failed = checks.filter(({ ok }) => !ok).length;
  out.line();
  out.line(`Tasks get ${out.bold(isolation)} isolation here.`);
  if (failed > 0) out.line(out.paint("red", `${plural(failed, "check")} failed.`));
}
