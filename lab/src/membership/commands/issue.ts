import { DekuperError } from "@dekuper/protocol";
import { isAddress } from "viem";
import { giveCredits, type Handler, type IssueOptions, readAddress } from "../../../../cli/src/plugin-api.ts";
import { findLab } from "../../founder/lab-folder.ts";
import { findEntry, requireEntry } from "../roster.ts";
import { isAdmitted, readMembership } from "../status.ts";
import { Treasury } from "../treasury.ts";
import { setMonthly } from "./monthly.ts";

/** `dekuper market issue AMOUNT NAME` in a lab, where the founder's key is on this machine and shared with the server. */
export const issue: Handler<IssueOptions> = async (
  context,
  [amount = "", subject = ""],
  { coin, monthly },
) => {
  const lab = await findLab(context);
  const treasury = new Treasury(lab);
  if (monthly) return setMonthly(context, treasury, amount, subject);
  const { market } = treasury;
  const { roster, endorsed } = await readMembership(lab, market);
  const to = /^0x/i.test(subject) ? readAddress(subject, "address") : requireEntry(roster, subject).address;
  const entry = findEntry(roster, to);
  if (entry !== undefined && !isAddress(subject, { strict: false }) && !isAdmitted(entry, endorsed))
    throw new DekuperError("NOT_ALLOWED", `${entry.name} is no longer in the lab.`, {
      hint: `Invite the ${entry.kind} again, or give its address: ${to}.`,
    });
  if (entry === undefined && /[1-9]/.test(amount))
    context.out.warn(
      `${to} is not a member. To run, even the founder joins by invitation: \`dekuper market invite --name NAME\`.`,
    );
  return giveCredits(context, {
    market,
    founder: lab.key.account.address,
    to,
    name: entry?.name,
    amount,
    coin,
    exclusively: (send) => treasury.exclusively(context.signal, send),
  });
};
