import { DekuperError, parseAmount } from "@dekuper/protocol";
import {
  type CommandContext,
  type CommandResult,
  formatAmount,
  parseFlagValue,
} from "../../../../cli/src/plugin-api.ts";
import { isDue, nextMonthOf, renew } from "../renewals.ts";
import { editRoster, requireEntry, unixNow } from "../roster.ts";
import { isAdmitted, readMembership } from "../status.ts";
import type { Treasury } from "../treasury.ts";
import { CREDITS, MAX_CREDITS } from "./invite.ts";

/** `dekuper market issue AMOUNT NAME --monthly`. It pays for this month, unless that was done. */
export async function setMonthly(
  { signal }: CommandContext,
  treasury: Treasury,
  amount: string,
  subject: string,
): Promise<CommandResult> {
  const monthly = parseFlagValue("amount", () => parseAmount(amount, CREDITS));
  if (monthly > MAX_CREDITS) throw new DekuperError("USAGE", "amount: give at most a trillion.");
  const { endorsed } = await readMembership(treasury.lab, treasury.market);
  const now = unixNow();
  const entry = await editRoster(treasury.lab.folder, (roster) => {
    const found = requireEntry(roster, subject);
    if (found.kind !== "member" || !isAdmitted(found, endorsed))
      throw new DekuperError("NOT_ALLOWED", `${found.name} is not a member of the lab.`, {
        hint: "`dekuper market members` lists them.",
      });
    found.monthly = monthly > 0n ? String(monthly) : undefined;
    return found;
  });
  const { name, address } = entry;
  const issued = isDue(entry, now) ? monthly : 0n;
  if (issued > 0n) await renew(treasury, address, now, signal);
  const renewsAt = monthly > 0n ? nextMonthOf(now) : null;
  return {
    json: { name, address, monthly, issued, renewsAt },
    print: (out) => {
      if (renewsAt === null) return out.paragraph(`The credits of ${name} no longer renew.`);
      const day = new Date(renewsAt * 1000).toISOString().slice(0, 10);
      out.paragraph(
        `${name} gets ${formatAmount(monthly, CREDITS)} ${issued > 0n ? "now, and again " : ""}each month from ${day}.`,
      );
    },
  };
}
