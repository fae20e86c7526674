import assert from "node:assert/strict";
import { once } from "node:events";
import { createServer, type Server } from "node:http";
import { text } from "node:stream/consumers";
import { after, before, beforeEach, describe, it, type TestContext } from "node:test";
import { type AgentCaller, AgentRefusal } from "../../../src/cluster/agents/agent-request.ts";
import { AGENT_PORT, DirectPodRoute } from "../../../src/cluster/agents/direct-route.ts";
import { aPart } from "../../peers/network.ts";
import { aStore } from "../../stores.ts";

/** A loopback address that only this process uses: the port is fixed, and other test runs may go on beside this one. */
const ownAddress = (number: number) =>
  [127, process.pid >> 14, (process.pid >> 6) % 256, (process.pid % 64) * 4 + number].join(".");
const [POD, NOBODY, AILING] = [ownAddress(1), ownAddress(2), ownAddress(3)];
/** Puts a part into the pod with a real store. Returns whether it took the direct way. */
const store = await aStore({ after });
async function send(way: DirectPodRoute, link: AgentCaller, text = "sealed"): Promise<boolean> {
  const { name, bytes } = aPart(text);
  await store.put("given/all", name, bytes);
  const { plane = assert.fail() } = store.forPods({ onMoved: () => undefined });
  return (
    (await way.transfer(link, (pod) => plane.send(pod, [name], new AbortController().signal))) !== undefined
  );
}

/** Stops the clock of `AbortSignal.timeout`. The returned function ends the limits that are at most so long. */
function holdLimits(t: TestContext): (passedMs: number) => void {
  const limits = new Map<AbortController, number>();
  t.mock.method(AbortSignal, "timeout", (ms: number) => {
    const limit = new AbortController();
    limits.set(limit, ms);
    return limit.signal;
  });
  return (passedMs) => {
    for (const [limit, ms] of limits) if (ms <= passedMs) limit.abort();
  };
}

describe("the direct way to a pod's agent", () => {
  let agent: Server;
  let token = "";
  const taken: string[] = [];
  const link = {
    asked: 0,
    async ask({ body }: { readonly body?: unknown }) {
      this.asked++;
      token = (body as { token: string }).token;
    },
  };
  beforeEach(() => {
    link.asked = 0;
  });
  before(async () => {
    agent = createServer(async (request, response) => {
      const isKnown = request.headers.authorization === `Bearer ${token}`;
      const body = await text(request);
      if (request.url !== "/alive" && !isKnown) response.statusCode = 403;
      else if (body === "bad") response.statusCode = 422;
      else taken.push(body);
      response.end(JSON.stringify({ error: "no" }));
    });
    agent.listen(AGENT_PORT, POD);
    await once(agent, "listening");
  });
  after(() => {
    agent.close();
    agent.closeAllConnections();
  });

  it("takes parts with a token that the link brought", async () => {
    const way = new DirectPodRoute(POD, {});
    for (const _ of [1, 2]) await send(way, link);
    assert.deepEqual([link.asked, taken.slice(-2)], [1, ["sealed", "sealed"]]);
    await assert.rejects(send(way, link, "bad"), { code: "BLOB_CORRUPT" });
  });

  it("offers ssh only if the agent knows that request", async (t) => {
    const keys = { certificate: "AAAA", token: "once" };
    const admit = (answer: () => Promise<unknown>) =>
      new DirectPodRoute(POD, {}).admitSsh(
        { ask: async ({ path }) => path === "/ssh" && answer() },
        t.signal,
      );
    assert.deepEqual(await admit(async () => keys), { ...keys, address: `${POD}:${AGENT_PORT}` });
    assert.equal(
      await admit(() => Promise.reject(new AgentRefusal(404, "the agent answered 404"))),
      undefined,
    );
  });

  it("falls back to the link if the agent has forgotten the token", async () => {
    const way = new DirectPodRoute(POD, {});
    await send(way, link);
    token = "another";
    assert.equal(await send(way, link), false);
  });

  it("tells an agent that lives from one that is only silent, and from one that is gone", async (t) => {
    const pass = holdLimits(t);
    let isSilent = false;
    const ailing = createServer((_, response) => (isSilent ? pass(3_000) : response.end()));
    t.after(() => ailing.close().closeAllConnections());
    await once(ailing.listen(AGENT_PORT, AILING), "listening");
    const way = new DirectPodRoute(AILING, {});
    const seen = [await way.reach()];
    await send(way, link);
    seen.push(await way.reach());
    isSilent = true;
    seen.push(await way.reach());
    ailing.close().closeAllConnections();
    seen.push(await way.reach());
    assert.deepEqual(seen, ["unknown", "reached", "busy", "not reached"]);
  });

  it("waits for an agent that accepts at once and answers late", async (t) => {
    const pass = holdLimits(t);
    const busy = createServer(({ url }, response) => {
      if (url === "/alive") pass(3_500);
      response.end();
    });
    await once(busy.listen(AGENT_PORT, AILING), "listening");
    t.after(() => busy.close().closeAllConnections());
    const way = new DirectPodRoute(AILING, {});
    assert.equal(await send(way, link), true);
  });

  it("pauses after a pod could not be reached", async () => {
    const network = {};
    const before = link.asked;
    assert.equal(await send(new DirectPodRoute(NOBODY, network), link), false);
    assert.equal(await send(new DirectPodRoute(POD, network), link), false);
    assert.equal(link.asked, before);
  });

  it("goes on after one pod has vanished, if others have answered", async () => {
    const network = {};
    for (const address of [POD, NOBODY, POD]) {
      const way = new DirectPodRoute(address, network);
      assert.equal(await send(way, link), address === POD);
    }
  });
});
