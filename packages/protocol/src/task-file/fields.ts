import leven from "leven";
import { isMap, isScalar, isSeq, type Pair, Scalar, YAMLMap } from "yaml";
import { taskFileSchema } from "./task-file.ts";

/** Names that other tools use for our fields. */
const fieldSynonyms: Readonly<Record<string, readonly string[]>> = {
  command: ["cmd", "run", "script", "commands"],
  env: ["environment", "envs", "env vars", "variables"],
  inputs: ["input", "files", "workdir"],
  workers: ["nodes", "num nodes", "node count", "replicas", "num workers"],
  providers: ["clusters", "sites"],
  rate: ["max price", "price"],
  budget: ["max cost"],
  interruptible: ["spot", "use spot", "preemptible"],
  "resources.gpu": ["gpus", "accelerator", "accelerators"],
  "resources.cpu": ["cpus", "vcpu", "vcpus", "num cpus"],
  "resources.memory": ["mem", "ram", "mem limit"],
  "resources.storage": ["disk", "disk size"],
  "resources.shm": ["shm size"],
  "resources.duration": ["timeout", "time", "time limit", "max duration", "walltime"],
};

/** Fields of other tools that Dekuper does not have, each with advice on what to do instead. */
const unsupportedFieldHints: Readonly<Record<string, string>> = {
  filemounts: "inputs: [data] uploads files, and the task finds them in /input",
  expose: "`dekuper forward RUN 8888` opens a port of the running task on your machine",
  ports: "`dekuper forward RUN 8888` opens a port of the running task on your machine",
};

/** Top-level fields that show that a file is for another program. */
export const otherFormatMarkers: Readonly<Record<string, string>> = {
  services: "a file for Docker Compose",
  apiVersion: "a Kubernetes object",
};

const { resources, output } = taskFileSchema.shape;
const sectionSchemas = { resources: resources.shape, output: output.unwrap().shape } as const;

/** Normalizes a field name for comparison, ignoring case, whitespace, `_` and `-`. */
const normalizeFieldName = (name: string) => name.toLowerCase().replace(/[-_\s]/g, "");

/** Maps each normalized field name or synonym to the field's path. */
const fieldPathsByName = new Map<string, string>([
  ...Object.entries(fieldSynonyms).flatMap(([path, names]) =>
    names.map((name) => [normalizeFieldName(name), path] as const),
  ),
  ...Object.entries(sectionSchemas).flatMap(([section, shape]) =>
    Object.keys(shape).map((name) => [normalizeFieldName(name), `${section}.${name}`] as const),
  ),
  ...Object.keys(taskFileSchema.shape).map((name) => [normalizeFieldName(name), name] as const),
]);

/** Returns the path of the field that a name stands for, such as `resources.gpu` for `gpus`. */
export function resolveFieldPath(name: string): string | undefined {
  return fieldPathsByName.get(normalizeFieldName(name));
}

/** The names of all top-level fields. */
export const fieldNames: readonly string[] = Object.keys(taskFileSchema.shape);

/** Maximum number of fields to examine per section. A larger section must have unknown fields, so the file is rejected anyway. */
const MAX_FIELDS = 100;

/**
 * Tells whether the command is under a key such as `commands`, which in other tools holds script lines. Call it before
 * `normalizeFields`.
 */
export function hasScriptStyleKey(root: YAMLMap): boolean {
  return root.items.some((pair) =>
    ["commands", "run", "script"].includes(normalizeFieldName(keyNameOf(pair))),
  );
}

/** The top level of a task file or one of its roles, which have the same fields. */
export interface FieldScope {
  readonly fields: YAMLMap;
  /** Empty for the top level, and otherwise `roles` and the role's name. */
  readonly path: readonly string[];
}

/** Returns the top level, and then each role that is written as a map. Call it after `normalizeFields` of the top level. */
export function scopesOf(root: YAMLMap): FieldScope[] {
  const roles = root.get("roles");
  return [
    { fields: root, path: [] },
    ...(isMap(roles) ? roles.items.slice(0, MAX_FIELDS) : []).flatMap((pair) => {
      // A role without fields runs the top level as it is.
      if (pair.value === null || (isScalar(pair.value) && pair.value.value === null))
        pair.value = Object.assign(new YAMLMap(), { range: isScalar(pair.key) ? pair.key.range : undefined });
      return isMap(pair.value) ? { fields: pair.value, path: ["roles", keyNameOf(pair)] } : [];
    }),
  ];
}

/** Renames and moves fields that have another tool's name or are at the wrong level. */
export function normalizeFields(root: YAMLMap, isRole = false): void {
  for (const section of ["", ...Object.keys(sectionSchemas)]) {
    const from = section === "" ? root : readSectionAsMap(root, section);
    if (!isMap(from)) continue;
    for (const pair of from.items.slice(0, MAX_FIELDS)) {
      const name = keyNameOf(pair);
      const path = isRole && /^replicas?$/i.test(name) ? "replicas" : resolveFieldPath(name);
      if (path === undefined || path === (section === "" ? name : `${section}.${name}`)) continue;
      const [own = "", parent] = path.split(".").reverse();
      const to = parent === undefined ? root : getOrCreateSection(root, parent);
      if (to === undefined || (to.has(own) && !(to === from && name === own))) continue;
      from.items.splice(from.items.indexOf(pair), 1);
      if (isScalar(pair.key)) pair.key.value = own;
      to.items.push(pair);
    }
  }
}

/** Returns a section as a map. A list such as `- gpu: 1`, `- cpu: 4` is merged into one map. */
function readSectionAsMap(root: YAMLMap, name: string): unknown {
  const section = root.get(name);
  if (!isSeq(section) || !section.items.every((item) => isMap(item))) return section;
  const map = new YAMLMap();
  map.items = section.items.flatMap((item) => (isMap(item) ? item.items : []));
  // Do not merge if a field occurs twice, because one value would be lost.
  if (new Set(map.items.map(keyNameOf)).size < map.items.length) return section;
  root.set(name, Object.assign(map, { range: section.range }));
  return map;
}

function getOrCreateSection(root: YAMLMap, name: string): YAMLMap | undefined {
  if (!root.has(name)) root.add({ key: new Scalar(name), value: new YAMLMap() });
  const section = root.get(name);
  return isMap(section) ? section : undefined;
}

const keyNameOf = ({ key }: Pair) => String(isScalar(key) ? key.value : key);

/** Names longer than this cannot resemble any field, so they get no spelling suggestion. */
const MAX_NAME_LENGTH = 64;

/**
 * Returns advice for an unknown field: what to use instead, or the most similar field name. Returns undefined if there is
 * none.
 */
export function unknownFieldHint(name: string, isRole = false): string | undefined {
  const wanted = normalizeFieldName(name);
  if (isRole && wanted.length <= MAX_NAME_LENGTH && leven(wanted, "replicas") <= 2)
    return "did you mean replicas?";
  if (Object.hasOwn(unsupportedFieldHints, wanted)) return unsupportedFieldHints[wanted];
  if (wanted.length > MAX_NAME_LENGTH) return undefined;
  const distance = (known: string) => leven(wanted, known);
  const [nearest = ""] = [...fieldPathsByName.keys()].sort((one, two) => distance(one) - distance(two));
  return distance(nearest) <= Math.max(1, wanted.length / 3)
    ? `did you mean ${fieldPathsByName.get(nearest)}?`
    : undefined;
}
