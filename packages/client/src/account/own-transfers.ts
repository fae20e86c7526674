/** Tells the transfers between a user's own keys and allowances from the money that enters or leaves them. */
import type { Address } from "viem";
import type { Statement, StatementLine, TransferLine } from "../chain/statement.ts";
import { type Allowance, isManagedName, withDescendants } from "./allowance.ts";

/** A transfer that leaves the user's total unchanged. `party` is the other account. */
export interface OwnTransferLine extends Omit<TransferLine, "kind"> {
  /** `given`: to an allowance. `returned`: from one. `moved`: to or from another key of the account. */
  readonly kind: "given" | "returned" | "moved";
  /** The allowance's name. */
  readonly allowance?: string;
}

/** Money that an allowance has got from its giver, or that has gone back there. */
export interface GiverTransferLine extends TransferLine {
  readonly isWithGiver: true;
}

export type AccountStatementLine = StatementLine | OwnTransferLine | GiverTransferLine;

/** A statement as its owner sees it. `deposited` and `withdrawn` count no transfer between the owner's accounts. */
export interface AccountStatement extends Omit<Statement, "lines" | "totals"> {
  readonly lines: readonly AccountStatementLine[];
  readonly totals: Statement["totals"] & Readonly<Partial<Record<OwnTransferLine["kind"], bigint>>>;
}

export interface OwnAccounts {
  /** The addresses of the current key and the former ones. */
  readonly keys: readonly Address[];
  /** See `allowanceLabelsOf`. */
  readonly allowances: ReadonlyMap<Address, string>;
  /** Set if the account is itself an allowance. */
  readonly giver?: Address | undefined;
}

/** Returns each allowance's display name. A managed run's is called after that run, and a nested one after its top. */
export function allowanceLabelsOf(
  allowances: readonly Allowance[],
  runs: readonly {
    readonly consumer: Address;
    readonly name: string;
    readonly sweep?: string | null | undefined;
  }[],
): ReadonlyMap<Address, string> {
  const runNames = new Map(runs.map(({ consumer, sweep, name }) => [consumer, sweep ?? name]));
  return new Map(
    allowances.flatMap((top) => {
      const { name } = top;
      const label = isManagedName(name) ? `${runNames.get(top.address) ?? "unnamed"} (managed run)` : name;
      return withDescendants([top]).map(({ address }) => [address, label] as const);
    }),
  );
}

export function withOwnTransfers(
  statement: Statement,
  { keys, allowances, giver }: OwnAccounts,
): AccountStatement {
  const totals = { ...statement.totals, given: 0n, returned: 0n, moved: 0n };
  const lines = statement.lines.map((line): AccountStatementLine => {
    if (!("party" in line)) return line;
    const party = line.forwardedTo ?? line.party;
    if (party === giver) return { ...line, party, isWithGiver: true };
    const allowance = allowances.get(party);
    if (allowance === undefined && (party === statement.account || !keys.includes(party))) return line;
    const kind = allowance === undefined ? "moved" : line.kind === "withdrawn" ? "given" : "returned";
    totals[line.kind] -= line.change;
    totals[kind] += line.change;
    return { ...line, kind, party, ...(allowance !== undefined && { allowance }) };
  });
  return { ...statement, lines, totals };
}
