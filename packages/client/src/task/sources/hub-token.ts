/**
 * Decides who gets the Hugging Face token. Only the task does: the token is in the spec if the task's variables have it, and
 * otherwise the task needs a node that can download through links. Nothing that a node says or does can add it.
 */

import { DekuperError, needsToken, type TaskFile, type TaskSpec } from "@dekuper/protocol";
import { inTaskFile, msg, subject } from "@dekuper/protocol/internal";
import type { FoundOffer } from "../../model/offer.ts";
import type { TaskWarning } from "../../model/task-problems.ts";

export const LOGIN_HINT =
  "Run `hf auth login` with a token that may read it, or export HF_TOKEN. The token stays on this machine unless the task's variables have it.";
export const SEND_TOKEN_HINT = msg`With \`env: [HF_TOKEN]\` ${inTaskFile("in the task file")}, the run's provider gets your token, and downloads the files itself.`;

type Variables = Readonly<Record<string, string>>;
type HubTask = { readonly spec: TaskSpec; readonly hubLogin?: object | undefined };
type ChosenNode = Pick<FoundOffer, "provider" | "features">;

/** Applies `sendHubToken: false` to the variables of a task's `envFile`. Throws if its `env` asks for the token. */
export function withholdHubToken<Files extends { readonly values: Variables }>(
  { env = {}, sendHubToken }: Pick<TaskFile, "env" | "sendHubToken">,
  files: Files | undefined,
): Files | undefined {
  if (sendHubToken !== false) return files;
  const isToken = (name: string): boolean => /^(HF|HUGGING_FACE_HUB)_TOKEN$/.test(name);
  const names = Array.isArray(env) ? env.map((item) => item.replace(/=.*/s, "")) : Object.keys(env);
  const all = Object.entries(files?.values ?? {});
  const rest = all.filter(([name]) => !isToken(name));
  const tokens = all.flatMap(([name, value]) => (isToken(name) && value !== "" ? value : []));
  const leak =
    names.find(isToken) ?? rest.find(([, value]) => tokens.some((token) => value.includes(token)))?.[0];
  if (leak === undefined) return files && { ...files, values: Object.fromEntries(rest) };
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
export const needsHubLinks = ({ needs }: Pick<TaskSpec, "needs">): boolean =>
  needs?.includes("hub-links") === true;

/** Tells whether a node will download a task's private inputs through links, before the order. */
export const usesHubLinks = (
  { spec, hubLogin }: HubTask,
  { features }: Pick<ChosenNode, "features">,
): boolean => needsHubLinks(spec) || (hubLogin !== undefined && features?.includes("hub-links") === true);

/** Warns if a provider gets the token for a task's inputs. */
export function hubTokenWarnings(task: HubTask, hired: readonly ChosenNode[]): TaskWarning[] {
  const { remoteInputs, env, network } = task.spec;
  if (!remoteInputs?.some(needsToken) || !env.HF_TOKEN) return [];
  const unlinked = hired.filter((offer) => !usesHubLinks(task, offer)).map(({ provider }) => provider);
  if (task.hubLogin === undefined || unlinked.length > 0) {
    const who = task.hubLogin ? `The release at ${new Intl.ListFormat("en").format(unlinked)}` : "This run";
    const message = `${who} cannot use signed links, so the provider downloads your private inputs with your HF_TOKEN, on paid time. \`sendHubToken: false\` forbids that.`;
    return [{ kind: "hub-token-sent", message }];
  }
  if (network !== undefined) return []; // the script may use the token itself
  const message =
    "The provider gets your HF_TOKEN, but the inputs do not need it. Remove it from the task's variables to keep it on this machine.";
  return [{ kind: "hub-token-unneeded", message }];
}
