import assert from "node:assert/strict";
import { randomBytes } from "node:crypto";
import type { ServerHttp2Stream } from "node:http2";
import { describe, it, type TestContext } from "node:test";
import { AgentConnection } from "../../../src/cluster/agents/agent-link.ts";
import { until } from "../../until.ts";
import { FakeAgent } from "../fake-agent.ts";

const signal = () => AbortSignal.timeout(180_000);

function connect(t: TestContext, agent = new FakeAgent()) {
  const heard: (string | undefined)[] = [];
  const link: AgentConnection = new AgentConnection(agent.open, () => heard.push(link.state?.phase));
  t.after(() => link.stop());
  return { agent, link, heard };
}

/** Returns both ends of an answer of which only the head has arrived. */
async function begunAnswer(agent: FakeAgent, link: AgentConnection) {
  const begun = Promise.withResolvers<ServerHttp2Stream>();
  agent.answer = () => (stream) => {
    stream.respond();
    begun.resolve(stream);
  };
  const { bytes } = await link.request({ method: "GET", path: "/log" }, signal());
  return { stream: await begun.promise, bytes };
}

describe("the connection to a pod's agent", () => {
  it("knows the agent's last state, and tells of each change once", async (t) => {
    const { agent, link, heard } = connect(t);
    await link.firstTry;
    assert.equal(link.state?.phase, "waiting");
    agent.say({ phase: "running", attempt: 1 });
    agent.say({ logBytes: 100 });
    agent.say({ phase: "ended", exitCode: 3 });
    await until(() => link.state?.phase === "ended");
    assert.deepEqual(heard, ["waiting", "running", "ended"]);
  });

  it("keeps a deleted pod alive only on request", async (t) => {
    const { agent, link } = connect(t);
    await link.firstTry;
    assert.equal(agent.isHeld, false);
    const holding = new AgentConnection(agent.open, () => undefined, { holdsEvicted: true });
    t.after(() => holding.stop());
    await holding.firstTry;
    assert.equal(agent.isHeld, true);
  });

  it("sends bytes and JSON, and returns what the agent answers", async (t) => {
    const { agent, link } = connect(t);
    const part = randomBytes(8 * 2 ** 20);
    agent.answer = ({ path, body }) =>
      path === "/parts/0x1" ? { status: 204 } : { json: { got: JSON.parse(body.toString()) } };
    assert.equal(await link.ask({ method: "PUT", path: "/parts/0x1", body: part }, signal()), undefined);
    assert.ok(agent.seen[0]?.body.equals(part));
    const answer = await link.ask({ method: "POST", path: "/open?a=1", body: { salt: "0x" } }, signal());
    assert.deepEqual(answer, { got: { salt: "0x" } });
    assert.equal(agent.seen[1]?.query.get("a"), "1");
  });

  it("throws the agent's own words if that refuses", async (t) => {
    const agent = new FakeAgent();
    agent.answer = () => ({ status: 409, json: { error: "The command runs." } });
    const { link } = connect(t, agent);
    await assert.rejects(link.ask({ method: "POST", path: "/open", body: {} }, signal()), {
      name: "AgentRefusal",
      status: 409,
      message: "The command runs.",
    });
  });

  it("is renewed after it broke, and keeps the last state in the meantime", async (t) => {
    const { agent, link } = connect(t);
    await link.firstTry;
    agent.refusal = new Error("no such pod");
    agent.cut();
    await until(() => !link.isConnected);
    assert.equal(link.state?.phase, "waiting");
    await until(() => agent.connections > 2);
    agent.state = { ...agent.state, phase: "running", attempt: 1 };
    agent.refusal = undefined;
    await until(() => link.isConnected);
    assert.equal(link.state?.phase, "running");
  });

  it("lets requests wait for it, and reports why it cannot be made", async (t) => {
    const agent = new FakeAgent();
    agent.refusal = new Error("no such pod");
    const { link } = connect(t, agent);
    const asked = link.ask({ method: "GET", path: "/peer" }, signal());
    await link.firstTry;
    assert.equal(link.state, undefined);
    agent.refusal = undefined;
    assert.equal(await asked, undefined);
    await assert.rejects(link.ask({ method: "GET", path: "/peer" }, AbortSignal.abort()), {
      name: "AbortError",
    });
  });

  it("counts the bytes of an answer as a sign of life", async (t) => {
    const { agent, link } = connect(t);
    const { stream, bytes } = await begunAnswer(agent, link);
    const before = link.heardAt;
    stream.end("late");
    for await (const _ of bytes);
    assert.ok(link.heardAt > before);
  });

  it("fails an answer that breaks off, by the agent's reset or with the connection", async (t) => {
    const { agent, link } = connect(t);
    for (const breakOff of [
      (stream: ServerHttp2Stream) => stream.destroy(new Error("the disk failed")),
      () => agent.cut(),
    ]) {
      const { stream, bytes } = await begunAnswer(agent, link);
      stream.write("half");
      const pieces = bytes[Symbol.asyncIterator]();
      assert.equal(`${(await pieces.next()).value}`, "half");
      breakOff(stream);
      await assert.rejects(pieces.next());
    }
  });
});
