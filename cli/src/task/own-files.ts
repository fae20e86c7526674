/**
 * Tells the files that Dekuper has put into a project from the user's, so that they do not make a sweep start over.
 *
 * No name is trusted. A task file is ours while its checksum matches, and a log because a command has seen its output go
 * there. Logs are remembered, because the next command's output may go elsewhere.
 */

import {
  appendFileSync,
  type BigIntStats,
  fstatSync,
  mkdirSync,
  readdirSync,
  readlinkSync,
  statSync,
} from "node:fs";
import { readFile, realpath, stat } from "node:fs/promises";
import { dirname, join } from "node:path";
import { readTaskFile } from "@dekuper/client/node";
import { MAX_TASK_FILE_BYTES, type SourceFile, type TaskFile, tryParseJson } from "@dekuper/protocol";
import { readOfProcess } from "@dekuper/protocol/host";
import type { CommandContext } from "../context/context.ts";
import { isUneditedTaskFile } from "./generated-file.ts";

interface OutputFile {
  /** Differs for a file that has taken this one's place. */
  readonly identity: string;
  /** Only Linux tells it. */
  readonly path?: string | undefined;
  /** Set for JSON and CSV, which another sweep may read as its settings. */
  readonly onlyFor?: string | undefined;
}

/** The bits of a descriptor's flags that mean `O_WRONLY` or `O_RDWR`. */
const WRITABLE = 0b11;

const identityOf = ({ ino, birthtimeNs }: BigIntStats): string => `${ino} ${birthtimeNs}`;

/** A process or its descriptor may be gone at any moment, or belong to another user. */
function attempt<Value>(read: () => Value): Value | undefined {
  try {
    return read();
  } catch {
    return undefined;
  }
}

const targetOf = (pid: number, fd: number): string | undefined =>
  attempt(() => readlinkSync(`/proc/${pid}/fd/${fd}`));

const numbersIn = (folder: string): number[] =>
  (attempt(() => readdirSync(folder)) ?? []).map(Number).filter(Number.isInteger);

/** Returns the files that get what a process writes to a descriptor. It follows pipes, as to `tee`. */
function filesBehind(pid: number, fd: number, seen: Set<string>): OutputFile[] {
  const path = targetOf(pid, fd);
  const facts = attempt(() =>
    pid === process.pid
      ? fstatSync(fd, { bigint: true })
      : statSync(`/proc/${pid}/fd/${fd}`, { bigint: true }),
  );
  if (facts === undefined || seen.has(identityOf(facts))) return [];
  seen.add(identityOf(facts));
  if (facts.isFile()) return [{ identity: identityOf(facts), path }];
  if (!facts.isFIFO() || path === undefined) return [];
  const isWritten = (reader: number, own: number): boolean =>
    (Number.parseInt(/^flags:\s*(\d+)/m.exec(readOfProcess(reader, `fdinfo/${own}`))?.[1] ?? "", 8) &
      WRITABLE) >
    0;
  return numbersIn("/proc")
    .filter((reader) => targetOf(reader, 0) === path)
    .flatMap((reader) =>
      numbersIn(`/proc/${reader}/fd`).flatMap((own) =>
        isWritten(reader, own) ? filesBehind(reader, own, seen) : [],
      ),
    );
}

/** Notes where this command's output about a sweep goes, and returns all files that are known to have such output. */
export async function rememberOutputFiles(
  context: CommandContext,
  sweep: string,
  isData = context.out.json,
): Promise<OutputFile[]> {
  const { streams, caller } = context.out;
  const list = join((await context.dekuper()).folder, "output-files.jsonl");
  const lines = new Set((await readFile(list, "utf8").catch(() => "")).split("\n"));
  // A Python program prints what it hears from this command.
  const writers =
    streams.stdout !== process.stdout ? [] : [process.pid, ...(caller.isPython ? [process.ppid] : [])];
  const seen = new Set<string>();
  const added = writers
    .flatMap((pid) => [1, 2].flatMap((fd) => filesBehind(pid, fd, seen)))
    .map((file) => JSON.stringify({ ...file, onlyFor: isData ? sweep : undefined }))
    .filter((line) => !lines.has(line));
  if (added.length > 0) {
    mkdirSync(dirname(list), { recursive: true });
    appendFileSync(list, added.map((line) => `${line}\n`).join(""));
  }
  return [...lines, ...added].flatMap((line) => tryParseJson<OutputFile>(line) ?? []);
}

/** Returns the test for a sweep's inputs. The file with a list's commands is no code either: each job has its own line. */
export async function ownFileTestOf(
  context: CommandContext,
  taskPath: string,
  task: TaskFile | undefined,
  commandsPath: string | undefined,
): Promise<(file: SourceFile) => Promise<boolean>> {
  const { name: sweep } = task ?? (await readTaskFile(taskPath));
  const outputs = (await rememberOutputFiles(context, sweep)).filter(
    ({ onlyFor = sweep }) => onlyFor === sweep,
  );
  const byPath = Map.groupBy(outputs, ({ path }) => path);
  const list = commandsPath && (await realpath(commandsPath).catch(() => undefined));
  return async ({ path, onDisk, size }) => {
    if (onDisk === undefined) return false;
    if (onDisk === list) return true;
    if (path.endsWith(".task.yaml") && size <= MAX_TASK_FILE_BYTES)
      return isUneditedTaskFile(await readFile(onDisk, "utf8").catch(() => ""));
    const known = [...(byPath.get(onDisk) ?? []), ...(byPath.get(undefined) ?? [])];
    const facts = known.length > 0 ? await stat(onDisk, { bigint: true }).catch(() => undefined) : undefined;
    return facts !== undefined && known.some(({ identity }) => identity === identityOf(facts));
  };
}
