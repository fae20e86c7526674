import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { startRun } from "@dekuper/client";
import { FINDING_RULES } from "@dekuper/protocol";
import { openFindings, settleFindings } from "../../src/model/findings.ts";

const refusal = { kind: "sweep-not-read", message: "Nothing reads lr." };
const warning = { kind: "slow-files", message: "Files will be slow." };
const agree = async () => true;

describe("findings", () => {
  it("are the warnings whose kind has a consequence, each once", () => {
    assert.deepEqual(openFindings([warning, refusal, refusal]), [{ ...refusal, consequence: "refuse" }]);
  });

  it("refuse with the flag that overrides them, even if somebody would agree", async () => {
    await assert.rejects(settleFindings([refusal], { confirmFindings: agree }), {
      code: "LAUNCH_REFUSED",
      message: "Nothing reads lr.",
      hint: /`--allow sweep-not-read`/,
    });
  });

  it("stop the single step `startRun` before it uses the market", async () => {
    await assert.rejects(startRun({ task: { warnings: [refusal] } } as never), { code: "LAUNCH_REFUSED" });
  });

  it("as does a stranger whom the user has not accepted", async () => {
    const offers = [{ node: `0x${"1".repeat(40)}`, trust: { needsConsent: true } }];
    await assert.rejects(startRun({ task: {}, offers } as never), { code: "NOT_ALLOWED" });
  });

  for (const [kind, { consequence }] of Object.entries(FINDING_RULES))
    it(`stop a launch with ${kind}, unless the user agrees to that very kind`, async () => {
      const found = [{ kind, message: "Something is wrong." }];
      const others = Object.keys(FINDING_RULES).filter((other) => other !== kind);
      const refused = { code: "LAUNCH_REFUSED" };
      await assert.rejects(settleFindings(found, { allow: others }), refused);
      await assert.rejects(settleFindings(found, { confirmFindings: async () => false }), refused);
      assert.deepEqual(await settleFindings(found, { allow: [kind] }), [kind]);
      if (consequence === "ask")
        assert.deepEqual(await settleFindings(found, { confirmFindings: agree }), [kind]);
    });
});
