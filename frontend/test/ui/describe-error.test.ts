import assert from "node:assert/strict";
import { it } from "node:test";
import { DekuperError } from "@dekuper/protocol";
import { describeError } from "../../ui/describe-error.ts";

it("an error's hint loses the sentences that advise a flag, and keeps the others", () => {
  const hint = "Wait 1.5 minutes. Or pass `--market FILE`. --help lists more. Check models--gpt2.";
  const error = new DekuperError("NETWORK_UNKNOWN", "No market.", { hint });
  assert.equal(describeError(error).hint, "Wait 1.5 minutes. Check models--gpt2.");
});
