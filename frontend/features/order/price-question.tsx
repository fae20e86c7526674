import type { Proposal } from "@dekuper/client";
import { shortfallOf } from "@dekuper/client";
import type { FoundOffer } from "@dekuper/client/internal/offers";
import { type ExtensionProposal, formatProviderNames } from "@dekuper/client/internal/runs";
import { describeVerdict } from "@dekuper/client/internal/trust";
import { formatBytes, formatCost, formatSeconds, type Token } from "@dekuper/protocol";
import { Button } from "../../ui/button.tsx";
import { type Fact, Facts } from "../../ui/facts.tsx";
import { InlineCode } from "../../ui/inline-code.tsx";
import { Notice } from "../../ui/notice.tsx";
import { shortHex } from "../../ui/short-hex.ts";
import { LowGasNotice, useHasGas } from "../account/short-gas.tsx";
import { UNUSED_FILE } from "../draft/unused-files.ts";

/** The price that the user is asked to confirm. Amounts are in token base units. */
export interface Price {
  readonly facts: readonly Fact[];
  readonly warnings: readonly (string | false | undefined)[];
  /** The most that the user can be charged by confirming. */
  readonly atMost: bigint;
}

const describeBalanceShortfall = (shortfall: ExtensionProposal["shortfall"]): string | undefined =>
  shortfall && `Your balance lasts for only ${formatSeconds(shortfall.lastsSeconds)} of it.`;

/** Says why these providers may get the run. */
export function trustFacts(offers: readonly FoundOffer[]): Fact[] {
  const reasons = new Set(offers.flatMap(({ trust }) => (trust ? describeVerdict(trust) : [])));
  return reasons.size === 0 ? [] : [["Trust", <InlineCode key="trust" text={[...reasons].join("; ")} />]];
}

function controllerFacts(controller: NonNullable<Proposal["controller"]>, token: Token): Fact[] {
  const { allowance, provider, node, ratePerHour, atMost, roomBytes, coinText, overtimeSeconds } = controller;
  const overtime: Fact[] =
    overtimeSeconds > 0 ? [["Controller wait after preemptions", formatSeconds(overtimeSeconds)]] : [];
  return [
    ["Budget", formatCost(allowance, token)],
    ["Controller", `${provider} (${shortHex(node)})`],
    ["Controller price", `${formatCost(ratePerHour, token)} an hour, ${formatCost(atMost, token)} at most`],
    ...overtime,
    ["Controller disk, for two checkpoints", formatBytes(roomBytes)],
    ["Controller gas, returned if unused", coinText],
  ];
}

/** Returns the warnings about added files that the run may ignore. The user must see them before paying. */
export const unusedFilesOf = ({ task }: Proposal): string[] =>
  (task.warnings ?? []).flatMap(({ kind, message }) => (kind === UNUSED_FILE ? message : []));

/** Names the providers that a price allows for, such as "Oslo or Porto". */
export const formatCandidates = (offers: readonly FoundOffer[]): string =>
  new Intl.ListFormat("en", { type: "disjunction" }).format(offers.map(({ provider }) => provider));

const marginFacts = (margin: bigint, token: Token): Fact[] =>
  margin > 0n ? [["Only for replacing a lost provider", formatCost(margin, token)]] : [];

export function priceOfOrder(
  proposal: Proposal,
  { ratePerHour, atMost, margin }: NonNullable<Proposal["price"]>,
): Price {
  const { task, token, offers, hires, trials, isWaiting, warm, stopped, account, controller } = proposal;
  const [runs, each] = [BigInt(trials), trials > 1 ? ` for each of ${trials} runs` : ""];
  const { candidates = offers } = proposal;
  const isOpen = candidates.length > hires;
  const named = isOpen ? formatCandidates(candidates) : formatProviderNames({ leases: candidates });
  const provider = isWaiting ? "First available" : named;
  return {
    facts: [
      ["Provider", warm ? `${provider}, on the kept machine` : provider],
      ...trustFacts(isWaiting ? [] : candidates),
      ["An hour", `${isOpen ? "up to " : ""}${formatCost(ratePerHour, token)}${each}`],
      ["Time limit", formatSeconds(task.spec.duration)],
      ...(controller ? controllerFacts(controller, token) : marginFacts(margin * runs, token)),
    ],
    warnings: [
      ...unusedFilesOf(proposal),
      warm &&
        `The price counts all runs of the machine. Its provider deletes the result of ${warm.run.name}.`,
      stopped.length > 0 && `This stops ${stopped.map(({ name }) => name).join(", ")} first.`,
      controller &&
        `${controller.provider} could take the whole budget, and read the run's files and secrets.`,
      ...(controller?.warnings ?? []),
      !controller &&
        describeBalanceShortfall(shortfallOf(account, { ...task.order, ratePerHour: ratePerHour * runs })),
    ],
    atMost: controller?.total ?? atMost * runs,
  };
}

export function priceOfExtension(proposal: ExtensionProposal, seconds: number, token: Token): Price {
  const { more, margin, atMost, budget, shortfall } = proposal;
  return {
    facts: [
      ["Added time", formatSeconds(seconds)],
      ...marginFacts(margin, token),
      ["The whole run, at most", formatCost(atMost, token)],
    ],
    warnings: [
      typeof budget === "bigint" &&
        atMost > budget &&
        `That is above its budget of ${formatCost(budget, token)}.`,
      describeBalanceShortfall(shortfall),
    ],
    atMost: more + margin,
  };
}

/** Asks the user to confirm the price of an order or an extension. */
export function PriceConfirmation({
  price,
  token,
  waitsForGas = false,
  onAgree,
}: {
  price: Price;
  token: Token;
  /** Disables the button until the key has gas for an order. Not set for extensions, which need less gas and are urgent. */
  waitsForGas?: boolean;
  onAgree: () => void;
}) {
  const hasGas = useHasGas();
  return (
    <div className="stack">
      <Facts facts={price.facts} />
      {price.warnings.filter(Boolean).map((words) => (
        <Notice key={`${words}`} tone="warning">
          <p>
            <InlineCode text={`${words}`} />
          </p>
        </Notice>
      ))}
      <LowGasNotice />
      <Button variant="primary" disabled={waitsForGas && !hasGas} onClick={onAgree}>
        Pay at most {formatCost(price.atMost, token)}
      </Button>
    </div>
  );
}
