/**
 * Serves the owner's console. A command changes the same state as `dekuper node price`, `drain` and `resume`, and is
 * accepted once: it must name a random nonce, which changes with every command and every start. So nothing has to be
 * stored, and neither a restart nor a restored backup makes an old signature valid again.
 */

import { randomBytes } from "node:crypto";
import {
  type AnswerOf,
  DekuperError,
  type Deployment,
  decimalPrices,
  groupEarnings,
  MULTISIG_SIGNATURE_SECONDS,
  type NodePrices,
  OWNER_SIGNATURE_SECONDS,
  type OwnerCommand,
  type OwnerSession,
  ownerCommandTypedData,
  ownerSessionTypedData,
  type RequestOf,
} from "@dekuper/protocol";
import { type Address, type Hex, hashTypedData, toHex } from "viem";
import type { Clock } from "../../base/clock.ts";
import type { OracleLog } from "../../base/log.ts";
import { parseRates } from "../../config/load.ts";
import { readDrain, writeDrain } from "../../offers/availability/drain.ts";
import type { Health } from "../../offers/availability/health.ts";
import type { ConfigWatcher } from "../../offers/config-watcher.ts";
import type { Caller } from "../../peers/peer.ts";
import { readEarnings } from "../../storage/sales/reports.ts";
import type { NodeReport } from "./report.ts";
import type { OwnerVerifier } from "./verifier.ts";

export interface OwnerServiceDeps {
  readonly node: Address;
  readonly deployment: Deployment;
  readonly verifier: OwnerVerifier;
  readonly watcher: ConfigWatcher;
  readonly health: Pick<Health, "drain">;
  readonly report: () => Promise<NodeReport>;
  readonly clock: Pick<Clock, "now">;
  readonly log: Pick<OracleLog, "info">;
}

const DAY_SECONDS = 86_400;
const MAX_CLOCK_SKEW_SECONDS = 3_600;
const randomNonce = (): Hex => toHex(randomBytes(32));

export class OwnerService {
  private readonly deps: OwnerServiceDeps;
  private nonce = randomNonce();

  constructor(deps: OwnerServiceDeps) {
    this.deps = deps;
  }

  /** Looks up the owner of the registered node, so that the console also opens during a later RPC outage. */
  async prefetchOwner(): Promise<void> {
    await this.deps.verifier.owner().catch(() => undefined);
  }

  async inspect({ session }: RequestOf<"inspect">, caller: Caller): Promise<AnswerOf<"inspect">> {
    await this.authorize(session, caller);
    const { watcher, report } = this.deps;
    return {
      ...(await report()),
      nonce: watcher.current.remoteControl === true ? this.nonce : undefined,
      rates: watcher.current.rates,
      configuredRates: watcher.consolePrices && watcher.configured.rates,
    };
  }

  async earnings(
    { session, from, days }: RequestOf<"earnings">,
    caller: Caller,
  ): Promise<AnswerOf<"earnings">> {
    await this.authorize(session, caller);
    const lines = readEarnings(this.deps.watcher.current.stateDir, {
      from,
      until: from + days * DAY_SECONDS,
    });
    return { lines: groupEarnings(lines, ["day", "model"]) };
  }

  async control(request: RequestOf<"control">): Promise<AnswerOf<"control">> {
    const { deployment, node, verifier, log } = this.deps;
    // Only the owner can read the nonce, so this check keeps strangers from causing RPC calls.
    this.requireAcceptable(request);
    const typedData = ownerCommandTypedData(deployment, node, request);
    const signer = await verifier.verifyCommand(hashTypedData(typedData), request.signature);
    if (signer === "key") this.requireFresh(request.expiry, OWNER_SIGNATURE_SECONDS.command);
    // A copy of the request may have been accepted meanwhile.
    this.requireAcceptable(request);
    this.nonce = randomNonce();
    this.apply(request.command);
    log.info({ action: request.command.action, signed: typedData.message }, "owner-command");
    return {};
  }

  private apply(command: OwnerCommand): void {
    const { watcher, health } = this.deps;
    if (command.action === "set-prices") watcher.setConsolePrices(this.validated(command.rates));
    else if (command.action === "reset-prices") watcher.setConsolePrices(undefined);
    else {
      // The console sets only the deadline. What `dekuper node drain` has added to it stays.
      const drain =
        command.action === "drain"
          ? { ...(command.by !== undefined && readDrain(watcher.current.stateDir)), by: command.by }
          : undefined;
      writeDrain(watcher.current.stateDir, drain);
      health.drain = drain;
    }
  }

  /** Applies the rules for `rates` in the configuration. A daemon whose GPUs have no price would not start again. */
  private validated(given: NodePrices): NodePrices {
    const rates = parseRates(decimalPrices(given));
    const pricesGpus = ({ gpuHour, gpus = {} }: NodePrices): boolean =>
      gpuHour > 0n || Object.keys(gpus).length > 0;
    if (pricesGpus(rates) || !pricesGpus(this.deps.watcher.configured.rates)) return rates;
    throw new DekuperError("CONFIG_INVALID", "GPUs need a price above 0. To stop selling, drain the node.");
  }

  private async authorize(session: OwnerSession, { peerId = "", host = "" }: Caller): Promise<void> {
    const { deployment, node, verifier, watcher } = this.deps;
    if (watcher.current.remoteControl === false)
      throw new DekuperError("NOT_ALLOWED", "The console is turned off by the setting remoteControl.");
    if (!session.nodes.includes(node))
      throw new DekuperError("NOT_ALLOWED", "The signature is for other nodes.");
    this.requireFresh(session.expiry, MULTISIG_SIGNATURE_SECONDS);
    const hash = hashTypedData(ownerSessionTypedData(deployment, { ...session, peerId }));
    const signer = await verifier.verifySession(hash, session.signature, { peerId, host });
    if (signer === "key") this.requireFresh(session.expiry, OWNER_SIGNATURE_SECONDS.session);
  }

  private requireAcceptable({ nonce, expiry }: RequestOf<"control">): void {
    if (this.deps.watcher.current.remoteControl !== true)
      throw new DekuperError("NOT_ALLOWED", "Changes are turned off by the setting remoteControl.");
    this.requireFresh(expiry, MULTISIG_SIGNATURE_SECONDS);
    if (nonce !== this.nonce)
      throw new DekuperError(
        "NOT_ALLOWED",
        "The signature is out of date: the node has taken a command or restarted since. Sign again.",
      );
  }

  private requireFresh(expiry: number, lifetime: number): void {
    const now = this.deps.clock.now();
    const left = expiry - now / 1000;
    if (left > 0 && left <= lifetime + Math.min(lifetime, MAX_CLOCK_SKEW_SECONDS)) return;
    const time = new Date(now).toISOString();
    const problem = left > 0 ? "expires too late" : "has expired";
    throw new DekuperError("NOT_ALLOWED", `The signature ${problem}. The node's clock shows ${time}.`);
  }
}
