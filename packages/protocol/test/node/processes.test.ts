import { equal, fail, ok } from "node:assert/strict";
import { describe, it } from "node:test";
import { bootId, identify, isAlive, startTicksOf, stateOf } from "../../src/node/host/index.ts";

describe("a process's identity", () => {
  const self = identify(process.pid) ?? fail();

  it("is read past a command's name with spaces and brackets", () => {
    const fields = Array.from({ length: 49 }, (_, index) => String(index + 4));
    const stat = `42 (a) b (c) S ${fields.join(" ")}`;
    equal(stateOf(stat), "S");
    equal(startTicksOf(stat), "22");
  });

  it("differs from that of an earlier process with the same pid", () => {
    ok(isAlive(self));
    ok(!isAlive({ ...self, startedAt: `${bootId()} 1` }));
    ok(!isAlive({ ...self, startedAt: self.startedAt.replace(bootId(), "another-boot") }));
  });

  it("does not depend on the time zone on macOS", (t) => {
    const { TZ } = process.env;
    t.after(() => void (TZ === undefined ? delete process.env.TZ : Object.assign(process.env, { TZ })));
    const [east, west] = ["NPT-5:45", "EST5"].map((zone) => {
      process.env.TZ = zone;
      return identify(process.pid, "darwin") ?? fail();
    });
    equal(east?.startedAt, west?.startedAt);
  });

  it("is no living process's without a start time, whether its pid is in use or not", () => {
    for (const pid of [process.pid, 2 ** 30]) ok(!isAlive(JSON.parse(`{"pid": ${pid}}`)));
  });
});
