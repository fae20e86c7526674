/** Remedies for hosts that the task could not reach. */
import { msg, onCommandLine, setting } from "@dekuper/protocol";
import type { Advice } from "../read/advice.ts";
import type { RefusedHost } from "../read/observations.ts";
import type { Remedy } from "./remedy.ts";

const HTTPS_PORT = 443;

export function closedHostRemedy({ hosts }: Extract<Advice, { kind: "host" }>): Remedy {
  const [first, ...more] = hosts.map((value) => ({ name: "network", value }) as const);
  if (first === undefined)
    return {
      cause: "The task may not reach the Internet, and its error does not say which host it needs.",
      step: msg`name that host with ${setting("network", "`network`", ["HOST"])}`,
      isStepEnough: true,
    };
  const closed = first.value === "*" ? "an IP address unless it allows all hosts" : hosts.join(" or ");
  return { cause: `The task may not reach ${closed}.`, setting: first, more };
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
        step: msg`ask the provider to add ${entry} to \`internet.privateHosts\`${onCommandLine(` (restart a local market with \`--private-host ${entry}\`)`)}`,
      }
    : {
        cause: `${who} could not reach ${entry}, which has no address at this provider that tasks may use.`,
        step: "correct the host, or choose another provider",
      };
}
