import assert from "node:assert/strict";
import { once } from "node:events";
import type { ServerHttp2Stream } from "node:http2";
import { describe, it } from "node:test";
import { openSession } from "../../../src/cluster/agents/session.ts";
import { SessionConnection } from "../../../src/cluster/agents/session-link.ts";
import { FakeAgent } from "../fake-agent.ts";

const signal = () => AbortSignal.timeout(180_000);

describe("the connection for a worker's sessions", () => {
  it("is made with the first session, and shared by the next", async (t) => {
    const agent = new FakeAgent();
    const sessions = new SessionConnection(agent.open);
    t.after(() => sessions.stop());
    assert.equal(agent.connections, 0);
    agent.join = (stream) => {
      stream.respond();
      stream.pipe(stream);
    };
    const [one, other] = await Promise.all([
      openSession(sessions, { port: 8888 }, signal()),
      openSession(
        sessions,
        {
          command: ["a b", "&"],
          terminal: { columns: 80, rows: 24, type: "xterm" },
          session: "0xab",
          isAgain: false,
          attach: "app-1",
        },
        signal(),
      ),
    ]);
    assert.equal(agent.connections, 1);
    assert.deepEqual(agent.joined, [
      "/dial?port=8888",
      "/exec?argv=a+b&argv=%26&session=0xab&attach=app-1&terminal=%7B%22columns%22%3A80%2C%22rows%22%3A24%7D&term=xterm",
    ]);
    one.write("hello");
    assert.equal(String((await once(one, "data"))[0]), "hello");
    one.destroy();
    other.destroy();
  });

  it("takes little from the worker while its client reads nothing", async (t) => {
    const agent = new FakeAgent();
    const sessions = new SessionConnection(agent.open);
    t.after(() => sessions.stop());
    let sent = 0;
    agent.join = (stream) => {
      stream.respond();
      const write = () => {
        while (!stream.destroyed && stream.write(Buffer.alloc(64 * 1024))) sent += 64 * 1024;
        sent += 64 * 1024;
        stream.once("drain", write);
      };
      write();
    };
    const session = await openSession(sessions, { port: 1 }, signal());
    for (let before = -1; before !== sent; await new Promise((resolve) => setTimeout(resolve, 200)))
      before = sent;
    assert.ok(sent > 0 && sent < 2 * 2 ** 20, `${sent} bytes wait`);
    session.destroy();
  });

  it("says what the agent refuses, by the right code", async (t) => {
    const agent = new FakeAgent();
    const sessions = new SessionConnection(agent.open);
    t.after(() => sessions.stop());
    const refuse = (status: number, error: string) => (stream: ServerHttp2Stream) => {
      stream.respond({ ":status": status });
      stream.end(JSON.stringify({ error }));
    };
    agent.join = refuse(404, "nothing listens on port 1");
    await assert.rejects(openSession(sessions, { port: 1 }, signal()), {
      code: "PORT_CLOSED",
      message: "Nothing listens on port 1.",
    });
    agent.join = refuse(409, "the task's container has ended");
    await assert.rejects(openSession(sessions, { command: [], session: "0xab", isAgain: true }, signal()), {
      code: "WRONG_STATE",
    });
  });
});
