import { interactiveKindOf } from "@dekuper/client/internal";
import { type GpuWish, isDekuperError, parseGpu, taskDocumentOf } from "@dekuper/protocol";
import { isCollection, isMap, isNode, isScalar } from "yaml";
import type { Draft } from "./draft.ts";

type TaskDocument = ReturnType<typeof taskDocumentOf>;

/** A form asks for each of its fields. */
let last: { readonly yaml: string; readonly document: TaskDocument } | undefined;

function documentOf({ yaml }: Draft): TaskDocument {
  if (last?.yaml !== yaml) last = { yaml, document: unlessWrong(() => taskDocumentOf(yaml)) };
  return last.document;
}

/** Returns undefined for the user's mistakes, which the plan names. */
export function unlessWrong<Value>(read: () => Value): Value | undefined {
  try {
    return read();
  } catch (error) {
    if (!isDekuperError(error)) throw error;
    return undefined;
  }
}

/** False if the task file is no YAML, or is that of another tool. */
export const hasForm = (draft: Draft): boolean => documentOf(draft) !== undefined;

/** Returns a field as it is written. `path`: such as `resources.gpu`. */
export function fieldOf(draft: Draft, path: string): unknown {
  const value = documentOf(draft)?.getIn(path.split("."));
  return (isNode(value) ? value.toJSON() : value) ?? undefined;
}

export const listOf = (draft: Draft, path: string): unknown[] => [fieldOf(draft, path) ?? []].flat();

export const commandOf = (draft: Draft): string => listOf(draft, "command").join(" ").trim();

/** True while the page asks which script to run. */
export const lacksScript = (draft: Draft): boolean =>
  draft.start === "" && hasForm(draft) && commandOf(draft) === "";

export const interactiveKindOfDraft = (draft: Draft): ReturnType<typeof interactiveKindOf> =>
  interactiveKindOf(commandOf(draft));

/** Changes fields, and keeps the file's comments. Undefined removes a field. */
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

/** Adds items to a list, unless it has them. */
export const withItems = (draft: Draft, path: string, items: readonly string[]): Draft =>
  withFields(draft, { [path]: [...new Set([...listOf(draft, path), ...items])] });

export function gpuOf(draft: Draft): GpuWish {
  return (
    unlessWrong(() => parseGpu(listOf(draft, "resources.gpu").join(" or ") || 0)) ?? { count: 0, model: "" }
  );
}

export const gpuText = ({ count, model }: GpuWish): string | number | undefined =>
  count === 0 ? undefined : model === "" ? count : `${count}x ${model}`;

/** What the examples need where no GPU brings its share of a machine. */
const WITHOUT_GPU = { memory: "2Gi" };

/** Sets the GPUs. With some, vCPUs, memory and disk follow them, so it removes those that the user has not chosen. */
export function withGpu(draft: Draft, wish: GpuWish): Draft {
  const own = ["cpu", "memory", "storage"].filter((name) => {
    const written = fieldOf(draft, `resources.${name}`);
    return written === undefined || written === draft.fitted?.[name];
  });
  const fitted: Draft["fitted"] = wish.count === 0 && own.includes("memory") ? WITHOUT_GPU : {};
  const fields = Object.fromEntries(own.map((name) => [`resources.${name}`, fitted[name]]));
  return { ...withFields(draft, { "resources.gpu": gpuText(wish), ...fields }), fitted };
}

/** Reads `env` in both of its forms. A secret has null. */
export function variablesIn(env: unknown): [name: string, value: string | null][] {
  if (typeof env === "object" && env !== null && !Array.isArray(env))
    return Object.entries(env).map(([name, value]) => [name, value === null ? null : String(value)]);
  return [env ?? []].flat().flatMap((item): ReturnType<typeof variablesIn> => {
    if (typeof item === "object") return variablesIn(item);
    const [name = "", ...value] = String(item).split("=");
    return [[name.trim(), value.length === 0 ? null : value.join("=")]];
  });
}
