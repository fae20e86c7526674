import { equal, match } from "node:assert/strict";
import { describe, it } from "node:test";
import type { EndReason } from "@dekuper/protocol";
import { DekuperError } from "@dekuper/protocol";
import { preparationFailedError } from "../../../src/lease/order/no-provider.ts";
import { describeEnd } from "../../../src/model/end-messages.ts";
import { describeCommand } from "../../../src/task/preview.ts";
import { aSpec } from "../../builders.ts";

const wordsOf = (outcome: string, ended?: EndReason) =>
  describeEnd({ result: { statement: { outcome, exitCode: 137 } }, ended });

describe("the end of a run in words", () => {
  it("names who stopped it only if that is known", () => {
    equal(wordsOf("Stopped"), "The run was stopped.");
    equal(wordsOf("Stopped", { reason: "requested", by: "command" }), "Stopped.");
    equal(wordsOf("Stopped", { reason: "requested", by: "app" }), "The run was stopped in the app.");
    match(wordsOf("Stopped", { reason: "idle", by: "follower" }), /by the client that followed it: .*`idle`/);
  });

  it("ignores a stop that came after the command had ended", () => {
    equal(wordsOf("Success", { reason: "requested", by: "app" }), "The command succeeded.");
  });

  it("names `storage` if the disk was full, with or without a result", () => {
    match(wordsOf("NonZeroExit", { reason: "task-disk-full" }), /disk was full\. Raise `storage`/);
    match(describeEnd({ left: { reason: "task-disk-full" } }), /Raise `storage`/);
  });

  it("shows the values of a newer release as text", () => {
    equal(wordsOf("Preempted"), "The run ended with the outcome Preempted, exit code 137.");
    equal(wordsOf("constructor"), "The run ended with the outcome constructor, exit code 137.");
    equal(
      wordsOf("Stopped", { reason: "over-quota", by: "cron" }),
      "The run was stopped by cron: over quota.",
    );
  });
});

describe("a task before the hire", () => {
  const spec = aSpec({ command: ["login", "--as", "a b"], env: { TOKEN: "hf_abcdefgh" } });
  const task = { spec, secrets: ["TOKEN"] };

  it("shows its command as a shell reads it, without secrets and control characters", () => {
    equal(describeCommand(task), "login --as 'a b'");
    equal(
      describeCommand({ ...task, commandText: "login hf_abcdefgh\n\u001b[2Jls\n" }),
      "login ***\n\\x1b[2Jls",
    );
  });
});

it("a launch whose providers all fail before the order starts its error with the cause", () => {
  const messageOf = (from: string, reason: string): string => {
    const task = { spec: aSpec({ remoteInputs: [{ from, to: "data" }] }) };
    const cause = new DekuperError("NO_NODE_FITS", "No.", { details: { reason } });
    return preparationFailedError({ task, offers: [{ provider: "a" }, { provider: "b" }] }, 0, 1, cause)
      .message;
  };
  match(messageOf("hf://org/model", "inputs-unfit"), /^Could not download the model\./);
  match(messageOf("hf://datasets/org/set", "inputs-unfit"), /^Could not download the inputs\./);
  match(messageOf("hf://org/model", "busy"), /^No provider could prepare the run\./);
});
