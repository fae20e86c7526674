/**
 * Paces the mesh's requests to other nodes and to the chain. Each replica of a group follows all the others, so a node with
 * many replicas would otherwise exceed the few streams that another node grants it, and read each lease many times.
 */

import type { AnswerOf, LeaseRef, RequestOf } from "@dekuper/protocol";
import type { Address } from "viem";
import { leaseName } from "../../base/lease-name.ts";
import type { ChainLease } from "../../chain/leases.ts";

export interface LinkRequestDeps {
  /** Asks another node how to reach the workers of its lease. */
  readonly ask: (node: Address, request: RequestOf<"link">, signal: AbortSignal) => Promise<AnswerOf<"link">>;
  /** Reads the current state of another node's lease from the chain. */
  readonly readLease: (node: Address, lease: LeaseRef) => Promise<ChainLease>;
}

const REQUEST_TIMEOUT_MS = 15_000;

export class LinkRequests {
  private readonly deps: LinkRequestDeps;
  /** The last request of a replica to each node. Every replica has at most one request for each seat. */
  private readonly asking = new Map<Address, Promise<unknown>>();
  private readonly reading = new Map<string, Promise<ChainLease>>();

  constructor(deps: LinkRequestDeps) {
    this.deps = deps;
  }

  /** The requests of replicas go to each node one at a time. */
  ask(node: Address, request: RequestOf<"link">, signal: AbortSignal): Promise<AnswerOf<"link">> {
    const send = () =>
      this.deps.ask(node, request, AbortSignal.any([signal, AbortSignal.timeout(REQUEST_TIMEOUT_MS)]));
    if (request.group === undefined) return send();
    const answer = (this.asking.get(node) ?? Promise.resolve()).then(send, send).finally(() => {
      if (this.asking.get(node) === answer) this.asking.delete(node);
    });
    this.asking.set(node, answer);
    return answer;
  }

  /** Callers share a read that is under way. */
  readLease(node: Address, lease: LeaseRef): Promise<ChainLease> {
    const key = `${node} ${leaseName(lease)}`;
    const read =
      this.reading.get(key) ?? this.deps.readLease(node, lease).finally(() => this.reading.delete(key));
    this.reading.set(key, read);
    return read;
  }
}
