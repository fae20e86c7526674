/** Remedies for hosts that the task could not reach. */
import type { Advice } from "@dekuper/client";
import type { RefusedHost } from "@dekuper/client/internal/progress";
import { describeSetting } from "../../../output/caller-messages.ts";
import type { Remedy } from "../advice.ts";
import type { Failure } from "./failure.ts";

const HTTPS_PORT = 443;

export function closedHostRemedy({ hosts }: Extract<Advice, { kind: "host" }>, failure: Failure): Remedy {
  const [setting, ...more] = hosts.map((value) => ({ name: "network", value }) as const);
  if (setting === undefined)
    return {
      cause: "The task may not reach the Internet, and its error does not say which host it needs.",
      step: `name that host with \`${describeSetting(failure, "network", "HOST")}\``,
      isStepEnough: true,
    };
  const closed = setting.value === "*" ? "an IP address unless it allows all hosts" : hosts.join(" or ");
  return { cause: `The task may not reach ${closed}.`, setting, more };
}

/** `who` is the subject of the cause. */
export function unreachableHostRemedy(
  who: string,
  { host, port }: Pick<RefusedHost, "host" | "port">,
  isPrivate: boolean,
  isLab = false,
): Remedy {
  const entry = port === HTTPS_PORT ? host : `${host}:${port}`;
  // A name that only the workstations' own files know has no address for the gateway.
  if (isLab)
    return {
      cause: `${who} could not reach ${entry}, which has no ${isPrivate ? "public " : ""}address that tasks may use.`,
      step: `if it is one of the lab's servers, ask the founder to run \`dekuper market allow ${entry}\``,
    };
  return isPrivate
    ? {
        cause: `${who} could not reach ${host}, which has a private address at this provider.`,
        step: `ask the provider to add ${entry} to \`internet.privateHosts\` (restart a local market with \`--private-host ${entry}\`)`,
      }
    : {
        cause: `${who} could not reach ${entry}, which has no address at this provider that tasks may use.`,
        step: "correct the host, or choose another provider",
      };
}
