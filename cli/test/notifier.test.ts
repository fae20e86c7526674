import assert from "node:assert/strict";
import { once } from "node:events";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { json } from "node:stream/consumers";
import { it } from "node:test";
import { aRun } from "../../packages/client/test/builders.ts";
import { Terminal } from "../src/output/terminal.ts";
import { Notifier } from "../src/running/notifier.ts";

it("a webhook is told when money is short, and of no other notice", async (t) => {
  const got: unknown[] = [];
  const server = createServer(async (request, response) => {
    got.push(await json(request));
    response.end();
  });
  t.after(() => server.close().closeAllConnections());
  await once(server.listen(0, "127.0.0.1"), "listening");
  const [run, words] = [aRun(), "Your balance lasts for 11m."];
  const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
  const notifier = new Notifier(new Terminal(process, false), url, run);
  notifier.onEvent({ kind: "notice", notice: "restarted", words: "It has started again." });
  notifier.onEvent({ kind: "notice", notice: "money-short", words });
  await notifier.settled;
  assert.partialDeepStrictEqual(got[0], {
    event: "money-short",
    name: run.spec.name,
    taskId: run.taskId,
    words,
  });
});
