import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { StallTimeout } from "../../../src/leases/progress/silence.ts";

describe("a limit on silence", () => {
  it("lets work continue while it makes progress, and aborts it otherwise", (t) => {
    // The runner's mocked timers ignore `refresh`.
    let now = 0;
    const timer = { fire: (): void => undefined, endsAt: 0 };
    t.mock.method(globalThis, "setTimeout", (fire: () => void, ms: number) => {
      const refresh = () => Object.assign(timer, { fire, endsAt: now + ms });
      refresh();
      return { refresh };
    });
    const pass = (ms: number) => {
      now += ms;
      if (now >= timer.endsAt) timer.fire();
    };
    const limit = new StallTimeout(new AbortController().signal, 200);
    t.mock.restoreAll();
    for (let part = 0; part < 8; part++) {
      pass(50);
      limit.touch();
    }
    pass(199);
    assert.equal(limit.signal.aborted, false);
    pass(1);
    assert.equal(limit.signal.aborted, true);
  });

  it("ends with the daemon", () => {
    const daemon = new AbortController();
    const limit = new StallTimeout(daemon.signal, 60_000);
    daemon.abort();
    assert.equal(limit.signal.aborted, true);
    limit.end();
  });
});
