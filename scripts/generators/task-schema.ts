import { execFileSync } from "node:child_process";
import { taskFileJsonSchema } from "../../packages/protocol/src/task-file/task-file.ts";
import { type GeneratedFile, pathOf } from "./generated-file.ts";

const path = "packages/protocol/task.schema.json";

/** The JSON Schema of `task.yaml`, for editors. */
export const taskSchema: GeneratedFile = {
  path,
  render: () => formatted(JSON.stringify(taskFileJsonSchema())),
};

/** Formats JSON with Biome, which checks the file too. */
function formatted(input: string): string {
  const args = ["format", `--stdin-file-path=${path}`];
  return execFileSync(pathOf("node_modules/.bin/biome"), args, { cwd: pathOf("."), input, encoding: "utf8" });
}
