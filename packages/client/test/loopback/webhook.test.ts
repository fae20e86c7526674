import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { Duties } from "../../src/lease/duties.ts";
import { errorMessageOf } from "../../src/model/end-messages.ts";
import { deliverNotification } from "../../src/run/health/notifications.ts";
import { resolveWebhookUrl } from "../../src/task/webhook.ts";
import { startWebhook } from "../webhook-server.ts";

const news = {
  event: "failed",
  name: "tune",
  taskId: "0x12",
  words: "It said <!channel> @everyone.",
} as const;

async function failureAt(url: string): Promise<string | undefined> {
  const outcome = await deliverNotification(new Duties(""), url, news);
  return outcome.kind === "failed" ? errorMessageOf(outcome.error) : undefined;
}

describe("a webhook", () => {
  it("is tried again after a passing failure, and gets a text that calls nobody", async (t) => {
    const { got, url } = await startWebhook(t, 503);
    assert.equal(await failureAt(url), undefined);
    const text = "tune: It said <\u200b!channel> @\u200beveryone.";
    assert.deepEqual(got, Array(2).fill({ ...news, text, content: text }));
  });

  it("that refuses is named without its secret path", async (t) => {
    const { got, url } = await startWebhook(t, 404);
    assert.match((await failureAt(url)) ?? "", /^127\.0\.0\.1:\d+ answered 404$/);
    assert.equal(got.length, 1);
  });

  it("may be in a variable, which must be set before the order", () => {
    assert.equal(resolveWebhookUrl("$HOOK", { HOOK: "https://example.org/a" }), "https://example.org/a");
    assert.throws(() => resolveWebhookUrl("$HOOK", {}), { code: "ENV_MISSING", message: /variable HOOK/ });
  });
});
