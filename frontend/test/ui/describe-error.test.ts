import assert from "node:assert/strict";
import { it } from "node:test";
import { DekuperError, type Message, msg, onCommandLine, option } from "@dekuper/protocol";
import { errorOf } from "../../../packages/client/src/model/stored-error.ts";
import { describeError } from "../../ui/describe-error.ts";

const STORED = { code: "WRONG_STATE", message: "No.", details: {}, retryable: false } as const;

it("a hint that a released program has stored loses the sentences that advise a flag, and keeps the others", () => {
  const hint = "--help lists more. Wait 1.5 minutes. Or pass `--market FILE`. Check models--gpt2.";
  assert.equal(describeError(errorOf({ ...STORED, hint })).hint, "Wait 1.5 minutes. Check models--gpt2.");
});

it("a node's error, which brings only its code, gets the catalogue's hint without its command", () => {
  assert.equal(
    describeError(new DekuperError("STATE_DAMAGED", "No.")).hint,
    "Restore the file, or move it away.",
  );
});

it("a plain hint of this release is shown whole", () => {
  const hint = "Give your script --lr.";
  assert.equal(describeError(new DekuperError("WRONG_STATE", "No.", { hint })).hint, hint);
});

it("a structured hint is worded by its mentions, whatever its text looks like", () => {
  const shown = (hint: Message) => describeError(new DekuperError("WRONG_STATE", "No.", { hint })).hint;
  assert.equal(
    shown(msg`Give your script --lr, and resume${onCommandLine(" with --resume")}.`),
    "Give your script --lr, and resume.",
  );
  assert.equal(shown(msg`Give ${option("new")} to pay for both.`), "");
});
