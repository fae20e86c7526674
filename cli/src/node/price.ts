import { readFileSync } from "node:fs";
import { isDeepStrictEqual } from "node:util";
import { DekuperError, parseGpu } from "@dekuper/protocol";
import { decodeText } from "@dekuper/protocol/internal";
import { parseDocument } from "yaml";
import { shellQuote } from "../invocation.ts";
import type { Handler } from "../run.ts";
import { writeFileAtomically } from "../write-whole.ts";
import { helmReleaseOf } from "./own-node.ts";
import { describeRates, ratesForConfig, readRate } from "./rates.ts";

interface Options {
  readonly config: string;
  readonly model?: string;
  readonly gpuRate?: string;
  readonly cpuRate?: string;
}

/** `dekuper node price`: shows the node's rates, or changes them in the configuration file, which a running daemon reloads. */
export const price: Handler<Options> = async (context, _, { config: path, model, gpuRate, cpuRate }) => {
  const { loadConfig, parseConfig } = await import("@dekuper/node");
  const config = loadConfig(path, {});
  const [before, release] = [config.rates, helmReleaseOf(config)];
  const rates = { ...before };
  if (cpuRate !== undefined) rates.vCpuHour = readRate(cpuRate, "--cpu-rate");
  if (model !== undefined) rates.gpus = { ...before.gpus, ...parseGpuModelRates(model, gpuRate) };
  else if (gpuRate !== undefined) rates.gpuHour = readRate(gpuRate, "--gpu-rate");
  const isChanged = !isDeepStrictEqual(rates, before);
  if (isChanged) {
    await context.confirm(`Ask ${describeRates(rates)} from now on?`);
    const document = parseDocument(decodeText(readFileSync(path))); // preserves the file's YAML comments
    document.set("rates", document.createNode(ratesForConfig(rates)));
    parseConfig(document.toJS(), path);
    writeConfigFile(path, document.toString({ lineWidth: 0 }));
  }
  return {
    json: { rates: ratesForConfig(rates), before: ratesForConfig(before), isChanged },
    print: (out) => {
      out.paragraph(`The node asks ${out.bold(describeRates(rates))}.`);
      if (!isChanged && release !== undefined)
        return out.next(
          `helm upgrade ${release.name} CHART -n ${release.namespace} --reset-then-reuse-values --set rates.gpuHour=PRICE`,
        );
      if (!isChanged) return out.next(`dekuper node price --config ${shellQuote(path)} --gpu-rate PRICE`);
      out.line("Its daemon announces that within a minute. Current runs keep their price.");
      out.next(`dekuper node status --config ${shellQuote(path)}`);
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
    writeFileAtomically(path, text);
  } catch (cause) {
    if (!["EROFS", "EACCES"].includes((cause as NodeJS.ErrnoException).code ?? "")) throw cause;
    throw new DekuperError("PATH_INVALID", `${path} cannot be changed from here.`, {
      cause,
      hint: "If Helm installed the node, change `rates` with `helm upgrade`.",
    });
  }
}
