import type { Account } from "./account.ts";
import type { Controllers } from "./managed/controllers.ts";
import type { RunOverview } from "./overview.ts";
import type { RunSelection } from "./selection.ts";

/** The part of an `Account` that the command and the app may use: its keys and its runs, but neither its host nor its records. */
export interface AccountView extends Pick<Account, "signers" | "allowances" | "access" | "check"> {
  readonly controllers: Pick<Controllers, "redirectRefunds" | "awaitTrust"> & {
    readonly allowances: Pick<Controllers["allowances"], "deferringRefunds">;
  };
  list(): Promise<RunOverview[]>;
  listAll(selection?: RunSelection): Promise<RunOverview[]>;
  listRecent(): Promise<RunOverview[]>;
}

/** For the SDK itself and for tests. No entry exports it. */
export const fullAccountOf = ({ account }: { readonly account: AccountView }): Account => account as Account;
