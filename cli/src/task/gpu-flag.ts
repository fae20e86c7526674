import { existsSync } from "node:fs";

/** Matches model names such as `H100`, `L40S`, `RTX4090` and `A100-80GB`, but no program such as `python3`. */
const GPU_MODEL = /^(rtx-?)?([a-z]{1,2}\d{1,4}|\d{4})[a-z]?(-\w+)*$/i;

/** Reads `--gpu 8x H100` without quotes as one value. Otherwise the model would be taken for the task, or passed to the script. */
export function joinUnquotedGpu(args: readonly string[]): readonly string[] {
  const at = args.findIndex((word) => word === "--gpu" || word === "--");
  const [flag, count = "", model = ""] = at < 0 ? [] : args.slice(at);
  const isSplit = flag === "--gpu" && /^\d+x$/i.test(count) && GPU_MODEL.test(model) && !existsSync(model);
  return isSplit ? args.toSpliced(at + 1, 2, `${count} ${model}`) : args;
}
