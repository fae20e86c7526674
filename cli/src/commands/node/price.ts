import { readFileSync } from "node:fs";
import { isDeepStrictEqual } from "node:util";
import { DekuperError, decimalPrices, decodeText, parseGpu, shellQuote } from "@dekuper/protocol";
import { parseDocument } from "yaml";
import { writePrivateFile } from "../../base/private-files.ts";
import type { Handler } from "../../context/handler.ts";
import { loadDaemon } from "./daemon.ts";
import { helmReleaseOf } from "./own-node.ts";
import { describeRates, readRate } from "./rates.ts";
import { isWorkstationConfig } from "./workstation.ts";

interface Options {
  readonly config: string;
  readonly model?: string;
  readonly gpuRate?: string;
  readonly cpuRate?: string;
  readonly reset?: boolean;
}

/** `dekuper node price`: shows the node's rates, or changes them in the configuration file, which a running daemon reloads. */
export const price: Handler<Options> = async (
  context,
  _,
  { config: path, model, gpuRate, cpuRate, reset },
) => {
  const { loadConfig, parseConfig, readConsolePrices, writeConsolePrices } = await loadDaemon();
  const config = loadConfig(path, {});
  // The daemon's state folder and rates may come from the environment.
  const running = loadConfig(path, context.env);
  const fromConsole = readConsolePrices(running);
  const [before, release] = [fromConsole ?? config.rates, helmReleaseOf(config)];
  const rates = { ...(reset ? config.rates : before) };
  if (cpuRate !== undefined) rates.vCpuHour = readRate(cpuRate, "--cpu-rate");
  if (model !== undefined) rates.gpus = { ...rates.gpus, ...parseGpuModelRates(model, gpuRate) };
  else if (gpuRate !== undefined) rates.gpuHour = readRate(gpuRate, "--gpu-rate");
  const isChanged = !isDeepStrictEqual(rates, before);
  if (isChanged) await context.confirm(`Ask ${describeRates(rates)} from now on?`);
  if (isChanged && !isDeepStrictEqual(rates, config.rates)) {
    const document = parseDocument(decodeText(readFileSync(path))); // preserves the file's YAML comments
    document.set("rates", document.createNode(decimalPrices(rates)));
    parseConfig(document.toJS(), path);
    writeConfigFile(path, document.toString({ lineWidth: 0 }));
  }
  if (isChanged && fromConsole !== undefined) writeConsolePrices(running, undefined);
  const source = isChanged || fromConsole === undefined ? "configuration" : "console";
  const command = (name: string): string =>
    isWorkstationConfig(path, context.env)
      ? `sudo dekuper node ${name}`
      : `dekuper node ${name} --config ${shellQuote(path)}`;
  return {
    json: { rates: decimalPrices(rates), before: decimalPrices(before), isChanged, source },
    print: (out) => {
      out.paragraph(`The node asks ${out.bold(describeRates(rates))}.`);
      if (source === "console")
        out.paragraph(
          `The owner set these prices in the app. They hold until the setting rates changes. --reset returns to ${describeRates(config.rates)}.`,
        );
      if (!isChanged && release !== undefined)
        return out.next(
          `helm upgrade ${release.name} CHART -n ${release.namespace} --reset-then-reuse-values --set rates.gpuHour=PRICE`,
        );
      if (!isChanged) return out.next(`${command("price")} --gpu-rate PRICE`);
      out.line("Its daemon announces that within a minute. Current runs keep their price.");
      out.next(command("status"));
    },
  };
};

function parseGpuModelRates(text: string, rate: string | undefined): Record<string, bigint> {
  const { model } = parseGpu(text);
  if (model === "" || rate === undefined)
    throw new DekuperError("USAGE", "--model needs a model and a price, as in --model H100 --gpu-rate 2.50.");
  return Object.fromEntries(model.split(" or ").map((name) => [name, readRate(rate, "--gpu-rate")]));
}

function writeConfigFile(path: string, text: string): void {
  try {
    writePrivateFile(path, text);
  } catch (cause) {
    if (!["EROFS", "EACCES"].includes((cause as NodeJS.ErrnoException).code ?? "")) throw cause;
    throw new DekuperError("PATH_INVALID", `${path} cannot be changed from here.`, {
      cause,
      hint: "If Helm installed the node, change `rates` with `helm upgrade`.",
    });
  }
}
