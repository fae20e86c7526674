import type { TaskSpec } from "@dekuper/protocol";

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
