import { deepEqual } from "node:assert/strict";
import { it } from "node:test";
import { fileOfRole, parseTaskFile } from "@dekuper/protocol";
import { openFindings } from "../../../client/src/model/findings.ts";
import { warningsOf } from "../../../client/src/task/preview.ts";
import { aSpec } from "../../../client/test/builders.ts";
import { carriedWarningsOf } from "../../src/inference/carried-warnings.ts";

const WARNINGS = [
  { kind: "path-outside", message: "a", path: "/mnt/data/coco" },
  { kind: "cpu-only-packages", message: "b" },
];

function kindsWith(fields: string, spec: Parameters<typeof carriedWarningsOf>[1] = {}): string[] {
  const file = parseTaskFile(`command: a\nduration: 1m\n${fields}`);
  const inferred = { hasFile: false, warnings: WARNINGS };
  return openFindings(carriedWarningsOf({ ...file, inferred }, spec)).map(({ kind }) => kind);
}

it("a path of this machine stops no launch whose pod has it in a shared folder or a volume", () => {
  deepEqual(kindsWith("", { sharedFolders: ["/scratch"] }), ["path-outside", "cpu-only-packages"]);
  deepEqual(kindsWith("", { sharedFolders: ["/mnt/data"] }), ["cpu-only-packages"]);
  deepEqual(kindsWith("", { mounts: ["/mnt"] }), ["cpu-only-packages"]);
});

it("packages without CUDA stop no launch whose image or setup may bring others", () => {
  deepEqual(kindsWith("image: example.org/jax:1"), ["path-outside"]);
  deepEqual(kindsWith("setup: pip install jax[cuda12]"), ["path-outside"]);
  deepEqual(kindsWith("setup: dekuper-install -r requirements.txt"), ["path-outside", "cpu-only-packages"]);
});

it("a job group is stopped unless it names the task that ends it", () => {
  const stopsWith = (header: string): string[] => {
    const text = `name: rl\nexecution: parallel\n${header}\n---\nname: a\nrun: a\n---\nname: b\nrun: b`;
    const lead = fileOfRole(parseTaskFile(text, "sky.yaml", "rl", { duration: "1h" }), "a");
    return openFindings(carriedWarningsOf(lead, {})).map(({ kind }) => kind);
  };
  deepEqual(stopsWith(""), ["setting-ignored"]);
  deepEqual(stopsWith("primary_tasks: [a]"), []);
});

it("another tool's file with a region is stopped unless the launch chooses regions or nodes", () => {
  const stopsWith = (text: string, choice = {}): string[] => {
    const warnings = carriedWarningsOf(parseTaskFile(text, "a.yaml", "a", { duration: "1h" }), {});
    const task = { spec: aSpec(), warnings, choice };
    return openFindings(warningsOf(task, [])).map(({ kind, message }) => `${kind} ${/eu-\w+/.exec(message)}`);
  };
  const sky = (field: string) => `run: a\nresources: { ${field} }`;
  const dstack = (field: string) => `type: task\ncommands: [a]\n${field}`;
  for (const text of [
    ...["region: eu-west", "zone: eu-west", "infra: aws/eu-west", "infra: aws/*/eu-west"].map(sky),
    ...["regions: [eu-west]", "availability_zones: [eu-west]"].map(dstack),
  ]) {
    deepEqual(stopsWith(text), ["region-ignored eu-west"], text);
    deepEqual(stopsWith(text, { region: ["DE"] }), []);
    deepEqual(stopsWith(text, { only: ["north"] }), []);
  }
  for (const text of [sky("cloud: aws"), sky("infra: aws"), sky("infra: aws/*"), dstack("backends: [aws]")])
    deepEqual(stopsWith(text), [], text);
  deepEqual(parseTaskFile(`${sky("zone: a")}\nregion: DE`, "a.yaml", "a", { duration: "1h" }).region, ["DE"]);
});
