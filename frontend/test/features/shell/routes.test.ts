import assert from "node:assert/strict";
import { globSync } from "node:fs";
import { join } from "node:path";
import { it } from "node:test";
import { ROUTE } from "../../../features/shell/routes.ts";

it("a static host's 404 page can open every page of the app", () => {
  const cwd = join(import.meta.dirname, "../../../pages");
  const paths = globSync("**/*.tsx", { cwd, exclude: ["_*", "404.tsx", "index.tsx"] }).map((file) =>
    `/${file}`
      .replace(/(\/index)?\.tsx$/, "")
      .replace("[id]", "0x12")
      .replace("[...path]", "start/first-run"),
  );
  assert.ok(paths.includes("/verify"));
  for (const path of paths) assert.equal(ROUTE.exec(`${path}/`)?.[0], path);
});
