import { createMarket } from "@dekuper/client";
import { describeVerdict, judgeNode, TrustSource } from "@dekuper/client/internal/trust";
import { readUserTrust, trustFileIn } from "@dekuper/client/node/internal/access";
import { runsFolder } from "../../base/folders.ts";
import type { CommandContext } from "../../context/context.ts";
import type { Handler } from "../../context/handler.ts";
import { printFields } from "../../output/table.ts";

export const NO_POLICY_TEXT =
  "There is no trust policy, so a launch asks whether you accept strangers. Unattended, it needs --trust anyone.";
const STRANGERS_TEXT =
  "There is no trust policy, and you accept any node that you have not blocked. `dekuper trust reset` undoes that.";

/** Opens the policy for the market in use. It needs neither a key nor a working RPC. */
export async function openTrust(context: CommandContext) {
  const { network, stateDir } = await context.findNetwork();
  const folder = runsFolder(stateDir, network);
  const { directory } = createMarket({ network });
  const userTrust = () => readUserTrust(folder);
  return {
    network,
    folder,
    directory,
    source: new TrustSource({ network, userTrust, endorsements: directory.endorsements }),
  };
}

/** `dekuper trust`: shows the endorsers, and the verdict on each node that the policy names. */
export const show: Handler = async (context) => {
  const { folder, directory, source } = await openTrust(context);
  const policy = await source.policy();
  const user = source.user();
  const { exists, acceptsStrangers, added, listed, blocked, endorsements } = policy;
  const addresses = [...new Set([...added, ...listed, ...(endorsements?.keys() ?? []), ...blocked])];
  const registered = await directory.some?.(addresses).catch(() => undefined); // only the names are missing then
  const nodes = addresses.map((node) => ({
    node,
    provider: registered?.find(({ address }) => address === node)?.offer?.name ?? null,
    ...judgeNode(policy, node),
  }));
  const endorsers = policy.endorsers.map(({ address, name = null }) => ({
    address,
    name,
    source: user.endorsers.includes(address) ? "user" : "market",
  }));
  const { droppedEndorsers } = user;
  const areEndorsementsRead = endorsements !== undefined;
  return {
    json: {
      exists,
      acceptsStrangers,
      endorsers,
      droppedEndorsers,
      nodes,
      areEndorsementsRead,
      file: trustFileIn(folder),
    },
    print: (out) => {
      out.paragraph(
        exists ? "Only trusted nodes get your data." : acceptsStrangers ? STRANGERS_TEXT : NO_POLICY_TEXT,
        exists ? undefined : "yellow",
      );
      const entries = [
        ...endorsers.map(({ address, name, source }) => ({
          label: "endorser",
          address,
          name,
          why: source === "user" ? "added by you" : "suggested by the market",
        })),
        ...droppedEndorsers.map((address) => ({
          label: "ignored",
          address,
          name: null,
          why: "an endorser that you removed",
        })),
        ...nodes.map((one) => ({
          label: one.isTrusted ? "trusted" : "refused",
          address: one.node,
          name: one.provider,
          why: describeVerdict(one),
        })),
      ];
      if (entries.length > 0) out.line();
      printFields(
        out,
        entries.flatMap(
          ({ label, address, name, why }) =>
            [
              [label, `${address} ${name ?? ""}`.trim()],
              ["", why],
            ] as const,
        ),
      );
      if (!areEndorsementsRead)
        out.warningParagraph(
          `\nThe endorsements cannot be read, so endorsed nodes get nothing new. ${policy.problem}`,
        );
      if (!nodes.some(({ isTrusted }) => isTrusted)) out.next("dekuper trust add NODE");
    },
  };
};
