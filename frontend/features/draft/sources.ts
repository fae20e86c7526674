/**
 * Keeps a draft in sync with its sources, which are the files and folders that the user has added. A source with a file
 * system handle is reread from disk, while any other source is a copy from when it was added. Rereading never overwrites a
 * file that was edited on the page.
 */
import type { PickedFile } from "@dekuper/client";
import type { PickedSelection } from "@dekuper/client/internal/tasks";
import { SCRIPT_EXTENSION } from "@dekuper/project/command";
import { isKeyPath } from "@dekuper/project/secrets";
import { decodeFile, decodeText, MAX_TASK_FILE_BYTES, tooLargeError } from "@dekuper/protocol";
import { sha256, stringToBytes } from "viem";
import { type Draft, type DraftSource, isTaskFile, sourceOf } from "./draft.ts";
import { fieldOf, listFieldOf, withFields } from "./edit.ts";
import { hasReadPermission, pickedItemFromHandle, selectUploadFiles } from "./picked.ts";
import { asPreselected } from "./preselection.ts";

const MAX_EDITABLE_FILE_BYTES = 128 * 1024;
/** How much of a source to copy into memory, per file and in total. Browsers refuse to read a file that changed on disk. */
const MEMORY_COPY_LIMITS = { fileBytes: 2 ** 20, bytes: 64 * 2 ** 20 };
const MAX_EXCLUDED_PATHS = 200;
/** The files that exceeded the copy limits, and are still read from disk. */
const uncopiedFiles = new WeakSet<Blob>();

/** Adds or updates a source, replacing its files with those in `selection`. */
export async function withSource(
  before: Draft,
  added: Omit<DraftSource, "leftOut">,
  selection: PickedSelection,
): Promise<Draft> {
  const { handle } = added;
  const { kept, leftOut, folders, locks } = selection;
  const source: DraftSource = {
    ...added,
    isUnread: false,
    fingerprint: handle && fingerprintOf(selection),
    leftOut: leftOut.filter((path) => !locks.some((lock) => lock.path === path)).slice(0, MAX_EXCLUDED_PATHS),
  };
  const others = (before.sources ?? []).filter((other) => !isSameSource(other, source));
  const draft = { ...before, sources: [...others, source] };
  const isOwn = (path: string): boolean => sourceOf(draft, path) === source;
  const edited = handle ? editedPathsOf(draft) : (draft.editedHere ?? []);
  const isKept = (path: string): boolean => !isOwn(path) || edited.includes(path);
  const own = [...kept, ...folders, ...locks].filter(({ path }) => !isKept(path));
  let next: Draft = {
    ...draft,
    texts: Object.fromEntries(Object.entries(draft.texts).filter(([path]) => isKept(path))),
    files: [...draft.files.filter(({ path }) => !isOwn(path)), ...(await copyIntoMemory(own))],
  };
  for (const { path } of own)
    if (path === draft.start || Object.hasOwn(draft.texts, path) || isKeyPath(path, false))
      next = await withFileInEditor(next, path);
  const isGone = draft.start && !isKept(draft.start) && !own.some(({ path }) => path === draft.start);
  return isGone ? withoutEntryPoint(next) : next;
}

const isSameSource = (one: DraftSource, other: DraftSource): boolean =>
  one.isProject === other.isProject && (one.isProject || one.name === other.name);

const digestOf = (text: string): string => sha256(stringToBytes(text));

function fingerprintOf({ kept, folders, locks, leftOut }: PickedSelection): string {
  const lines = [...kept, ...folders, ...locks].map(
    ({ path, blob }) => `${path} ${blob.size} ${(blob as File).lastModified}`,
  );
  return digestOf([...lines, ...leftOut].sort().join("\n"));
}

async function copyIntoMemory(files: readonly PickedFile[]): Promise<PickedFile[]> {
  let room = MEMORY_COPY_LIMITS.bytes;
  const copies = files.map(async (file) => {
    const { size, lastModified } = file.blob as File;
    // Scripts are the files most likely to be edited, so they are copied even after data has used up the total limit.
    if (size > MEMORY_COPY_LIMITS.fileBytes || (size > room && !SCRIPT_EXTENSION.test(file.path))) {
      uncopiedFiles.add(file.blob);
      return file;
    }
    room -= size;
    return { ...file, blob: new File([await file.blob.arrayBuffer()], file.path, { lastModified }) };
  });
  return Promise.all(copies);
}

/** Opens a file in the editor, unless it is large or binary. A task file that is the entry point becomes the draft's `yaml`. */
export async function withFileInEditor(draft: Draft, path: string): Promise<Draft> {
  const { blob } = draft.files.find((file) => file.path === path) ?? {};
  if (blob === undefined) return draft;
  const files = draft.files.filter((file) => file.path !== path);
  if (isTaskFile(path) && path === draft.start) {
    if (blob.size > MAX_TASK_FILE_BYTES) throw tooLargeError(path);
    const yaml = decodeFile(new Uint8Array(await blob.arrayBuffer()), path, "TASK_FILE_INVALID");
    const taskDigest = digestOf(yaml);
    // If the file is unchanged on disk, keep the settings that the user made in the form.
    if (taskDigest === draft.taskDigest) return { ...draft, files };
    return asPreselected({ ...draft, files, yaml, taskDigest, fitted: undefined, inferred: undefined });
  }
  if (blob.size > MAX_EDITABLE_FILE_BYTES) return draft;
  const text = decodeText(new Uint8Array(await blob.arrayBuffer()));
  return /[\0\ufffd]/.test(text) ? draft : { ...draft, files, texts: { [path]: text, ...draft.texts } };
}

/** Clears the entry point, so that the page asks for a script again. A command that the user wrote is kept. */
export function withoutEntryPoint(draft: Draft): Draft {
  const { command, ...fields } = draft.inferred?.fields ?? {};
  const isOurs = command !== undefined && String(fieldOf(draft, "command")).startsWith(String(command));
  return {
    ...(isOurs ? withFields(draft, { command: undefined }) : draft),
    start: "",
    inferred: draft.inferred && { fields, warnings: [] },
  };
}

/** Removes a source and its files from the draft and from its task file. */
export function withoutSource(draft: Draft, source: DraftSource): Draft {
  const isOther = (path: string): boolean => sourceOf(draft, path) !== source;
  const without = (field: string) =>
    listFieldOf(draft, field).filter((item) => item !== (source.isProject ? "." : source.name));
  const next: Draft = {
    ...withFields(draft, { inputs: without("inputs"), envFile: without("envFile") }),
    sources: draft.sources?.filter((other) => other !== source),
    texts: Object.fromEntries(Object.entries(draft.texts).filter(([path]) => isOther(path))),
    files: draft.files.filter(({ path }) => isOther(path)),
    editedHere: draft.editedHere?.filter(isOther),
  };
  return draft.start && !isOther(draft.start) ? withoutEntryPoint(next) : next;
}

/**
 * Rereads the draft's sources from disk, and returns the same object if none has changed. An unreadable source is marked
 * `isUnread`. If `asks` is true, the browser may prompt for permission, so the call must come from a click.
 */
export async function rereadSources(draft: Draft, asks = false): Promise<Draft> {
  let next = draft;
  for (const source of draft.sources ?? []) {
    const before = next;
    next = await rereadSource(before, source, asks).catch((error: unknown) => {
      // Check the cause too, because the project reader wraps the browser's error.
      if (![error, Object(error).cause].some((one) => one instanceof DOMException)) throw error;
      return source.isUnread ? before : markSourcesUnread(before, (other) => other === source);
    });
  }
  return next;
}

async function rereadSource(draft: Draft, source: DraftSource, asks: boolean): Promise<Draft> {
  const { handle, isProject, fingerprint, isUnread } = source;
  if (handle === undefined) {
    const large = draft.files.filter(
      ({ path, blob }) => uncopiedFiles.has(blob) && sourceOf(draft, path) === source,
    );
    await Promise.all(large.map(({ blob }) => blob.slice(0, 1).arrayBuffer()));
    return draft;
  }
  if (!(await hasReadPermission(handle, asks)))
    throw new DOMException("The page may not read it.", "NotAllowedError");
  const selection = await selectUploadFiles(pickedItemFromHandle(handle), isProject);
  return !isUnread && fingerprintOf(selection) === fingerprint ? draft : withSource(draft, source, selection);
}

export const markSourcesUnread = (draft: Draft, isUnread: (source: DraftSource) => boolean): Draft => ({
  ...draft,
  sources: draft.sources?.map((source) => (isUnread(source) ? { ...source, isUnread: true } : source)),
});

/** Marks the draft as edited, and records in `editedHere` which files the user's change modified. */
export function withEditsTracked(before: Draft, next: Draft): Draft {
  const { texts, editedHere = [] } = next;
  const paths = Object.keys(texts).filter((path) => texts[path] !== before.texts[path]);
  return { ...next, isEdited: true, editedHere: [...new Set([...editedHere, ...paths])] };
}

/** Returns the paths that differ from the disk because of changes on the page. */
export function editedPathsOf({ editedHere = [], start = "", taskDigest, yaml }: Draft): readonly string[] {
  const isTaskEdited = isTaskFile(start) && taskDigest !== undefined && taskDigest !== digestOf(yaml);
  return isTaskEdited ? [...editedHere, start] : editedHere;
}

/** Discards the page's edits to a file, so that the next read takes it from disk again. */
export function withoutEdit(draft: Draft, path: string): Draft {
  const own = sourceOf(draft, path);
  return {
    ...markSourcesUnread(draft, (source) => source === own),
    editedHere: draft.editedHere?.filter((one) => one !== path),
    ...(path === draft.start && { taskDigest: undefined }),
  };
}
