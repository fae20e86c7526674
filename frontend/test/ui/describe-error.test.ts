import assert from "node:assert/strict";
import { it } from "node:test";
import { DekuperError } from "@dekuper/protocol";
import { type Message, msg, onCommandLine, option } from "@dekuper/protocol/internal";
import { describeError } from "../../ui/describe-error.ts";

it("a plain hint loses the sentences that advise a flag, and keeps the others", () => {
  const hint = "Wait 1.5 minutes. Or pass `--market FILE`. --help lists more. Check models--gpt2.";
  const error = new DekuperError("NETWORK_UNKNOWN", "No market.", { hint });
  assert.equal(describeError(error).hint, "Wait 1.5 minutes. Check models--gpt2.");
});

it("a structured hint is worded by its mentions, whatever its text looks like", () => {
  const shown = (hint: Message) => describeError(new DekuperError("WRONG_STATE", "No.", { hint })).hint;
  assert.equal(
    shown(msg`Give your script --lr, and resume${onCommandLine(" with --resume")}.`),
    "Give your script --lr, and resume.",
  );
  assert.equal(shown(msg`Give ${option("new")} to pay for both.`), "");
});
