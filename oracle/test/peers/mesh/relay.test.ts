/** The daemon's side of the real program. What happens on the wire is tested in `agent/internal/net/door`. */
import assert from "node:assert/strict";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { describe, it, type TestContext } from "node:test";
import { buildAgent, defaultCacheDir } from "@dekuper/kubernetes";
import { type DirectoryNode, PROTOCOL } from "@dekuper/protocol";
import { signalProcess } from "@dekuper/protocol/host";
import { scratchFolder } from "../../../../packages/protocol/test/scratch.ts";
import { systemClock } from "../../../src/base/clock.ts";
import { DialPolicy } from "../../../src/peers/guard/policy.ts";
import { BandwidthMeter } from "../../../src/peers/mesh/measures.ts";
import { MeshRelay } from "../../../src/peers/mesh/relay.ts";
import type { RelayConnection } from "../../../src/peers/mesh/relay-messages.ts";
import { address } from "../../storage/journal/builders.ts";
import { eventually } from "../network.ts";

async function startDoor(t: TestContext) {
  const program = join(await buildAgent(defaultCacheDir(), () => undefined), "internet");
  const reports = new Map<string, readonly RelayConnection[]>();
  const problems: object[] = [];
  const door = new MeshRelay({
    program,
    host: "127.0.0.1",
    port: 0,
    dialPolicy: new DialPolicy({ isLocalNetwork: true }),
    onLinks: (lease, links) => void reports.set(lease, links),
    onProblem: (fields) => problems.push(fields),
  });
  await door.start();
  t.after(() => door.stop());
  return { door, program, problems, isUp: (lease: string) => reports.get(lease)?.[0]?.up === true };
}

/** A lease with one worker, whose agent does not answer, and the door of the other site. */
const aLease = (rank: number, port: number) => ({
  pods: { [rank]: { address: "127.0.0.1:0", token: "pod" } },
  far: [
    {
      site: 1 - rank,
      door: [`127.0.0.1:${port}`],
      token: `token-${1 - rank}`,
      own: `token-${rank}`,
      ranks: [1 - rank],
    },
  ],
});

const quiet = {
  dialPolicy: new DialPolicy({ isLocalNetwork: true }),
  onLinks: () => undefined,
  onProblem: () => undefined,
};

describe("a door", () => {
  it("links two leases again after it was killed, on the same port", async (t) => {
    const [one, other] = [await startDoor(t), await startDoor(t)];
    const { port, pid = 0 } = one.door;
    one.door.set("a", aLease(0, other.door.port));
    other.door.set("b", aLease(1, port));
    await eventually("both links are up", () => one.isUp("a") && other.isUp("b"));
    signalProcess(pid, "SIGKILL");
    await eventually("the link is down", () => !one.isUp("a"));
    await eventually("both links are up again", () => one.isUp("a") && other.isUp("b"));
    assert.equal(one.door.port, port);
    assert.notEqual(one.door.pid, pid);
    one.door.close("a");
    await eventually("the other side is down", () => !other.isUp("b"));
  });

  it("says why it cannot listen", async (t) => {
    const { door, program } = await startDoor(t);
    const second = new MeshRelay({ program, host: "127.0.0.1", port: door.port, ...quiet });
    await assert.rejects(second.start(), { code: "PORT_TAKEN", message: /address already in use/ });
  });

  it("does not start with a program of another protocol number", async () => {
    const program = join(scratchFolder(), "relay");
    const greeting = JSON.stringify({ port: 1, protocol: PROTOCOL + 1 });
    writeFileSync(program, `#!/bin/sh\necho '${greeting}'\nexec cat\n`, { mode: 0o755 });
    const relay = new MeshRelay({ program, port: 0, ...quiet });
    await assert.rejects(relay.start(), { code: "VERSION_UNSUPPORTED", hint: /links\.program/ });
  });

  it("measures the way to another node once, and only to registered doors", async (t) => {
    const [one, other] = [await startDoor(t), await startDoor(t)];
    const [far, mute, unknown] = [address(1), address(2), address(3)];
    const doors = new Map([
      [far, [`127.0.0.1:${other.door.port}`]],
      [mute, ["127.0.0.1:0"]],
    ]);
    const lookUp = async (node: typeof far): Promise<DirectoryNode | undefined> => {
      const door = doors.get(node);
      return door && { node, publicKey: "0x", multiaddrs: [], links: { door } };
    };
    const nodes = { lookUp, all: () => [] };
    const measures = new BandwidthMeter({ relay: one.door, nodes, node: address(9), clock: systemClock });
    const answers = await Promise.all([measures.to(far), measures.to(far), measures.to(mute)]);
    assert.ok("bytesPerSecond" in answers[0] && answers[0].bytesPerSecond > 1_000_000);
    assert.equal(answers[1], answers[0]);
    assert.ok((measures.upload ?? 0) > 1_000_000);
    for (const answer of [answers[2], await measures.to(unknown)])
      assert.equal("refused" in answer && answer.refused.reason, "no-direct-way");
  });
});
