import { deepEqual } from "node:assert/strict";
import { it } from "node:test";
import { MAX_LINKED_ENTRIES } from "../../src/task/inputs/layout.ts";
import { newHome, Project } from "../project-folder.ts";

process.umask(0o022);

it("a named folder is one link at its second place if it has very many files", async () => {
  newHome();
  const project = new Project(Array.from({ length: MAX_LINKED_ENTRIES }, (_, at) => `sets/images/${at}.png`));
  deepEqual((await project.read(["sets/images"])).links, [{ path: "images", target: "sets/images" }]);
  const short = await project.read(["sets/images"], { command: "ls images" });
  deepEqual(short.links, [{ path: "sets/images", target: "../images" }]);
});
