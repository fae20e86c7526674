import { equal } from "node:assert/strict";
import { describe, it } from "node:test";
import { hasOwnError, lastErrorIn } from "../../../src/run/read/last-error.ts";

const traceback = (error: string): string =>
  `Traceback (most recent call last):\n  File "/input/a.py", line 1, in <module>\n    main()\n${error}\n`;

describe("the error that ended a command", () => {
  for (const [when, log, message] of [
    [
      "a progress bar and notes follow it",
      `${traceback("ValueError: a")}\rEpoch 0: 1%\ndekuper: 1 process was killed\n`,
      "ValueError: a",
    ],
    [
      "torchrun reports after it",
      `${traceback("KeyError: 1").replace(/^/gm, "[rank1]: ")}\nstep 1\nstep 2\nstep 3\n${traceback("torch.errors.ChildFailedError: ")}a.py FAILED\n`,
      "KeyError: 1",
    ],
    ["its class has any name", `${traceback("Diverged: at 3")}bye\n`, "Diverged: at 3"],
    [
      "its text begins on the next line",
      traceback("ImportError: \nT5 needs more"),
      "ImportError: T5 needs more",
    ],
    [
      "the training survived an earlier one",
      `${traceback("OSError: a")}step 1\nstep 2\nstep 3\nloss is nan\n`,
      "loss is nan",
    ],
    [
      "argparse prints it",
      "usage: a.py\na.py: error: unrecognized arguments: -x\n",
      "a.py: error: unrecognized arguments: -x",
    ],
    ["it has control sequences", "\u001b[31mOSError: a\u001b]52;b\u0007\u001b[0m\n", "OSError: a ]52;b"],
  ] as const)
    it(`is found when ${when}`, () => equal(lastErrorIn(log)?.message, message));

  it("is not a worker's own if it only lost another worker", () => {
    equal(hasOwnError(traceback("RuntimeError: Connection closed by peer")), false);
    equal(hasOwnError(traceback("RuntimeError: shapes differ")), true);
  });
});
