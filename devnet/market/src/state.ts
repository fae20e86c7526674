import { existsSync, readdirSync, rmdirSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import type { RecordFormat } from "@dekuper/client/internal/storage";
import { readRecord, writeRecord } from "@dekuper/client/node/internal/storage";
import { DekuperError, type Network } from "@dekuper/protocol";
import type { Address, Hex } from "viem";
import { generatePrivateKey, privateKeyToAccount } from "viem/accounts";
import { type DetachedProcess, runsFolder, writePrivateFile } from "../../../cli/src/plugin-api.ts";

/** An account of the local network. Its key lies in the state folder, which only this user can read. */
export interface LocalAccount {
  readonly address: Address;
  readonly privateKey: Hex;
}

export function freshAccount(): LocalAccount {
  const privateKey = generatePrivateKey();
  return { privateKey, address: privateKeyToAccount(privateKey).address };
}

/** One provider of the local network. */
export interface LocalProvider {
  readonly name: string;
  /** Receives the pay. */
  readonly owner: LocalAccount;
  /** The node itself. */
  readonly operator: LocalAccount;
  /** The embedded cluster's state folder; undefined where the provider uses an existing cluster. */
  readonly clusterDir?: string;
  /** Whether a local cluster's GPUs are simulated. Its daemon then need not test it. */
  readonly isSimulated?: boolean;
  readonly kubeconfig: string;
  /** Holds the daemon's configuration, keystore, log and state, and the owner's key. */
  readonly nodeDir: string;
  /** Serves the daemon's /healthz, /readyz, /metrics and /status. */
  readonly statusUrl: string;
}

/** A state folder of the user who started the market with sudo: see sudo.ts. */
export interface SharedFolder {
  readonly dir: string;
  readonly uid: number;
  readonly gid: number;
}

/** Everything that `up` has started so far. It is saved after each step, so that `down` finds everything even after a crash. */
export interface LocalNetwork {
  readonly startedAt: string;
  readonly network?: Network;
  readonly accounts: { readonly deployer: LocalAccount; readonly consumer: LocalAccount };
  /** The consumer's deposit. */
  readonly deposit?: { readonly hash: Hex; readonly gasUsed: string };
  readonly providers: readonly LocalProvider[];
  readonly processes: readonly DetachedProcess[];
  readonly clusterDirs: readonly string[];
  readonly dappUrl?: string;
  readonly shared?: SharedFolder;
}

const FORMAT: RecordFormat<LocalNetwork> = {
  name: "record of the local market",
  version: 1,
  fields: {
    startedAt: "string",
    network: "object?",
    accounts: "object",
    deposit: "object?",
    providers: "array",
    processes: "array",
    clusterDirs: "array",
    dappUrl: "string?",
    shared: "object?",
  },
};

/** A local network that has started. */
export type StartedNetwork = LocalNetwork & { readonly network: Network };

const STOPPING = "stopping";

/** The record of one local network in its state folder. */
export class NetworkState {
  readonly dir: string;

  constructor(dir: string) {
    this.dir = dir;
  }

  get recordFile(): string {
    return join(this.dir, "local.json");
  }

  /** What clients read (`--network`). */
  get networkFile(): string {
    return join(this.dir, "network.json");
  }

  path(...parts: string[]): string {
    return join(this.dir, ...parts);
  }

  load(): LocalNetwork | undefined {
    return readRecord(FORMAT, this.recordFile);
  }

  /** The started network, or `NETWORK_UNKNOWN`. */
  require(): StartedNetwork {
    const record = this.load();
    if (record?.network === undefined) {
      throw new DekuperError("NETWORK_UNKNOWN", `No local network runs from ${this.dir}.`);
    }
    return { ...record, network: record.network };
  }

  save(record: LocalNetwork): LocalNetwork {
    writeRecord(FORMAT, this.recordFile, record);
    if (record.network !== undefined) {
      const burnerKey = record.accounts.consumer.privateKey;
      writePrivateFile(this.networkFile, `${JSON.stringify({ ...record.network, burnerKey }, null, 2)}\n`);
    }
    return record;
  }

  update(change: (record: LocalNetwork) => LocalNetwork): LocalNetwork {
    const record = this.load();
    if (record === undefined)
      throw new DekuperError("INTERNAL", `${this.recordFile} vanished while the network starts.`);
    return this.save(change(record));
  }

  /** Adds a process to the record, in place of an earlier one with its name. */
  recordProcess(started: DetachedProcess): void {
    this.update((record) => ({
      ...record,
      processes: [...record.processes.filter(({ name }) => name !== started.name), started],
    }));
  }

  /** Tells `dekuper start` that the parts are about to end on purpose. The file is empty, so this works on a full disk. */
  markStopping(): void {
    writeFileSync(this.path(STOPPING), "");
  }

  get isStopping(): boolean {
    return existsSync(this.path(STOPPING));
  }

  /** Removes this network's files. The folder stays if it holds others, such as the runs on another network. */
  remove(): void {
    const { network } = this.load() ?? {};
    const own = ["providers", "chain-states", "chain.log", "dapp.log"].map((name) => this.path(name));
    if (network !== undefined) own.push(runsFolder(this.dir, network));
    for (const path of [...own, this.networkFile, this.recordFile, this.path(STOPPING)])
      rmSync(path, { recursive: true, force: true });
    for (const folder of [this.path("runs"), this.dir])
      if (existsSync(folder) && readdirSync(folder).length === 0) rmdirSync(folder);
  }
}
