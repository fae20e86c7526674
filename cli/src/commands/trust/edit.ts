import { publicCondition } from "@dekuper/client/internal/runs";
import {
  describeVerdict,
  EMPTY_USER_TRUST,
  editUserTrust,
  type TrustEdit,
  trustPolicyOf,
  type UserTrust,
} from "@dekuper/client/internal/trust";
import { withTrustLock, writeUserTrust } from "@dekuper/client/node/internal/access";
import { DekuperError, isDekuperError, type Network } from "@dekuper/protocol";
import { isAddress } from "viem";
import { readAddress } from "../../base/arguments.ts";
import type { CommandContext } from "../../context/context.ts";
import type { CommandResult, Handler } from "../../context/handler.ts";
import { providerLookupOf, resolveProvider } from "../../context/provider-lookup.ts";
import type { Terminal } from "../../output/terminal.ts";
import { NO_POLICY_TEXT, openTrust } from "./show.ts";

type EditHandler = Handler<{ readonly endorser?: string | undefined }>;

const editing =
  (verb: "add" | "remove" | "block"): EditHandler =>
  async (context, [node = ""], { endorser }) => {
    if ((node === "") === (endorser === undefined))
      throw new DekuperError("USAGE", "Give either a node or --endorser ADDRESS.");
    if (endorser !== undefined && verb !== "block")
      return applyEdit(context, { kind: `${verb}-endorser`, address: readAddress(endorser, "--endorser") });
    // A full address needs no lookup, so a block works while the RPC is down.
    const address = isAddress(node, { strict: false })
      ? readAddress(node, `trust ${verb}`)
      : await resolveProvider(await providerLookupOf(context), node, `trust ${verb}`);
    return applyEdit(context, { kind: verb, address });
  };

export const add: EditHandler = editing("add");
export const remove: EditHandler = editing("remove");
export const block: EditHandler = editing("block");

async function applyEdit(context: CommandContext, edit: TrustEdit): Promise<CommandResult> {
  const { network, folder, source, directory } = await openTrust(context);
  const { kind, address } = edit;
  const before = await withTrustLock(folder, context.signal, () => {
    const user = source.user();
    requireApplicable(edit, user, network);
    writeUserTrust(folder, editUserTrust(user, edit, network));
    return trustPolicyOf(network, user, []);
  });
  const { exists, added, listed, endorsers } = trustPolicyOf(network, source.user(), []);
  const verdict = kind.endsWith("endorser") ? undefined : await source.verdict(address);
  const registered =
    verdict && kind !== "remove" ? await directory.some?.([address]).catch(() => undefined) : undefined;
  const warnings = [
    registered?.length === 0 && "No node has registered with this address. Check that it is not its owner's.",
    kind === "add" &&
      network.providers &&
      !listed.includes(address) &&
      "This closed market does not list it, so it gets no new runs.",
    exists &&
      !before.exists &&
      "You now have a trust policy: other nodes get a run only with --only or --trust anyone.",
    exists &&
      added.length + listed.length + endorsers.length === 0 &&
      "No node is trusted now. Add one, or return to the market's policy with `dekuper trust reset`.",
  ].filter((warning) => typeof warning === "string");
  const runs = await applyToRuns(context, warnings);
  return {
    json: { change: kind, address, exists, trust: verdict ?? null, ...runs },
    print: (out) => {
      out.paragraph(
        verdict
          ? `${address} is ${describeVerdict(verdict)}.`
          : `You ${kind === "add-endorser" ? "now" : "no longer"} follow the endorser ${address}.`,
      );
      printConsequences(out, runs);
    },
  };
}

/** Refuses an edit that would do nothing, because the user would believe that it had. */
function requireApplicable({ kind, address }: TrustEdit, user: UserTrust, network: Network): void {
  if (kind === "add-endorser" && network.deployment.endorsementRegistry === undefined)
    throw new DekuperError("VERSION_UNSUPPORTED", "This market has no endorsement registry.", {
      details: { upgrade: "market" },
      hint: "Ask its founder to add one, or trust single nodes with `dekuper trust add NODE`.",
    });
  if (kind === "remove" && ![...user.nodes, ...user.blocked].includes(address))
    throw new DekuperError("NOT_FOUND", `You have neither added nor blocked the node ${address}.`, {
      hint: "`dekuper trust block NODE` refuses a node that others vouch for. To remove an endorser, give --endorser.",
    });
  if (
    kind === "remove-endorser" &&
    !trustPolicyOf(network, user, []).endorsers.some((one) => one.address === address)
  )
    throw new DekuperError("NOT_FOUND", `You do not follow the endorser ${address}.`, {
      hint: "`dekuper trust` lists your endorsers.",
    });
}

/** `dekuper trust reset`: returns to the market's policy. A damaged file is kept as a backup. */
export const reset: Handler = async (context) => {
  const { network, folder } = await openTrust(context);
  await context.confirm("Forget your trusted nodes, your endorsers and your blocks on this market?");
  await withTrustLock(folder, context.signal, () => writeUserTrust(folder, EMPTY_USER_TRUST));
  const { exists } = trustPolicyOf(network, EMPTY_USER_TRUST, []);
  const runs = await applyToRuns(context, []);
  return {
    json: { change: "reset", exists, ...runs },
    print: (out) => {
      out.paragraph(exists ? "Only the market's policy applies now." : NO_POLICY_TEXT);
      printConsequences(out, runs);
    },
  };
};

/** Lists the runs, which sends the policy to their controllers, and returns those at a node that it refuses. */
async function applyToRuns(context: CommandContext, earlier: readonly string[]) {
  try {
    const dekuper = await context.dekuper();
    const active = (await dekuper.listSelected({})).filter(({ isActive }) => isActive);
    if (active.some(({ supervisor }) => supervisor?.isController))
      context.progress.step("waiting for controllers to save the change");
    const unaware = await dekuper.account.controllers.awaitTrust(active, context.signal);
    const warnings = [...new Set(unaware.map(({ sweep, name }) => sweep ?? name))].map(
      (name) =>
        `The controller of ${name} has not confirmed this change. It is unreachable, or follows the machine that launched it. To be sure, stop the run and resume it.`,
    );
    const runs = active.flatMap(({ taskId, name, conditions }) =>
      conditions
        .filter(({ type }) => type === "trust")
        .map((condition) => ({ taskId, name, condition: publicCondition(condition) })),
    );
    return { runs, warnings: [...earlier, ...warnings] };
  } catch (error) {
    if (!isDekuperError(error) || context.signal.aborted) throw error;
    const warning = `The change is saved, but your runs were not checked and no controller was told. ${error.message} \`dekuper status\` tries again.`;
    return { runs: null, warnings: [...earlier, warning] };
  }
}

function printConsequences(out: Terminal, { runs, warnings }: Awaited<ReturnType<typeof applyToRuns>>): void {
  for (const warning of warnings) out.warningParagraph(warning);
  for (const { name, condition } of runs ?? []) {
    out.warningParagraph(`\n${name}: ${condition.message}`);
    out.paragraph(condition.remedy);
  }
}
