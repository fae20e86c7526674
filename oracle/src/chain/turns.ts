/**
 * Orders the work of the transaction queue, which signs one transaction at a time.
 *
 * A consumer pays until `complete` is mined, so it goes first. Claims go last: they have minutes to spare, and hundreds
 * can fall due together.
 */

import { type CallIdentity, deduplicationKeyOf } from "./calls.ts";

interface Turn {
  readonly key: string | undefined;
  readonly run: () => Promise<void>;
}

export class Turns {
  private readonly completions: Turn[] = [];
  private readonly others: Turn[] = [];
  private readonly claims: Turn[] = [];
  private isBusy = false;

  /** Runs `work` when no other work is running or ahead of it. `call` is the call that it sends, if any. */
  take<Result>(work: () => Promise<Result>, call?: CallIdentity): Promise<Result> {
    return new Promise((resolve, reject) => {
      const turn = { key: call && deduplicationKeyOf(call), run: () => work().then(resolve, reject) };
      if (call?.name === "complete") {
        // The lease's own claim stays ahead, because it would revert after the end.
        const own = deduplicationKeyOf({ ...call, name: "claim" });
        const at = this.claims.findIndex(({ key }) => key === own);
        this.completions.push(...(at < 0 ? [] : this.claims.splice(at, 1)), turn);
      } else (call?.name === "claim" ? this.claims : this.others).push(turn);
      if (!this.isBusy) void this.drain();
    });
  }

  private async drain(): Promise<void> {
    this.isBusy = true;
    const next = () => this.completions.shift() ?? this.others.shift() ?? this.claims.shift();
    for (let turn = next(); turn !== undefined; turn = next()) await turn.run();
    this.isBusy = false;
  }
}
