/** The errors for a peer or a file of another release. Each names the side that must upgrade. */

import { DekuperError } from "../base/errors.ts";
import { PROTOCOL } from "./protocol-number.ts";

/** Tells which side must upgrade to work with a provider's program of another protocol number: the one whose number is lower. */
export const whoMustUpgrade = (protocol: number): "provider" | "this" =>
  protocol < PROTOCOL ? "provider" : "this";

/** Makes the error for a provider's program, such as `node`, whose protocol number is not ours. */
export function protocolMismatch(program: string, protocol: number): DekuperError {
  const upgrade = whoMustUpgrade(protocol);
  const numbers = `${program} speaks protocol ${protocol}, and this release speaks ${PROTOCOL}`;
  const [message, hint] =
    upgrade === "provider"
      ? [
          `The provider must upgrade: its ${numbers}.`,
          "Ask the provider to upgrade Dekuper, or use the release that it runs.",
        ]
      : [
          `Upgrade Dekuper here: the provider's ${numbers}.`,
          "Install the release that the provider runs, and try again.",
        ];
  return new DekuperError("VERSION_UNSUPPORTED", message, { details: { upgrade, protocol }, hint });
}

/** Returns the peer's number if `error`, thrown or stored, is a `protocolMismatch`. */
export function mismatchedProtocolOf(error: unknown): number | undefined {
  const { code, details } = (error ?? {}) as Partial<Pick<DekuperError, "code" | "details">>;
  return code === "VERSION_UNSUPPORTED" && typeof details?.protocol === "number"
    ? details.protocol
    : undefined;
}

/** Makes the error for a request that was added after the node's release. `what` completes "its node cannot ...". */
export function nodeTooOld(what: string): DekuperError {
  return new DekuperError("VERSION_UNSUPPORTED", `The provider must upgrade: its node cannot ${what}.`, {
    details: { upgrade: "provider" },
    hint: "Choose another provider, or ask this one to upgrade Dekuper.",
  });
}

/** Creates the error for a message or file that needs a newer Dekuper version. `what` is the subject of the sentence. */
export function newerThanThis(what: string): DekuperError {
  return new DekuperError("VERSION_UNSUPPORTED", `${what} is of a newer release: upgrade Dekuper here.`, {
    details: { upgrade: "this" },
    hint: "Install the newest release of Dekuper, and try again.",
  });
}
