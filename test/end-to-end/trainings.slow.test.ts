/** The trainings of the README and the guides at their full size. */
import { join } from "node:path";
import { it } from "node:test";
import { scratchFolder } from "../../packages/protocol/test/scratch.ts";
import { runJson } from "../lib/command-line.ts";
import { followGuide, slowGuides } from "./guides.ts";
import { demoTrainsAcross } from "./train-across.ts";

it("npm run -s demo trains examples/train-across as it is, with two workers at each provider", () =>
  demoTrainsAcross("examples/train-across/task.yaml", { workers: 4, steps: 250 }));

for (const guide of slowGuides)
  it(`a reader can do what docs/guides/${guide} says`, async (t) => {
    const folder = scratchFolder();
    const env = { DEKUPER_STATE: join(folder, "state"), XDG_CONFIG_HOME: join(folder, "config") };
    t.after(() => runJson(["down", "--json"], { env }));
    await runJson(["up", "--providers", "1", "--json"], { env });
    await followGuide(guide, join(folder, "guide"), env);
  });
