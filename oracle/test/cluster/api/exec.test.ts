import assert from "node:assert/strict";
import { once } from "node:events";
import { describe, it, type TestContext } from "node:test";
import { execText, openExec } from "../../../src/cluster/api/exec.ts";
import { type ExecSession, startFakeApiServer, target } from "../fake-api-server.ts";

const signal = () => AbortSignal.timeout(180_000);

/** Runs a command against a server that answers like this. */
async function run(t: TestContext, serve: (session: ExecSession) => void) {
  const api = await startFakeApiServer(t, serve);
  return await execText(api, target, ["sh", "-c", "x"], signal());
}

describe("a command in a container", () => {
  it("is asked for by pod, container and arguments, and gives its stdout", async (t) => {
    let asked: URL | undefined;
    const end = await run(t, (session) => {
      asked = session.url;
      session.stdout("hel");
      session.stderr("warning\n");
      session.stdout("lo");
      session.end(0);
    });
    assert.equal(end, "hello");
    assert.equal(asked?.pathname, "/api/v1/namespaces/dkp-1/pods/run-0/exec");
    assert.deepEqual(asked?.searchParams.getAll("command"), ["sh", "-c", "x"]);
    assert.equal(asked?.searchParams.get("container"), "helper");
  });

  it("tells the command's exit code from a failure to run it", async (t) => {
    assert.equal(await run(t, (session) => session.end(3)), "");
    const status = { status: "Failure", reason: "InternalError", code: 500, message: "no such container" };
    await assert.rejects(
      run(t, (session) => session.end(status)),
      /no such container/,
    );
  });

  it("fails if the stream ends without a status, or with one that is not JSON", async (t) => {
    await assert.rejects(
      run(t, ({ socket, stdout }) => {
        stdout("half");
        socket.close();
      }),
      /without a status/,
    );
    await assert.rejects(
      run(t, (session) => session.end("not json")),
      /JSON/,
    );
  });

  it("throws what the API server says if that refuses", async (t) => {
    const body = JSON.stringify({ message: "pods is forbidden", reason: "Forbidden", code: 403 });
    const api = await startFakeApiServer(t, () => undefined, { code: 403, body });
    await assert.rejects(execText(api, target, ["x"], signal()), {
      name: "ApiError",
      status: 403,
      reason: "Forbidden",
      message: "pods is forbidden",
    });
  });

  it("receives all of its stdin, including the end", async (t) => {
    const got: Buffer[] = [];
    const api = await startFakeApiServer(t, ({ socket, end }) => {
      socket.on("message", (data: Buffer) => {
        if (data[0] === 0) got.push(data.subarray(1));
        else if (data[0] === 255 && data[1] === 0) end(0);
      });
    });
    const stream = await openExec(api, target, ["x"], signal());
    stream.write(Buffer.alloc(200_000, "a"));
    stream.end("end");
    stream.resume();
    await once(stream, "end");
    assert.equal(Buffer.concat(got).toString(), `${"a".repeat(200_000)}end`);
  });

  it("ends as soon as the caller aborts it", async (t) => {
    const closed = Promise.withResolvers<void>();
    const stop = new AbortController();
    const api = await startFakeApiServer(t, ({ socket }) => {
      socket.once("message", () => stop.abort(new Error("enough"))); // the caller has closed stdin
      socket.once("close", () => closed.resolve());
    });
    await assert.rejects(execText(api, target, ["sleep"], stop.signal), { name: "AbortError" });
    await closed.promise;
  });

  it("makes the sender wait for a slow reader instead of buffering its bytes", async (t) => {
    const MIB = 2 ** 20;
    let session: ExecSession | undefined;
    const api = await startFakeApiServer(t, (opened) => {
      session = opened;
      for (let index = 0; index < 32; index++) opened.stdout(Buffer.alloc(MIB));
      opened.end(0);
    });
    const stream = await openExec(api, target, ["x"], signal());
    const pieces = stream[Symbol.asyncIterator]();
    let size = (await pieces.next()).value.length;
    await new Promise((resolve) => setTimeout(resolve, 300));
    assert.ok((session?.socket.bufferedAmount ?? 0) > 8 * MIB, "most of it waits at the sender");
    for (let next = await pieces.next(); !next.done; next = await pieces.next()) size += next.value.length;
    assert.equal(size, 32 * MIB);
  });
});
