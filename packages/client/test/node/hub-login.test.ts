import assert from "node:assert/strict";
import { describe, it } from "node:test";
import type { TaskSpec } from "@dekuper/protocol";
import { scratchFolder } from "../../../protocol/test/scratch.ts";
import { expiringLoginWarnings } from "../../src/node/hub-login.ts";

const NOW = 1_800_000_000;
const HOUR = 3600;

describe("a login for Hugging Face that expires", () => {
  /** As `huggingface_hub` writes it. */
  const HF_HOME = scratchFolder({
    token: "hf_oauth_own",
    stored_tokens: [
      "[ci]\nhf_token = hf_lasting\n",
      `[oauth-me]\nhf_token = hf_oauth_own\nrefresh_token = secret\nexpires_at = ${NOW + 5 * HOUR}\n`,
      `[oauth-old]\nhf_token = hf_oauth_old\nexpires_at = ${NOW - HOUR}\n`,
    ].join("\r\n"),
  });
  const warn = async (hours: number, task: object, env = {}, variables = {}) => {
    const spec = { duration: hours * HOUR, env: variables } as TaskSpec;
    const warnings = await expiringLoginWarnings({ spec, ...task }, { HF_HOME, ...env }, NOW * 1000);
    return warnings.map(({ message }) => message).join();
  };
  const gated = (token: string) => ({ hubLogin: { endpoint: "", token } });

  it("is named with all that would fail, if that comes before the time limit", async () => {
    const task = { ...gated("hf_oauth_own"), copyTo: "hf://org/name" };
    const message = await warn(6, task);
    assert.match(message, /expires in 5h, .* private inputs and the copy to hf:\/\/org\/name would fail/);
    assert.doesNotMatch(message, /hf_oauth|secret/);
    assert.equal(await warn(4, task), "");
    assert.match(await warn(1, {}, {}, { HF_TOKEN: "hf_oauth_old" }), /has expired, so the task's HF_TOKEN/);
  });

  it("does not matter to a task that uses no login, or another token", async () => {
    assert.equal(await warn(6, { copyTo: "s3://bucket" }), "");
    assert.equal(await warn(6, gated("hf_lasting")), "");
    assert.equal(await warn(6, { copyTo: "hf://org/name" }, { HF_TOKEN: "hf_unknown" }), "");
    assert.equal(await warn(6, gated("hf_oauth_own"), { HF_HOME: scratchFolder() }), "");
  });
});
