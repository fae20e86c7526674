import type { SourceFolder, TaskFile } from "@dekuper/protocol";
import { msg, setting, type TaskWarning, taskWarning } from "@dekuper/protocol";
import { readCommandSources } from "./sources.ts";
import { commandOf } from "./task-command.ts";

const GPU_REQUESTS: readonly RegExp[] = [
  // A device in code or in an argument
  /["'](cuda(:[^"']{0,30})?|gpu|GPU|nccl)["']|\b(device|accelerator)[= ](cuda|gpu)\b/,
  /\.cuda\(|\bcuda\.(is_available|device_count|set_device)\b|\btorch\.accelerator\b/,
  /\bCUDA_VISIBLE_DEVICES=["']?[\d$]|--(num[-_])?gpus[= ][1-9]/,
  // Libraries that need a GPU, or take one if they find one
  /\b(Accelerator|Fabric|TrainingArguments|SFTTrainer|(pl|L|lightning)\.Trainer)\(|\bdevice_map\s?=\s?["']auto/,
  /^[ \t]*(import|from) (cupy|vllm|deepspeed|flash_attn|bitsandbytes|unsloth|(pytorch_)?lightning|jax|keras|tensorflow)\b/m,
];
const CPU_ARGUMENT = /\b(device|accelerator|JAX_PLATFORMS)[= ]["']?cpu\b|--(no[-_]cuda|(use[-_])?cpu)( |$)/;

/** Warns if the code asks for a GPU, and the task says nothing about GPUs. `gpu: 0` is a choice, and gets no warning. */
export async function missingGpuWarnings(file: TaskFile, inputs: SourceFolder): Promise<TaskWarning[]> {
  const command = commandOf(file);
  if (file.resources.gpu !== undefined || command === undefined || CPU_ARGUMENT.test(command.text)) return [];
  const asksForGpu = [command.text, ...(await readCommandSources(command, inputs))]
    .map((text) => text.replace(/(^|\s)#.*/g, "$1"))
    .some((code) => GPU_REQUESTS.some((request) => request.test(code)));
  if (!asksForGpu) return [];
  const remedy = setting("gpu", "`gpu: 1` below `resources` (or `--gpu 1`)", ["1"]);
  return [taskWarning("gpu-missing", msg`The code asks for a GPU, but this run has none. Add ${remedy}.`)];
}
