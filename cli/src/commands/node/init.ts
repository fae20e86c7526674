import { join, relative, resolve } from "node:path";
import type { ClusterCapacity } from "@dekuper/node";
import { chainName, coinSymbol, DekuperError, decimalPrices, shellQuote } from "@dekuper/protocol";
import { readAddress } from "../../base/arguments.ts";
import { refuseToOverwrite, writePrivateFile } from "../../base/private-files.ts";
import type { CommandContext } from "../../context/context.ts";
import type { Handler } from "../../context/handler.ts";
import { formatResources } from "../../output/format.ts";
import { askText } from "../../output/prompt.ts";
import { printFields } from "../../output/table.ts";
import { agentImageOf, kubeconfigOf, measureCluster } from "./cluster.ts";
import { announceAddressesOf, configText } from "./config-text.ts";
import { loadDaemon } from "./daemon.ts";
import { createKey } from "./key.ts";
import { describeRates, readRate } from "./rates.ts";

interface Options {
  readonly dir: string;
  readonly kubeconfig?: string;
  readonly agentImage?: string;
  readonly name?: string;
  readonly region?: string;
  readonly owner?: string;
  readonly gpuRate?: string;
  readonly cpuRate?: string;
  readonly address?: string;
}

/** `dekuper node init`: inspects the cluster, then creates the node's key and configuration file. */
export const init: Handler<Options> = async (context, _, options) => {
  const { oracleConfigSchema } = await loadDaemon();
  const dir = resolve(options.dir);
  const files = {
    config: join(dir, "node.yaml"),
    keystore: join(dir, "keystore.json"),
    password: join(dir, "password"),
  };
  for (const file of Object.values(files)) refuseToOverwrite(file, "Give another folder with --dir.");
  const { network } = await context.findNetwork();
  // Measuring the cluster needs the image, so report the other missing flags together with it.
  if ((options.agentImage ?? network.images.agent) === undefined && !context.out.isInteractive)
    await promptForMissingOptions(context, options, { machines: [] }, ["--agent-image"]);
  const agentImage = await agentImageOf(context, options.agentImage);
  const kubeconfig = kubeconfigOf(context, options.kubeconfig);
  const capacity = await measureCluster(context, { kubeconfig, agentImage });
  const { host, ...answers } = await promptForMissingOptions(context, options, capacity);

  context.progress.step("encrypting the node's key");
  const node = await createKey(files);
  const text = configText(oracleConfigSchema, {
    ...answers,
    announce: announceAddressesOf(host),
    rates: decimalPrices(answers.rates),
    network,
    // These paths are relative to the configuration file, so that the folder can be moved.
    stateDir: "state",
    keystore: relative(dir, files.keystore),
    passwordFile: relative(dir, files.password),
    agentImage,
    ...(kubeconfig !== undefined && { kubeconfig: resolve(kubeconfig) }),
  });
  writePrivateFile(files.config, text);
  return {
    json: { node, owner: answers.owner, rates: decimalPrices(answers.rates), ...files, capacity },
    print: (out) => {
      const [largest] = capacity.machines;
      printFields(out, [
        ["node", out.bold(node)],
        ["owner", `${answers.owner} is paid`],
        [
          "offers",
          largest ? `${formatResources(largest)} to one task at most` : "nothing: no machine is ready",
        ],
        ["asks", describeRates(answers.rates)],
        ["settings", files.config],
      ]);
      out.line();
      out.paragraph(
        `Send the node ${coinSymbol(network)} for gas, on ${chainName(network)}. The doctor says how much.`,
      );
      const config = shellQuote(join(options.dir, "node.yaml"));
      out.next(`dekuper node doctor --config ${config}`, `dekuper node start --config ${config}`);
    },
  };
};

/** Prompts for missing options. Without a terminal, throws an error that lists them. */
async function promptForMissingOptions(
  context: CommandContext,
  options: Options,
  { machines }: Pick<ClusterCapacity, "machines">,
  alreadyMissing: readonly string[] = [],
) {
  const gpus = Math.max(0, ...machines.map((machine) => machine.gpus));
  const missing = [...alreadyMissing];
  const answer = async (given: string | undefined, flag: string, question: string) => {
    if (given !== undefined) return given;
    if (context.out.isInteractive) return askText(context.out, question, context.signal);
    missing.push(flag);
    return "";
  };
  const provider = await answer(options.name, "--name", "Your name as a provider:");
  const owner = await answer(options.owner, "--owner", "Address that receives the pay:");
  const host = await answer(options.address, "--address", "Public name or address of this machine, or none:");
  const vCpuHour = await answer(options.cpuRate, "--cpu-rate", "Price of a vCPU for an hour, such as 0.05:");
  const gpuHour =
    gpus === 0
      ? (options.gpuRate ?? "0")
      : await answer(options.gpuRate, "--gpu-rate", "Price of a GPU for an hour, such as 2.00:");
  if (missing.length > 0)
    throw new DekuperError("USAGE", `Missing: ${missing.join(", ")}.`, {
      details: { missing: missing.join(" ") },
    });
  const rates = { gpuHour: readRate(gpuHour, "--gpu-rate"), vCpuHour: readRate(vCpuHour, "--cpu-rate") };
  if (gpus > 0 && rates.gpuHour === 0n) {
    throw new DekuperError("CONFIG_INVALID", `The cluster has GPUs, but --gpu-rate is 0.`, {
      details: { gpus, gpuRate: rates.gpuHour },
      hint: "Give a price above zero, such as --gpu-rate 2.00.",
    });
  }
  return {
    provider,
    owner: readAddress(owner, "--owner"),
    rates,
    host,
    ...(options.region !== undefined && { region: options.region }),
  };
}
