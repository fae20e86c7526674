/**
 * Reads and writes individual fields of a draft's task file. Edits go through a YAML document, so the user's comments
 * survive changes made in the form. Nothing is validated here: errors surface when the draft is priced.
 */

import { interactiveKindOf } from "@dekuper/client/internal/tasks";
import { type GpuWish, isDekuperError, parseGpu, taskDocumentOf } from "@dekuper/protocol";
import { isCollection, isMap, isNode, isScalar } from "yaml";
import type { Draft } from "./draft.ts";

type TaskDocument = ReturnType<typeof taskDocumentOf>;

/** Caches the last parsed task file, because the form reads it once for every field. */
let cachedDocument: { readonly yaml: string; readonly document: TaskDocument } | undefined;

function documentOf({ yaml }: Draft): TaskDocument {
  if (cachedDocument?.yaml !== yaml)
    cachedDocument = { yaml, document: undefinedIfInvalid(() => taskDocumentOf(yaml)) };
  return cachedDocument.document;
}

/** Calls `read`, and returns undefined if it throws a `DekuperError`. The form reports such input errors. */
export function undefinedIfInvalid<Value>(read: () => Value): Value | undefined {
  try {
    return read();
  } catch (error) {
    if (!isDekuperError(error)) throw error;
    return undefined;
  }
}

/** Returns whether the form can edit the task file. It cannot if the file is invalid YAML or in another tool's format. */
export const isFormEditable = (draft: Draft): boolean => documentOf(draft) !== undefined;

/** Returns the raw value of a task file field. `path` is dotted, such as `resources.gpu`. */
export function fieldOf(draft: Draft, path: string): unknown {
  const value = documentOf(draft)?.getIn(path.split("."));
  return (isNode(value) ? value.toJSON() : value) ?? undefined;
}

/** Returns the paths of all fields that the task file sets. */
export function fieldPathsOf(draft: Draft): string[] {
  const document = documentOf(draft);
  const keysOf = (node: unknown): string[] => (isMap(node) ? node.items.map(({ key }) => String(key)) : []);
  return keysOf(document?.contents).flatMap((key) =>
    key === "resources" || key === "output"
      ? keysOf(document?.get(key)).map((inner) => `${key}.${inner}`)
      : key,
  );
}

export const isJsonEqual = (one: unknown, other: unknown): boolean =>
  JSON.stringify(one) === JSON.stringify(other);

export const listFieldOf = (draft: Draft, path: string): unknown[] => [fieldOf(draft, path) ?? []].flat();

export const commandOf = (draft: Draft): string => listFieldOf(draft, "command").join(" ").trim();

/** True if the user still has to choose which script to run. */
export const lacksScript = (draft: Draft): boolean =>
  draft.start === "" && isFormEditable(draft) && commandOf(draft) === "";

export const interactiveKindOfDraft = (draft: Draft): ReturnType<typeof interactiveKindOf> =>
  interactiveKindOf(commandOf(draft));

/** Sets task file fields while preserving the file's comments. An undefined value removes the field. */
export function withFields(draft: Draft, fields: Readonly<Record<string, unknown>>): Draft {
  const document = documentOf(draft)?.clone();
  if (document === undefined) return draft;
  for (const [path, value] of Object.entries(fields)) {
    const keys = path.split(".");
    const [section] = keys;
    if (keys.length > 1 && !isMap(document.get(section))) document.set(section, document.createNode({}));
    const [before, node] = [document.getIn(keys, true), document.createNode(value)];
    if (isScalar(before)) node.comment = before.comment ?? null;
    if (value === undefined) document.deleteIn(keys);
    else document.setIn(keys, node);
    const rest = document.get(section);
    if (isCollection(rest) && rest.items.length === 0) document.delete(section);
  }
  return {
    ...draft,
    yaml: document.toString({
      lineWidth: 0,
      nullStr: "",
      flowCollectionPadding: false,
      verifyAliasOrder: false,
    }),
  };
}

/** Appends items to a list field of the task file, skipping duplicates. */
export const withListItems = (draft: Draft, path: string, items: readonly string[]): Draft =>
  withFields(draft, { [path]: [...new Set([...listFieldOf(draft, path), ...items])] });

export function gpuOf(draft: Draft): GpuWish {
  return (
    undefinedIfInvalid(() => parseGpu(listFieldOf(draft, "resources.gpu").join(" or ") || 0)) ?? {
      count: 0,
      model: "",
    }
  );
}

export const formatGpuField = ({ count, model }: GpuWish): string | number | undefined =>
  count === 0 ? undefined : model === "" ? count : `${count}x ${model}`;

/** The resources that the examples need without a GPU. A GPU would come with a share of the machine's memory. */
const CPU_ONLY_RESOURCES = { memory: "2Gi" };

/** Sets the requested GPUs. vCPUs, memory and disk scale with the GPUs, so it resets any that the user did not set. */
export function withGpu(draft: Draft, request: GpuWish): Draft {
  const own = ["cpu", "memory", "storage"].filter((name) => {
    const written = fieldOf(draft, `resources.${name}`);
    return written === undefined || written === draft.fitted?.[name];
  });
  const fitted: Draft["fitted"] = request.count === 0 && own.includes("memory") ? CPU_ONLY_RESOURCES : {};
  const fields = Object.fromEntries(own.map((name) => [`resources.${name}`, fitted[name]]));
  return { ...withFields(draft, { "resources.gpu": formatGpuField(request), ...fields }), fitted };
}

/** Parses the `env` field, which may be a map or a list of `NAME=value`. The value of a secret is null. */
export function parseEnvField(env: unknown): [name: string, value: string | null][] {
  if (typeof env === "object" && env !== null && !Array.isArray(env))
    return Object.entries(env).map(([name, value]) => [name, value === null ? null : String(value)]);
  return [env ?? []].flat().flatMap((item): ReturnType<typeof parseEnvField> => {
    if (typeof item === "object") return parseEnvField(item);
    const [name = "", ...value] = String(item).split("=");
    return [[name.trim(), value.length === 0 ? null : value.join("=")]];
  });
}
