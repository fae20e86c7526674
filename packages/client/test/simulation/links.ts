import {
  DekuperError,
  type Digest,
  type JobRef,
  PROTOCOL,
  protocolMismatch,
  type RequestOf,
  type TreePart,
} from "@dekuper/protocol";
import type { Address } from "viem";
import type { PeerConnections } from "../../src/transport/connections.ts";
import { withTrustGate } from "../../src/transport/trust-gate.ts";
import type { Program } from "./program.ts";
import type { Provider } from "./provider.ts";
import type { ClientTrust } from "./trust.ts";

const QUESTIONS = [
  "offer",
  "prepare",
  "quote",
  "status",
  "extend",
  "spec",
  "note",
  "jobs",
  "members",
] as const;
/** These requests change what a pod does. */
const COMMANDS = ["start", "stop", "pause", "rerun"] as const;
const isAmong = <Kind extends string>(kinds: readonly Kind[], kind: string): kind is Kind =>
  kinds.includes(kind as Kind);

const DIAL_MS = 10_000;

/** The providers as one key of one process reaches them, through the SDK's trust gate. An answer gets lost at times. */
export function linksOf(
  program: Program,
  providers: readonly Provider[],
  consumer: Address,
  trust: ClientTrust,
): PeerConnections {
  const { world } = program;
  const at = (node: Address) => providers.find(({ address }) => address === node) as Provider;
  const cut = () => new DekuperError("PEER_UNREACHABLE", "The node does not answer.");
  const reach = async (node: Address, channel: string, signal?: AbortSignal): Promise<Provider> => {
    signal?.throwIfAborted();
    trust.onRequest(at(node), channel);
    if (at(node).state === "up" && !at(node).isUnreachable && !program.isCutOff) {
      // Every program has this release's code, so only the difference of the numbers counts.
      const ahead = at(node).protocol - program.protocol;
      if (ahead === 0) return at(node);
      await program.wait(50, signal);
      throw protocolMismatch("node", PROTOCOL + ahead);
    }
    await program.wait(world.random.between(1_000, DIAL_MS - 1), signal).catch((error: Error) => {
      if (error?.name !== "TimeoutError") throw error;
    });
    throw cut();
  };
  const ask = async (node: Address, kind: string, request: never, signal?: AbortSignal): Promise<unknown> => {
    const provider = await reach(node, kind, signal);
    if (kind === "status") {
      const witnesses = providers.flatMap(({ address }) => (address === node ? [] : address));
      return program.read(() => ({ ...provider.status(request, consumer), witnesses }));
    }
    if (isAmong(QUESTIONS, kind)) return program.read(() => provider[kind](request, consumer));
    if (isAmong(COMMANDS, kind)) {
      const answer = await program.effect(`the request ${kind}`, () => {
        if (provider.state !== "up") throw cut();
        program.note(`asks ${provider.name} to ${kind}`);
        return provider[kind](request, consumer);
      });
      if (!world.isUnlucky(0.03)) return answer;
      program.note("gets no answer", "lost answer");
      throw cut();
    }
    if (kind === "kept") return program.read(() => provider.kept(request, consumer));
    if (kind === "probe")
      return program.read(() => ({ isGone: at((request as RequestOf<"probe">).node).state !== "up" }));
    if (kind === "copy") {
      const { parts, from } = request as RequestOf<"copy">;
      const source = await reach(from.node, "get", signal);
      await program.read(() => parts.map((name) => provider.parts.set(name, source.parts.require(name))));
    } else if (kind !== "parts") throw new Error(`The model has no channel ${kind}.`);
    return {};
  };
  const links = {
    ask,
    get: async (node: Address, name: Digest, signal?: AbortSignal) => {
      const { parts, downloadError } = await reach(node, "get", signal);
      if (downloadError !== undefined) return program.resume(Promise.reject(downloadError));
      return program.read(() => parts.require(name));
    },
    put: async (node: Address, _lease: unknown, part: TreePart, signal?: AbortSignal) => {
      const { parts } = await reach(node, "put", signal);
      if (parts.has(part.name)) return;
      const bytes = await part.seal();
      await program.read(() => parts.set(part.name, Uint8Array.from(bytes)));
    },
    /** One request and its answer, as a controller's port takes them. */
    dial: async (node: Address, lease: RequestOf<"dial">, signal?: AbortSignal) => {
      const provider = await reach(node, "dial", signal);
      const answer = await program.read(() => provider.listenerOf(lease, consumer));
      const told = Promise.withResolvers<string>();
      told.promise.catch(() => undefined);
      let request = "";
      const tell = () => void answer(request).then(told.resolve, () => told.reject(cut()));
      return {
        write: async (bytes: Uint8Array) => {
          request += Buffer.from(bytes);
        },
        end: () =>
          request.includes("kind") ? program.effect("telling the controller", tell) : program.read(tell),
        pieces: async function* () {
          const text = await program.resume(told.promise);
          if (world.isUnlucky(0.03)) throw cut();
          yield { stream: "stdout", bytes: Buffer.from(text) };
        },
        close: () => told.reject(cut()),
      };
    },
    /** Commands print nothing. A log ends with its command. */
    logs: (node: Address, job: JobRef) => ({
      [Symbol.asyncIterator]: () => ({
        next: async () => {
          trust.onRequest(at(node), "logs");
          await program.resume(at(node).endOf(job));
          return { done: true };
        },
      }),
    }),
    isSilent: (node: Address) => at(node).state !== "up" || program.isCutOff,
    presence: () => {
      const present = providers.filter(({ state }) => state === "up");
      return new Map(
        present.map(({ address, isBusy }) => [
          address,
          { receivedAt: world.clock.now(), heartbeat: { freeGpus: Number(!isBusy), leases: 0 } },
        ]),
      );
    },
    stop: async () => undefined,
  };
  return withTrustGate(links as never, trust.source);
}
