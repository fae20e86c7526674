import type { DirectoryNode } from "@dekuper/protocol";
import { type Address, isHex } from "viem";
import type { LogStore } from "./log-cache.ts";

const VERSION = 1;

/**
 * Caches the addresses of the endorsed nodes that a member has dialled. A lab's chain runs on one machine, and members must
 * reach their runs while that is down.
 */
export class LabNodeCache {
  readonly #store: LogStore | undefined;
  readonly #texts = new Map<Address, string>();

  constructor(store: LogStore | undefined) {
    this.#store = store;
  }

  async get(node: Address): Promise<DirectoryNode | undefined> {
    try {
      const text = this.#texts.get(node) ?? (await this.#store?.load(`node-${node}`)) ?? "";
      const { version, publicKey, multiaddrs } = JSON.parse(text);
      if (version !== VERSION || !isHex(publicKey) || !Array.isArray(multiaddrs)) return undefined;
      this.#texts.set(node, text);
      return { node, publicKey, multiaddrs: multiaddrs.map(String) };
    } catch {
      return undefined; // missing or damaged
    }
  }

  async set({ node, publicKey, multiaddrs }: DirectoryNode): Promise<void> {
    const text = JSON.stringify({ version: VERSION, publicKey, multiaddrs });
    if (this.#texts.get(node) === text) return;
    this.#texts.set(node, text);
    await this.#store?.save(`node-${node}`, text).catch(() => undefined); // A full disk must not fail a dial.
  }
}
