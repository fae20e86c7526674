/**
 * Decides who gets the Hugging Face token. Only the task does: the token is in the spec if the task's variables have it, and
 * otherwise the node downloads through links. Nothing that a node says or does can add it.
 */

import {
  DekuperError,
  inTaskFile,
  msg,
  needsToken,
  type RemoteInput,
  subject,
  type TaskFile,
  type TaskSpec,
} from "@dekuper/protocol";

export const LOGIN_HINT =
  "Run `hf auth login` with a token that may read it, or export HF_TOKEN. The token stays on this machine unless the task's variables have it.";
export const SEND_TOKEN_HINT = msg`With \`env: [HF_TOKEN]\` ${inTaskFile("in the task file")}, the run's provider gets your token, and downloads the files itself.`;

type Variables = Readonly<Record<string, string>>;

/** Tells whether a provider may need the token: to download an input, or for `code` that reads it or can reach the Hub. */
export function mayNeedHubToken(
  task: {
    readonly hubLogin?: object | undefined;
    readonly file: Pick<TaskFile, "network" | "env">;
    readonly envFiles?: { readonly values: Variables } | undefined;
    readonly remoteInputs?: readonly RemoteInput[] | undefined;
  },
  code: readonly string[],
): boolean {
  const { network = [], env } = task.file;
  const hasMirror = JSON.stringify([env, Object.keys(task.envFiles?.values ?? {})]).includes("HF_ENDPOINT");
  return (
    (task.hubLogin === undefined && task.remoteInputs?.some(needsToken) === true) ||
    network.some((host) => hasMirror || /^\*(:|$)|huggingface|hf\.co/.test(host)) ||
    code.some((text) => /(HF|HUGGING_FACE_HUB)_TOKEN/.test(text))
  );
}

/**
 * Removes the token from the variables of a task's `envFile`, if the task neither needs nor lists it, or has
 * `sendHubToken: false`. In that last case, it throws if another variable would send the token.
 */
export function withholdHubToken<Files extends { readonly values: Variables }>(
  { env = {}, sendHubToken }: Pick<TaskFile, "env" | "sendHubToken">,
  files: Files | undefined,
  isNeeded: boolean,
): Files | undefined {
  if (sendHubToken ?? isNeeded) return files;
  const isToken = (name: string): boolean => /^(HF|HUGGING_FACE_HUB)_TOKEN$/.test(name);
  const names = Array.isArray(env) ? env.map((item) => item.replace(/=.*/s, "")) : Object.keys(env);
  const all = Object.entries(files?.values ?? {});
  const rest = all.filter(([name]) => !isToken(name));
  const tokens = all.flatMap(([name, value]) => (isToken(name) && value !== "" ? value : []));
  const leak =
    names.find(isToken) ?? rest.find(([, value]) => tokens.some((token) => value.includes(token)))?.[0];
  if (leak === undefined) return files && { ...files, values: Object.fromEntries(rest) };
  if (sendHubToken === undefined) return files;
  throw new DekuperError(
    "TASK_FILE_INVALID",
    msg`${subject("sendHubToken")}got false, but the variable ${leak} would send the token.`,
    {
      details: { field: "sendHubToken" },
      hint: `Remove ${leak} from the task: \`dekuper run\` does not need it there for hf:// inputs. If your script needs it, remove \`sendHubToken\`.`,
    },
  );
}

/** Tells whether a task has private inputs that a node can get only through links. */
export const needsHubLinks = ({ remoteInputs = [], env }: Pick<TaskSpec, "remoteInputs" | "env">): boolean =>
  remoteInputs.some(needsToken) && !env.HF_TOKEN;
