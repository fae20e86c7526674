import { createMarket, Dekuper, type RunOverview, type SupervisorEvent } from "@dekuper/client";
import type { AccountSigner } from "@dekuper/client/internal/account";
import { newSpendingKey, type SpendingKey, taskKeyOf } from "@dekuper/client/internal/account";
import { type Market, walletClientOf } from "@dekuper/client/internal/market";
import type { PeerConnections } from "@dekuper/client/internal/peers";
import { RunCopies } from "@dekuper/client/internal/results";
import { poll, systemClock } from "@dekuper/client/internal/time";
import { type Address, type Hex, sha256, stringToBytes } from "viem";
import { browserConnections } from "../peers/browser-connections.ts";
import { browserLocks } from "../storage/browser-locks.ts";
import { browserChainLogStore } from "../storage/browser-logs.ts";
import { browserRunRecordStore } from "../storage/browser-records.ts";
import { loadShownCurves } from "../watch/lineage.ts";
import { idOf } from "../watch/run-states.ts";
import { RunViewStore } from "../watch/view-store.ts";
import type { Backups } from "./backups.ts";
import { browserFiles } from "./browser-files.ts";
import { listPendingStops, type PendingStop, savePendingStop, sendStop } from "./stops.ts";

export interface SupervisionOptions {
  readonly market: Market;
  readonly links: PeerConnections;
  /** The account's keys, starting with the one that places new orders. Empty before sign-in. */
  readonly keys: readonly SpendingKey[];
  /** Undefined if the browser's storage is blocked. The runs' files are then copied into memory. */
  readonly backups: Backups | undefined;
  /** Called when a run's phase has changed. */
  readonly onChange: () => void;
  /** Ends this tab's work on all runs. */
  readonly signal: AbortSignal;
}

/** Delay between attempts to send a pending stop request, in milliseconds. */
const RETRY_DELAY_MS = 5_000;
const BACKUP_SALT = sha256(stringToBytes("backups of runs"));

/** Manages the account's runs in this tab. It hosts the SDK's supervisor, and has a view store for each run on display. */
export class Supervision {
  readonly dekuper: Dekuper;
  /** Called when a run ends or the balance runs low. */
  readonly newsListeners = new Set<(title: string) => void>();
  readonly onChange: () => void;
  readonly signal: AbortSignal;
  readonly #backups: Backups | undefined;
  /** The copies of each run's files, keyed by `idOf(run)`. */
  readonly #copies = new Map<Hex, RunCopies>();
  readonly #keys: SupervisionOptions["keys"];
  readonly #watches = new Map<Hex, RunViewStore>();
  /** The stop requests that this tab is sending. */
  readonly #sending = new Set<PendingStop>();

  constructor({ market, links, keys, backups, onChange, signal }: SupervisionOptions) {
    this.#backups = backups;
    this.#keys = keys;
    this.onChange = onChange;
    this.signal = signal;
    const { network, publicClient } = market;
    // Nothing is sent before the sign-in, so any key will do.
    const [key = newSpendingKey(), ...former] = keys;
    const signerOf = (key: SpendingKey) => {
      const links = browserConnections(market, key);
      signal.addEventListener("abort", () => void links.stop());
      const wallet = walletClientOf(network, key.account);
      return { key, market: createMarket({ network, publicClient, wallet }), links };
    };
    const store = browserRunRecordStore(network.deployment.taskRegistry);
    const files = browserFiles(
      (id) => this.copiesOf(id),
      () => this.dekuper.account,
      (id) => this.#eraseCopies(id),
    );
    const host = { clock: systemClock, locks: browserLocks, store, files };
    this.dekuper = new Dekuper(host, [{ key, market, links }, ...former.map(signerOf)], {
      signerOf,
      store: browserChainLogStore(network.deployment),
    });
    const isNeeded = async (id: Hex): Promise<boolean> => {
      const run = await this.dekuper.local.find(id);
      return run !== undefined && run.end?.outcome === undefined;
    };
    backups?.deleteExpired(isNeeded).catch(() => undefined); // the next page tries again
  }

  /** Returns the key and connections for a consumer address, or undefined if it belongs to another account. */
  accessOf(consumer: Address | undefined): AccountSigner | undefined {
    const isOwn = this.#keys.some(({ account }) => account.address === consumer);
    const { account } = this.dekuper;
    return isOwn || (consumer && account.allowances?.signerAt(consumer))
      ? account.access(consumer)
      : undefined;
  }

  /** False if the copies are in memory. */
  get hasBackups(): boolean {
    return this.#backups !== undefined;
  }

  copiesOf(id: Hex): RunCopies {
    const [key] = this.#keys;
    const copies =
      this.#copies.get(id) ??
      new RunCopies(
        key && this.#backups && { storage: this.#backups.storageOf(id), key: taskKeyOf(key, BACKUP_SALT) },
      );
    this.#copies.set(id, copies);
    return copies;
  }

  deleteCopies(id: Hex): void {
    this.#eraseCopies(id).catch(() => undefined); // what is left expires
  }

  async #eraseCopies(id: Hex): Promise<void> {
    this.#copies.delete(id);
    await this.#backups?.delete(id);
  }

  /** Deletes runs here and at their providers. The user has seen what is lost with them. */
  async delete(runs: readonly RunOverview[]): Promise<void> {
    await this.dekuper.delete(runs, {
      force: true,
      signal: this.signal,
      cachedCurvesOf: (run) => loadShownCurves(this.dekuper, run),
    });
    for (const run of runs) this.#watches.delete(idOf(run));
  }

  watchOf(run: RunOverview): RunViewStore {
    const watch = this.#watches.get(idOf(run)) ?? new RunViewStore(this, run);
    this.#watches.set(idOf(run), watch);
    watch.run = run;
    return watch;
  }

  /** Stops a run. Until the stop is confirmed, the browser warns before closing this tab. The request survives the tab. */
  stop(stop: PendingStop): void {
    savePendingStop(this.dekuper, stop);
    const warn = (leaving: Event): void => leaving.preventDefault();
    addEventListener("beforeunload", warn);
    void this.#send(stop).then(() => removeEventListener("beforeunload", warn));
  }

  /** Stops a sweep or a list. If that throws, or this tab closes, `repeatStops` sends it again. */
  async stopGroup(consumer: Address, groupId: string): Promise<void> {
    const stop = { consumer, id: `group ${groupId}`, now: false } as const;
    savePendingStop(this.dekuper, stop);
    this.#sending.add(stop);
    try {
      await sendStop(this.dekuper, stop, {
        signal: this.signal,
        onEvent: ({ kind }) => void (kind === "phase" && this.onChange()),
      });
    } finally {
      this.#sending.delete(stop);
      this.onChange();
    }
  }

  /** Retries a stop request until it is confirmed. Each failed attempt shows as a warning on the run's page. */
  async #send(stop: PendingStop): Promise<void> {
    const { dekuper, signal } = this;
    const onEvent = (event: SupervisorEvent): void => {
      if (event.kind === "phase") this.onChange();
      if (event.kind === "activity") warn(event.detail);
    };
    const warn = (why = ""): void =>
      this.#watches.get(stop.id as Hex)?.warn(`The stop is not confirmed yet. ${why}`);
    const isStopped = (): Promise<boolean> =>
      sendStop(dekuper, stop, { signal, onEvent }).then(
        () => true,
        (error: Error) => {
          warn(error.message);
          return false;
        },
      );
    this.#sending.add(stop);
    await poll(isStopped, { everyMs: RETRY_DELAY_MS, signal }).then(this.onChange, () => undefined); // if this tab closes, the next one retries
    this.#sending.delete(stop);
  }

  /** Stops a run that has no provider yet. */
  cancel(run: RunOverview): void {
    this.stop({ consumer: run.consumer, id: idOf(run), now: true });
  }

  /** Sends the stop requests that other tabs left pending, and keeps checking for more while this tab is open. */
  repeatStops(): void {
    const takeUp = async (): Promise<false> => {
      for (const stop of listPendingStops(this.dekuper))
        if (![...this.#sending].some(({ id, now }) => id === stop.id && now === stop.now))
          void this.#send(stop);
      return false;
    };
    poll(takeUp, { everyMs: RETRY_DELAY_MS, signal: this.signal }).catch(() => undefined);
  }
}
