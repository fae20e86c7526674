import { deepEqual, equal } from "node:assert/strict";
import { describe, it } from "node:test";
import { DekuperError, type Message, msg, onCommandLine, plainText, setting } from "@dekuper/protocol";
import { withNotes } from "../../src/lease/resume/resume-task.ts";
import { providerDiskWarning } from "../../src/lease/watch/warnings.ts";
import { conditionOf, publicCondition, remedyMessageOf } from "../../src/model/conditions.ts";
import { errorOf, storedError } from "../../src/model/stored-error.ts";
import { worded } from "../../src/model/stored-message.ts";

const throughRecord = <Value>(value: Value): Value => JSON.parse(JSON.stringify(value));
const withoutCommands = (message: Message): string =>
  plainText(message, (mention) => (mention.kind === "command-line" ? mention.instead : mention.text));
const stored = (hint: Message) =>
  throughRecord(storedError(new DekuperError("INSUFFICIENT_GAS", "No.", { hint })));
const HINT = msg`Give your script --lr, and resume${onCommandLine(" with --resume")}.`;

describe("a stored error", () => {
  it("keeps its structure, beside the text that released programs read", () => {
    const hint = msg`Raise ${setting("budget")}${onCommandLine(" with --budget")}.`;
    equal(stored(hint).hint, "Raise `budget` with --budget.");
    deepEqual(errorOf(stored(hint)).parts.hint, hint);
  });

  it("is searched for commands only if a released program has written its text", () => {
    const shown = (error: ReturnType<typeof stored>) => withoutCommands(errorOf(error).parts.hint);
    const text = "Wait. Give your script --lr.";
    equal(shown(stored(text)), text);
    equal(shown({ ...stored(text), parts: undefined }), "Wait.");
    equal(shown({ ...stored(HINT), hint: text }), "Wait.");
    equal(errorOf({ ...stored(text), parts: undefined }).hint, text);
  });

  it("shows a newer release's mentions as their text", () => {
    const hint = [
      { kind: "setting", name: "roles", values: [], text: "`roles`" },
      { kind: "newer", text: "!" },
    ];
    deepEqual(errorOf(stored(hint as never)).parts.hint, ["`roles`", "!"]);
  });
});

it("a recorded condition keeps the structure of its error's hint, which its JSON leaves out", () => {
  const condition = throughRecord(conditionOf({ type: "stop", since: 0 }, stored(HINT), "0x1"));
  equal(withoutCommands(remedyMessageOf(condition)), "Give your script --lr, and resume.");
  deepEqual(Object.keys(publicCondition(condition)), ["type", "since", "code", "message", "remedy"]);
});

it("a notice has its commands in its text, and marks them in its parts", () => {
  const warning = providerDiskWarning({ taskId: "0x1", leases: [] }, { isDiskFull: true } as never);
  const { words, parts = "" } = worded(warning ?? "");
  deepEqual(
    [words, withoutCommands(parts)].map((text) => /dekuper|--/.test(text)),
    [true, false],
  );
});

it("a resume's notes keep their structure out of the JSON", () => {
  const facts = { from: null, checkpointFiles: 0, files: 0, bytes: 0, changedInputs: [], notes: [] };
  const noted = withNotes(withNotes(facts, [HINT]), ["More."]);
  deepEqual(noted.noteParts, [HINT, "More."]);
  deepEqual(throughRecord(noted), { ...facts, notes: [plainText(HINT), "More."] });
});
