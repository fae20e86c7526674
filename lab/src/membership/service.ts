/** The part of a lab's server that redeems invitations, finishes interrupted changes, endorses new nodes, refills gas and renews credits. */

import { setTimeout as sleep } from "node:timers/promises";
import { chainError, readNodes } from "@dekuper/client/internal/market";
import { type Address, verifyMessage, zeroAddress } from "viem";
import { type JoinAnswer, type JoinRequest, joinStatement } from "../../../cli/src/plugin-api.ts";
import type { Lab } from "../founder/lab-folder.ts";
import { claim, Refused, requireInvitation } from "./claim.ts";
import { serverOf } from "./invitations.ts";
import { joinHandler, type RequestHandler } from "./join-handler.ts";
import { namesHandler } from "./names-handler.ts";
import { reconcile } from "./reconcile.ts";
import { Refills } from "./refills.ts";
import { isDue, renew } from "./renewals.ts";
import { type Entry, editRoster, isSameName, readRoster, requireEntry, unixNow } from "./roster.ts";
import { type Endorsed, isAdmitted, readMembership } from "./status.ts";
import { Treasury } from "./treasury.ts";

/** The pauses between passes. An existing chain's RPC may charge for each request. */
const PACES = {
  embedded: { reconcileMs: 2_000, refillMs: 10_000 },
  existing: { reconcileMs: 10_000, refillMs: 60_000 },
};

type Log = (line: string) => void;

export function startMembership(lab: Lab, log: Log): Membership {
  return new Membership(lab, log).start();
}

export class Membership {
  readonly handler: RequestHandler;
  readonly namesHandler: RequestHandler;
  readonly #lab: Lab;
  readonly #log: Log;
  readonly #treasury: Treasury;
  readonly #refills: Refills;
  readonly #closing = new AbortController();
  /** The last error code of each job, so that a lasting failure is logged once. */
  readonly #failures = new Map<string, string>();
  #loops: Promise<void>[] = [];

  constructor(lab: Lab, log: Log) {
    this.#lab = lab;
    this.#log = log;
    this.#treasury = new Treasury(lab);
    this.#refills = new Refills(this.#treasury);
    this.namesHandler = namesHandler(lab, this.#treasury.market);
    this.handler = joinHandler(
      (request) => this.#redeem(request),
      (error) => this.#report("redeem an invitation", error),
    );
  }

  start(): this {
    const { reconcileMs, refillMs } = PACES[this.#lab.isEmbedded ? "embedded" : "existing"];
    this.#loops = [
      this.#repeat("update the members", reconcileMs, () => this.reconcileAll()),
      this.#repeat("refill gas", refillMs, () => this.refillAll()),
      this.#repeat("renew credits", refillMs, () => this.renewAll(unixNow())),
    ];
    return this;
  }

  async close(): Promise<void> {
    this.#closing.abort();
    await Promise.all(this.#loops);
  }

  async reconcileAll(): Promise<void> {
    for (const { name, address, pending } of readRoster(this.#lab.folder).entries)
      if (pending !== undefined)
        await this.#attempt(`${pending} ${name}`, () =>
          reconcile(this.#treasury, address, this.#closing.signal),
        );
  }

  async refillAll(): Promise<void> {
    const { roster, endorsed } = await readMembership(this.#lab, this.#treasury.market);
    const supply = await this.#refills.supply();
    for (const entry of roster.entries.filter((one) => isAdmitted(one, endorsed)))
      await this.#attempt(`refill ${entry.name}`, () =>
        this.#refills.topUp(entry, supply, this.#closing.signal),
      );
  }

  async renewAll(now: number): Promise<void> {
    const isWaiting = (entry: Entry): boolean => isDue(entry, now) || (!entry.pending && entry.owed !== "0");
    if (!readRoster(this.#lab.folder).entries.some(isWaiting)) return;
    const { roster, endorsed } = await readMembership(this.#lab, this.#treasury.market);
    for (const entry of roster.entries.filter((one) => isWaiting(one) && isAdmitted(one, endorsed)))
      await this.#attempt(`renew the credits of ${entry.name}`, () =>
        renew(this.#treasury, entry.address, now, this.#closing.signal),
      );
  }

  async #redeem(request: JoinRequest): Promise<JoinAnswer> {
    const { folder } = this.#lab;
    const { signal } = this.#closing;
    const { credits, usedBy } = requireInvitation(readRoster(folder), request, unixNow());
    const { address, signature, kind, owner = zeroAddress } = request;
    if (address === undefined) return {};
    const endorsed = await this.#requireEligible(address, request, usedBy !== undefined);
    if (signature === undefined) return {};
    const message = joinStatement(serverOf(this.#lab).fingerprint, request);
    const isSigned = await verifyMessage({ address, message, signature }).catch(() => false);
    if (!isSigned || (kind === "node" ? owner === zeroAddress : request.owner !== undefined))
      throw new Refused("malformed");
    const entry = await editRoster(folder, (roster) =>
      claim(roster, { ...request, address }, endorsed, unixNow()),
    );
    if (usedBy === undefined) this.#log(`The ${kind} ${entry.name} joins as ${address}.`);
    await this.#refills.topUp(entry, await this.#refills.supply(), signal);
    // This includes the key that the new one replaces.
    for (const one of readRoster(folder).entries)
      if (one.pending !== undefined && isSameName(one.name, entry.name))
        await reconcile(this.#treasury, one.address, signal);
    await this.#requireEligible(address, request, true);
    return { name: entry.name, credits };
  }

  /** Refuses a node that could not be endorsed, and a key that was removed after it had used this invitation. */
  async #requireEligible(
    address: Address,
    { kind, owner }: JoinRequest,
    hasJoined: boolean,
  ): Promise<Endorsed> {
    const { market } = this.#treasury;
    const [node] = kind === "node" ? await readNodes(market, [address]) : [];
    if (node?.isRetired) throw new Refused("retired");
    if (node !== undefined && owner !== undefined && node.owner !== owner) throw new Refused("other-owner");
    const { roster, endorsed } = await readMembership(this.#lab, market);
    if (hasJoined && !isAdmitted(requireEntry(roster, address), endorsed)) throw new Refused("removed");
    return endorsed;
  }

  async #repeat(job: string, pauseMs: number, pass: () => Promise<void>): Promise<void> {
    const { signal } = this.#closing;
    while (await sleep(pauseMs, true, { signal }).catch(() => false)) await this.#attempt(job, pass);
  }

  /** One job's failure must not hold up the others. The next pass tries it again. */
  async #attempt(job: string, work: () => Promise<void>): Promise<void> {
    if (this.#closing.signal.aborted) return;
    await work().then(
      () => this.#failures.delete(job),
      (error: unknown) => this.#report(job, error),
    );
  }

  #report(job: string, error: unknown): void {
    const { code, message, hint } = chainError(error, job, this.#lab.network);
    if (this.#closing.signal.aborted || this.#failures.get(job) === code) return;
    this.#failures.set(job, code);
    this.#log(`Cannot ${job}: ${message} ${hint}`);
  }
}
