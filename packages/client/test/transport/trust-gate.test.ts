import { deepEqual, equal, rejects } from "node:assert/strict";
import { describe, it } from "node:test";
import { TrustSource } from "../../src/chain/trust-source.ts";
import type { NodeEndorsement } from "../../src/model/trust.ts";
import { EMPTY_USER_TRUST } from "../../src/model/user-trust.ts";
import type { PeerConnections } from "../../src/transport/connections.ts";
import { connectionsFor, withTrustGate } from "../../src/transport/trust-gate.ts";
import { address } from "../builders.ts";

const [node, lab] = [address(1), address(2)];
const UNTRUSTED = { code: "NODE_UNTRUSTED" };

function gated(status: NodeEndorsement["status"] | Error) {
  const world = { status, user: EMPTY_USER_TRUST, now: 0, reads: 0, sent: [] as string[] };
  const source = new TrustSource({
    network: { endorsers: [{ address: lab }] },
    userTrust: () => world.user,
    clock: { now: () => world.now },
    endorsements: async () => {
      world.reads++;
      if (world.status instanceof Error) throw world.status;
      return [{ endorser: lab, subject: node, status: world.status }];
    },
  });
  const raw = {
    ask: async (_: unknown, kind: string) => world.sent.push(kind),
    put: async () => world.sent.push("put"),
  };
  return { world, links: withTrustGate(raw as unknown as PeerConnections, source) };
}

const send = (links: PeerConnections, kind: string, request = {}): Promise<unknown> =>
  kind === "put"
    ? links.put(node, {} as never, {} as never)
    : links.ask(node, kind as never, request as never);

describe("the trust gate", () => {
  it("lets a client read from a refused node and leave it, and refuses even a channel that it does not know", async () => {
    const { world, links } = gated("revoked");
    for (const kind of "offer prepare put copy pull reuse quote start rerun grant extend probe measure resolve future".split(
      " ",
    ))
      await rejects(send(links, kind), UNTRUSTED, kind);
    const open = ["status", "stop", "pause", "saving", "parts", "kept", "volumes", "discard"];
    for (const kind of open) await send(links, kind);
    deepEqual(world.sent, open);
  });

  it("admits a node for one run only", async () => {
    const { world, links } = gated("revoked");
    await send(connectionsFor(links, { trust: "anyone" }), "start");
    await send(connectionsFor(links, { only: [node] }), "put");
    await rejects(send(links, "start"), UNTRUSTED);
    deepEqual(world.sent, ["start", "put"]);
  });

  it("reads the endorsement again for each key and each batch of URLs", async () => {
    for (const [kind, request] of [
      ["start"],
      ["rerun"],
      ["grant"],
      ["prepare", { inputLinks: {} }],
      ["prepare", { hubLinks: [{ url: "" }] }],
    ] as const) {
      const { world, links } = gated("active");
      await send(links, kind, request);
      world.status = "revoked";
      await rejects(send(links, kind, request), UNTRUSTED, kind);
    }
  });

  it("ends an upload at once after a block, and within five seconds of a revocation", async () => {
    const { world, links } = gated("active");
    await Promise.all(Array.from({ length: 100 }, () => send(links, "put")));
    equal(world.reads, 1);
    world.user = { ...EMPTY_USER_TRUST, blocked: [node] };
    await rejects(send(links, "put"), /blocked by you/);
    Object.assign(world, { user: EMPTY_USER_TRUST, status: "revoked", now: 5_000 });
    await rejects(send(links, "put"), /revoked/);
  });

  it("sends nothing while the registry is unreadable, and says why", async () => {
    const { world, links } = gated(new Error("No RPC answers."));
    await rejects(send(links, "put"), {
      code: "ENDORSEMENTS_UNREADABLE",
      retryable: true,
      message: /No RPC answers/,
    });
    world.status = "active";
    await send(links, "put");
    deepEqual(world.sent, ["put"]);
  });
});
