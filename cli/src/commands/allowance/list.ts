import { type Allowance, activeOrdersOf } from "@dekuper/client/internal/account";
import type { Handler } from "../../context/handler.ts";
import { formatMoney, shortAddress } from "../../output/format.ts";
import { printTable } from "../../output/table.ts";
import { refillAllowances } from "../../runs/refills.ts";

type AllowanceJson = Omit<Allowance, "key" | "runs" | "isSettled" | "children" | "ledger"> &
  ReturnType<typeof activeOrdersOf>;

/** Returns an allowance's `--json` output, without its private key. See docs/reference/json.md for the fields. */
export function allowanceJson(allowance: Allowance): AllowanceJson {
  const { name, address, isClosed, isOfFormerKey, left, spent } = allowance;
  return { name, address, isClosed, isOfFormerKey, left, spent, ...activeOrdersOf(allowance) };
}

/** `dekuper allowance list`: shows each allowance's balance, spending and active runs. */
export const list: Handler<{ all?: boolean }> = async (context, _, { all = false }) => {
  const { dekuper, token } = await context.session();
  await refillAllowances(context);
  const found = await dekuper.allowances.list();
  const shown = found.filter(({ isSettled }) => all || !isSettled).map(allowanceJson);
  const unlaunched = await dekuper.allowances.findUnlaunched(found);
  return {
    json: shown,
    print: (out) => {
      if (shown.length === 0) {
        out.line(
          found.length === 0 ? "No allowances yet." : "No open allowances. --all shows the closed ones.",
        );
        return out.next("dekuper allowance give --help");
      }
      printTable(
        out,
        [
          { title: "ALLOWANCE" },
          { title: "STATE" },
          { title: "LEFT", right: true },
          { title: "SPENT", right: true },
          { title: "RUNNING", right: true },
          { title: "AN HOUR", right: true, spare: 1 },
          { title: "ACCOUNT", spare: 2 },
        ],
        shown.map(({ name, isClosed, isOfFormerKey, left, spent, running, ratePerHour, address }) => [
          name,
          isClosed ? "closed" : isOfFormerKey ? out.paint("yellow", "old key") : "open",
          formatMoney(left, token),
          formatMoney(spent, token),
          `${running}`,
          running === 0 ? "-" : formatMoney(ratePerHour, token),
          shortAddress(address),
        ]),
      );
      const exposed = shown.find(({ isClosed, isOfFormerKey }) => isOfFormerKey && !isClosed);
      const owing = shown.find(({ isClosed, left }) => isClosed && left > 0n);
      const due = exposed ?? unlaunched ?? owing;
      if (due === undefined) return out.next("dekuper account statement --by-run");
      out.line();
      out.paragraph(
        exposed
          ? `Whoever has your former key can spend what ${due.name} has. Close it, and give it again.`
          : unlaunched
            ? `${due.name} was funded for a managed run that has not started. Unless a machine is still launching it, close it to take back ${formatMoney(due.left, token)}.`
            : `${due.name} is closed, but still has money. Close it again to collect that.`,
      );
      // If another allowance has reused the name, the suggested command must identify this one by address.
      const isGivenAgain = shown.some(({ name, address }) => name === due.name && address !== due.address);
      out.next(`dekuper allowance close ${isGivenAgain ? due.address : due.name}`);
    },
  };
};
