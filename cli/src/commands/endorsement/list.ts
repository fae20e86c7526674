import type { Market } from "@dekuper/client/internal/market";
import { type Endorsement, type EndorsementPage, expiresSoon } from "@dekuper/client/internal/trust";
import type { Address } from "viem";
import { readAddress } from "../../base/arguments.ts";
import type { Handler } from "../../context/handler.ts";
import { formatCount, formatSeconds, plural } from "../../output/format.ts";
import { formatTable } from "../../output/table.ts";
import type { Terminal } from "../../output/terminal.ts";
import { wrapText } from "../../output/width.ts";
import { formatDay } from "./format.ts";
import { chosenEndorsers, entriesAbout } from "./lookup.ts";

/** How many of an address's oldest entries are shown besides those of the chosen endorsers. */
const MAX_OTHER_ENTRIES = 20;

/** `dekuper endorsement list [ADDRESS]`: shows an endorser's entries, or those about an address. */
export const list: Handler<{ by?: string }> = async (context, [text = ""], options) => {
  const subject = text === "" ? undefined : readAddress(text, "address");
  const by = options.by === undefined ? undefined : readAddress(options.by, "--by");
  const market = await context.readMarket();
  const chosen = await chosenEndorsers(context, market.network);
  const address = subject ?? by ?? (await context.session()).key.account.address;
  const [{ endorsements, total }, head] = await Promise.all([
    subject ? readAbout(market, subject, by, chosen) : market.endorsements.by(address, { count: Infinity }),
    market.head(),
  ]);
  const now = Number(head.timestamp);
  const entries = endorsements.map((entry) => ({
    ...entry,
    expiresSoon: expiresSoon(entry, now),
    isChosen: chosen.includes(entry.endorser),
  }));
  return {
    json: { endorsements: entries.map((entry) => ({ ...entry, owner: entry.owner ?? null })), total },
    print: (out) => {
      if (total === 0) return out.paragraph(`There are no endorsements ${subject ? "of" : "by"} ${address}.`);
      const [titles = "", ...lines] = formatTable(
        out,
        [{ title: subject ? "ENDORSER" : "ADDRESS" }, { title: "KIND" }, { title: "STATE" }],
        entries.map((entry) => [
          subject ? `${entry.endorser}${entry.isChosen ? "" : "*"}` : entry.subject,
          entry.kind,
          stateOf(out, entry, now),
        ]),
      );
      out.line(titles);
      for (const [at, { note }] of entries.entries()) {
        out.line(lines[at] ?? "");
        if (note === "") continue;
        for (const line of wrapText(JSON.stringify(note), (out.columns ?? Infinity) - 2))
          out.line(`  ${out.dim(line)}`);
      }
      if (entries.length < total)
        out.line(out.dim(`and ${formatCount(total - entries.length)} more by other accounts`));
      if (subject === undefined)
        return printRenewals(
          out,
          entries.filter((entry) => entry.expiresSoon),
        );
      if (entries.every(({ isChosen }) => isChosen)) return;
      out.line();
      out.paragraph("* Not one of your endorsers. Anybody can endorse, including the node's owner.");
    },
  };
};

/** The chosen endorsers are looked up directly and come first, so that strangers' entries cannot crowd them out. */
async function readAbout(
  market: Market,
  subject: Address,
  by: Address | undefined,
  chosen: readonly Address[],
): Promise<EndorsementPage> {
  const first = await entriesAbout(market, subject, by ? [by] : chosen);
  if (by) return { endorsements: first, total: first.length };
  const { endorsements, total } = await market.endorsements.about(subject, { count: MAX_OTHER_ENTRIES });
  return {
    endorsements: [...first, ...endorsements.filter(({ endorser }) => !chosen.includes(endorser))],
    total,
  };
}

function stateOf(out: Terminal, entry: Endorsement, now: number): string {
  if (expiresSoon(entry, now))
    return out.paint("yellow", `expires in ${formatSeconds(entry.expiresAt - now)}`);
  return {
    active: `active until ${formatDay(entry.expiresAt)}`,
    expired: `expired on ${formatDay(entry.expiresAt)}`,
    revoked: out.paint("red", `revoked on ${formatDay(entry.changedAt)}`),
    "changed-hands": "changed hands",
    retired: "retired",
  }[entry.status];
}

function printRenewals(out: Terminal, due: readonly Endorsement[]): void {
  const [first] = due.toSorted((one, other) => one.expiresAt - other.expiresAt);
  if (first === undefined) return;
  out.line();
  out.warningParagraph(`${plural(due.length, "endorsement")} will expire soon. Endorse again to renew.`);
  out.next(`dekuper endorsement add ${first.subject}${first.kind === "account" ? " --member" : ""}`);
}
