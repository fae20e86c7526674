import type { TaskSpec } from "@dekuper/protocol";

/** Returns the variables with which the libraries of Hugging Face find a task's `hf://` inputs by their names. */
export function hubVariables({ remoteInputs = [], network }: TaskSpec): Record<string, string> {
  const inputs = remoteInputs.flatMap(({ from, to, select }) => {
    const [, repository, commit] = /^hf:\/\/(.*)@(.*)$/.exec(from) ?? [];
    return repository === undefined ? [] : [{ repository, commit, path: select?.path ?? "", to }];
  });
  if (inputs.length === 0) return {};
  // Without the Internet, the libraries would try again for each optional file.
  return {
    DEKUPER_HUB_INPUTS: JSON.stringify(inputs),
    ...(network === undefined && { HF_HUB_OFFLINE: "1" }),
  };
}
