import assert from "node:assert/strict";
import { join } from "node:path";
import { DatabaseSync } from "node:sqlite";
import { it } from "node:test";
import { fetchRun, memorySink } from "@dekuper/client";
import { DekuperError } from "@dekuper/protocol";
import { zeroHash } from "viem";
import type { PeerConnections } from "../../../packages/client/src/transport/connections.ts";
import { startRun } from "./run.ts";
import { until } from "./running-oracle.ts";

it("a node shortens a result's time only after a download that is committed and no preview", async (t) => {
  const { daemon, node, cluster, consumer, taskId } = await startRun(t);
  cluster.exit();
  await until("the run is over", () => consumer.isOver(node, taskId));
  const { market, links, key } = consumer;
  const from = { market, links, key, run: { taskId, leases: [{ taskId, index: 0, node }] } };
  const isShortened = () => {
    using db = new DatabaseSync(join(daemon.stateDir(), "oracle.sqlite"), { readOnly: true });
    return db.prepare("SELECT json_extract(facts, '$.fetchedAt') AS at FROM leases").get()?.at !== null;
  };

  const sink = memorySink();
  await fetchRun({ ...from, sink, isPreview: true });
  assert.deepEqual([sink.files.size, isShortened()], [1, false]);

  const full = { ...memorySink(), commit: () => Promise.reject(new Error("The disk is full.")) };
  await assert.rejects(fetchRun({ ...from, sink: full }), /disk is full/);
  assert.equal(isShortened(), false);

  await links.ask(node, "kept", { taskId, index: 0, checkpoint: zeroHash });
  assert.equal(isShortened(), false, "another bundle's name confirms nothing");

  const ask: PeerConnections["ask"] = (to, kind, ...rest) =>
    kind === "kept"
      ? Promise.reject(new DekuperError("PEER_UNREACHABLE", "The node is gone."))
      : links.ask(to, kind, ...rest);
  await fetchRun({
    ...from,
    links: { ask, get: links.get.bind(links), openPart: undefined },
    sink: memorySink(),
  });
  assert.equal(isShortened(), false, "a lost confirmation fails no download");

  await fetchRun({ ...from, sink: memorySink() });
  await until("the node has the confirmation", isShortened);
});
