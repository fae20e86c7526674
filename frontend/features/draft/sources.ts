/** Keeps a draft's files in step with the files and folders that the user has added. */
import type { PickedFile } from "@dekuper/client";
import { isKeyPath, type PickedSelection, SCRIPT_EXTENSION } from "@dekuper/client/internal";
import { MAX_TASK_FILE_BYTES, tooLargeError } from "@dekuper/protocol";
import { decodeBlob } from "@dekuper/protocol/internal";
import { sha256, stringToBytes } from "viem";
import { type Draft, isTaskFile, type Source, sourceOf } from "./draft.ts";
import { fieldOf, listOf, withFields } from "./edit.ts";
import { mayRead, pickedOfHandle, selectionOf } from "./picked.ts";

const MAX_EDITED_BYTES = 128 * 1024;
/** So much of a source is copied into memory, because a browser refuses to read a file once it has changed on the disk. */
const COPIED = { fileBytes: 2 ** 20, bytes: 64 * 2 ** 20 };
const MAX_LEFT_OUT = 200;
/** The files for which there was no room. */
const onDisk = new WeakSet<Blob>();

/** Replaces all files of a source by those that were listed for it. */
export async function withSource(
  before: Draft,
  added: Omit<Source, "leftOut">,
  selection: PickedSelection,
): Promise<Draft> {
  const { handle } = added;
  const { kept, leftOut, folders, locks } = selection;
  const source: Source = {
    ...added,
    isUnread: false,
    fingerprint: handle && fingerprintOf(selection),
    leftOut: leftOut.filter((path) => !locks.some((lock) => lock.path === path)).slice(0, MAX_LEFT_OUT),
  };
  const others = (before.sources ?? []).filter((other) => !isSame(other, source));
  const draft = { ...before, sources: [...others, source] };
  const isOwn = (path: string): boolean => sourceOf(draft, path) === source;
  const edited = handle ? editedPathsOf(draft) : (draft.editedHere ?? []);
  const isKept = (path: string): boolean => !isOwn(path) || edited.includes(path);
  const own = [...kept, ...folders, ...locks].filter(({ path }) => !isKept(path));
  let next: Draft = {
    ...draft,
    texts: Object.fromEntries(Object.entries(draft.texts).filter(([path]) => isKept(path))),
    files: [...draft.files.filter(({ path }) => !isOwn(path)), ...(await copiesOf(own))],
  };
  for (const { path } of own)
    if (path === draft.start || Object.hasOwn(draft.texts, path) || isKeyPath(path, false))
      next = await withOpened(next, path);
  const isGone = draft.start && !isKept(draft.start) && !own.some(({ path }) => path === draft.start);
  return isGone ? withoutStart(next) : next;
}

const isSame = (one: Source, other: Source): boolean =>
  one.isProject === other.isProject && (one.isProject || one.name === other.name);

const digestOf = (text: string): string => sha256(stringToBytes(text));

function fingerprintOf({ kept, folders, locks, leftOut }: PickedSelection): string {
  const lines = [...kept, ...folders, ...locks].map(
    ({ path, blob }) => `${path} ${blob.size} ${(blob as File).lastModified}`,
  );
  return digestOf([...lines, ...leftOut].sort().join("\n"));
}

async function copiesOf(files: readonly PickedFile[]): Promise<PickedFile[]> {
  let room = COPIED.bytes;
  const copies = files.map(async (file) => {
    const { size, lastModified } = file.blob as File;
    // Scripts are what people edit, so data does not take their room.
    if (size > COPIED.fileBytes || (size > room && !SCRIPT_EXTENSION.test(file.path))) {
      onDisk.add(file.blob);
      return file;
    }
    room -= size;
    return { ...file, blob: new File([await file.blob.arrayBuffer()], file.path, { lastModified }) };
  });
  return Promise.all(copies);
}

/** Moves a file into the editor, unless it is large or no text. A task file that is the draft's start becomes its `yaml`. */
export async function withOpened(draft: Draft, path: string): Promise<Draft> {
  const { blob } = draft.files.find((file) => file.path === path) ?? {};
  if (blob === undefined) return draft;
  const files = draft.files.filter((file) => file.path !== path);
  if (isTaskFile(path) && path === draft.start) {
    if (blob.size > MAX_TASK_FILE_BYTES) throw tooLargeError(path);
    const yaml = await decodeBlob(blob);
    const taskDigest = digestOf(yaml);
    // If the file is as it was, the user's settings in the form stay.
    if (taskDigest === draft.taskDigest) return { ...draft, files };
    return { ...draft, files, yaml, taskDigest, fitted: undefined, inferred: undefined };
  }
  const text = blob.size <= MAX_EDITED_BYTES ? await decodeBlob(blob) : "\0";
  return /[\0\ufffd]/.test(text) ? draft : { ...draft, files, texts: { [path]: text, ...draft.texts } };
}

/** Asks for the script again. A command of the user's own stays. */
export function withoutStart(draft: Draft): Draft {
  const { command, ...fields } = draft.inferred?.fields ?? {};
  const isOurs = command !== undefined && String(fieldOf(draft, "command")).startsWith(String(command));
  return {
    ...(isOurs ? withFields(draft, { command: undefined }) : draft),
    start: "",
    inferred: draft.inferred && { fields, warnings: [] },
  };
}

/** Removes a source with its files, also from the task file. */
export function withoutSource(draft: Draft, source: Source): Draft {
  const isOther = (path: string): boolean => sourceOf(draft, path) !== source;
  const without = (field: string) =>
    listOf(draft, field).filter((item) => item !== (source.isProject ? "." : source.name));
  const next: Draft = {
    ...withFields(draft, { inputs: without("inputs"), envFile: without("envFile") }),
    sources: draft.sources?.filter((other) => other !== source),
    texts: Object.fromEntries(Object.entries(draft.texts).filter(([path]) => isOther(path))),
    files: draft.files.filter(({ path }) => isOther(path)),
    editedHere: draft.editedHere?.filter(isOther),
  };
  return draft.start && !isOther(draft.start) ? withoutStart(next) : next;
}

/**
 * Reads the sources as they are now, and returns the same draft if none has changed. One that cannot be read becomes `isUnread`.
 * `asks` lets the browser ask for its permission, and needs a click.
 */
export async function reread(draft: Draft, asks = false): Promise<Draft> {
  let next = draft;
  for (const source of draft.sources ?? []) {
    const before = next;
    next = await rereadOne(before, source, asks).catch((error: unknown) => {
      // The project reader wraps the browser's error.
      if (![error, Object(error).cause].some((one) => one instanceof DOMException)) throw error;
      return source.isUnread ? before : withUnread(before, (other) => other === source);
    });
  }
  return next;
}

async function rereadOne(draft: Draft, source: Source, asks: boolean): Promise<Draft> {
  const { handle, isProject, fingerprint, isUnread } = source;
  if (handle === undefined) {
    const large = draft.files.filter(
      ({ path, blob }) => onDisk.has(blob) && sourceOf(draft, path) === source,
    );
    await Promise.all(large.map(({ blob }) => blob.slice(0, 1).arrayBuffer()));
    return draft;
  }
  if (!(await mayRead(handle, asks))) throw new DOMException("The page may not read it.", "NotAllowedError");
  const selection = await selectionOf(pickedOfHandle(handle), isProject);
  return !isUnread && fingerprintOf(selection) === fingerprint ? draft : withSource(draft, source, selection);
}

export const withUnread = (draft: Draft, isUnread: (source: Source) => boolean): Draft => ({
  ...draft,
  sources: draft.sources?.map((source) => (isUnread(source) ? { ...source, isUnread: true } : source)),
});

/** Notes which texts a change of the user has touched. */
export function withEditsNoted(before: Draft, next: Draft): Draft {
  const { texts, editedHere = [] } = next;
  const paths = Object.keys(texts).filter((path) => texts[path] !== before.texts[path]);
  return { ...next, isEdited: true, editedHere: [...new Set([...editedHere, ...paths])] };
}

/** Returns the paths that differ from the disk because of changes on the page. */
export function editedPathsOf({ editedHere = [], start = "", taskDigest, yaml }: Draft): readonly string[] {
  const isTaskEdited = isTaskFile(start) && taskDigest !== undefined && taskDigest !== digestOf(yaml);
  return isTaskEdited ? [...editedHere, start] : editedHere;
}

/** Lets one of these follow the disk again, from the next reading on. */
export function withoutEdit(draft: Draft, path: string): Draft {
  const own = sourceOf(draft, path);
  return {
    ...withUnread(draft, (source) => source === own),
    editedHere: draft.editedHere?.filter((one) => one !== path),
    ...(path === draft.start && { taskDigest: undefined }),
  };
}
