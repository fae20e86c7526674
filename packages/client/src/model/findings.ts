/**
 * Keeps a mistake that is known before a launch from being paid for.
 *
 * A finding is a warning whose kind has a consequence: a refusal, or a question. A question that nobody can answer is a
 * refusal too. `allow` is the only override, and names kinds, so that agreeing to one risk never agrees to another.
 */

import type { TaskWarning } from "@dekuper/protocol";
import {
  allowKinds,
  DekuperError,
  type FindingRule,
  findingRuleOf,
  type Message,
  msg,
} from "@dekuper/protocol";

/** A mistake or a risk that stops a launch, unless its `kind` is allowed. */
export interface Finding extends TaskWarning, Pick<FindingRule, "consequence"> {}

export interface FindingOptions {
  /** The kinds of finding that do not stop this launch, such as `sweep-not-read`. See docs/reference/findings.md. */
  readonly allow?: readonly string[] | undefined;
  /** Asks whether to launch despite these findings. Without it, they fail the launch with `LAUNCH_REFUSED`. */
  readonly confirmFindings?: ((findings: readonly Finding[]) => Promise<boolean>) | undefined;
}

/** Returns the warnings that stop a launch, each once. */
export function openFindings(warnings: readonly TaskWarning[], allow: readonly string[] = []): Finding[] {
  const distinct = new Map(warnings.map((warning) => [warning.message, warning]));
  return [...distinct.values()].flatMap(({ kind, message, parts }) => {
    const consequence = findingRuleOf(kind)?.consequence;
    if (consequence === undefined || allow.includes(kind)) return [];
    return Object.defineProperty({ kind, message, consequence }, "parts", { value: parts });
  });
}

const kindsOf = (findings: readonly TaskWarning[]): string[] => [
  ...new Set(findings.map(({ kind }) => kind)),
];

export function findingsError(findings: readonly TaskWarning[]): DekuperError {
  const kinds = kindsOf(findings);
  const message = findings
    .map(({ message, parts }): Message => parts ?? message)
    .reduce((above, next) => msg`${above}\n${next}`);
  return new DekuperError("LAUNCH_REFUSED", message, {
    details: { kinds: kinds.join(",") },
    hint: msg`Nothing was uploaded or paid. To launch anyway, add ${allowKinds(kinds)}.`,
  });
}

/** Returns the error that these findings cause, unless they are all questions and somebody is there to answer. */
export function refusalOf(findings: readonly Finding[], options: FindingOptions): DekuperError | undefined {
  const isRefused = ({ consequence }: Finding): boolean =>
    consequence === "refuse" || options.confirmFindings === undefined;
  return findings.some(isRefused) ? findingsError(findings) : undefined;
}

/** Asks about the findings among these warnings, and returns the kinds that are allowed from then on. Throws `LAUNCH_REFUSED`. */
export async function settleFindings(
  warnings: readonly TaskWarning[],
  options: FindingOptions,
): Promise<readonly string[]> {
  const { allow = [], confirmFindings } = options;
  const findings = openFindings(warnings, allow);
  if (findings.length === 0) return allow;
  if (refusalOf(findings, options) !== undefined || !(await confirmFindings?.(findings)))
    throw findingsError(findings);
  return [...allow, ...kindsOf(findings)];
}
