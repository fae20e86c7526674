/** A reporter for Node's test runner: one `TestOutcome` a line, as JSON. It also prints a failure's cause at once. */
import { relative } from "node:path";
import type { TestEvent } from "node:test/reporters";
import type { TestOutcome } from "./outcomes.ts";

/** Tests in the same process may change the working folder. */
const START_FOLDER = process.cwd();

export default async function* report(events: AsyncIterable<TestEvent>): AsyncGenerator<string> {
  for await (const event of events) {
    if (event.type !== "test:pass" && event.type !== "test:fail") continue;
    const { name, file = "", skip, todo, details } = event.data;
    // Node prints causes only at the end, which is far off in a slow suite and never comes in a hung one.
    if (event.type === "test:fail" && typeof event.data.details.error.cause === "object")
      console.error(`${name}:`, event.data.details.error.cause);
    const isSkipped = Boolean(skip || todo);
    // Node reports nothing of the tests in a skipped `describe`, so that counts as one test.
    if (details.type === "suite" && !isSkipped) continue;
    const outcome: TestOutcome = {
      name: `${relative(START_FOLDER, file)}: ${name}${typeof skip === "string" ? ` (${skip})` : ""}`,
      state: isSkipped ? "skipped" : event.type === "test:pass" ? "passed" : "failed",
      seconds: details.duration_ms / 1000,
      ...(typeof skip === "string" && { reason: skip }),
    };
    yield `${JSON.stringify(outcome)}\n`;
  }
}
