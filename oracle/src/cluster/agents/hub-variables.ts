import { closedTo, type TaskSpec } from "@dekuper/protocol";

/** The values that huggingface_hub takes for true. */
const TRUE = /^(1|on|yes|true)$/i;

/** On CUDA, Transformers downloads kernels as it loads a model, and crashes if it cannot. Plain torch does the same work. */
export function hubKernelVariables({ network = [], env }: TaskSpec): Record<string, string> {
  const isOffline = [env.HF_HUB_OFFLINE, env.TRANSFORMERS_OFFLINE].some((value) => TRUE.test(value ?? ""));
  return isOffline || closedTo(["huggingface.co"], network) ? { USE_HUB_KERNELS: "0" } : {};
}

/** Returns the environment variables that let Hugging Face libraries find a task's `hf://` inputs by name. */
export function huggingFaceVariables({ remoteInputs = [], network }: TaskSpec): Record<string, string> {
  const inputs = remoteInputs.flatMap(({ from, to, select }) => {
    const [, repository, commit] = /^hf:\/\/(.*)@(.*)$/.exec(from) ?? [];
    return repository === undefined ? [] : [{ repository, commit, path: select?.path ?? "", to }];
  });
  if (inputs.length === 0) return {};
  // Without Internet access, set offline mode, or the libraries would retry the download of every optional file.
  return {
    DEKUPER_HUB_INPUTS: JSON.stringify(inputs),
    ...(network === undefined && { HF_HUB_OFFLINE: "1" }),
  };
}
