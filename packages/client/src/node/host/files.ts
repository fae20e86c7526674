import { existsSync } from "node:fs";
import { readFile, rm } from "node:fs/promises";
import { join, resolve } from "node:path";
import { DekuperError, msg, option } from "@dekuper/protocol";
import { threadSealer } from "@dekuper/protocol/node";
import type { Hex } from "viem";
import { RECEIPT_PATH } from "../../data/sink.ts";
import type { HostFiles, RecordStore } from "../../run/host.ts";
import { type RunRecord, runOf } from "../../run/record.ts";
import { headOf, loadSelectedRecords, readHeads } from "../../run/record-heads.ts";
import type { Env } from "../bucket/address.ts";
import { checkpointBucket } from "../bucket/checkpoints.ts";
import { openCheckpointStore } from "../checkpoint-folder.ts";
import { chunkCache } from "../chunk-cache.ts";
import { requireSameCopyStore } from "../copy-store.ts";
import { deliverLogs, earlierLogs } from "../earlier-logs.ts";
import { folderSink } from "../folder-sink.ts";
import { readHubLoginForInputs } from "../hub-login.ts";
import { copyInputs, readInputsCopy } from "../inputs-copy.ts";
import { taskRebuilder } from "../older-formats/task-from-file.ts";
import { readOutputCopy } from "../output-copy.ts";
import { indexHostsOf } from "../package-index.ts";
import { plainFolderSink } from "../plain-folder-sink.ts";
import { archivePath } from "../provenance/archive.ts";
import { writeRecordFiles } from "../provenance/record-files.ts";
import { checkpointDestination, readUnpackedCheckpoint } from "../result-checkpoint.ts";
import { copyResult, publishedFolder, requirePublishable } from "../results.ts";
import { outputOnDisk } from "../saved-output.ts";
import { resultFolderOf } from "../set-aside.ts";
import { pinRemoteInputs } from "../sources/table.ts";
import { listWrittenFiles } from "../written-files.ts";
import { checkpointsFolder, pathsOf, removeCopy } from "./copy-folders.ts";
import { importControllerCopies } from "./held-copies.ts";

/** Returns the default name of a run's result folder: `NAME-1234abcd`. Later runs on a kept machine add their number. */
export function resultName({
  name,
  taskId,
  round,
}: {
  readonly name: string;
  readonly taskId: Hex;
  readonly round?: number | undefined;
}): string {
  const safe = /^[a-z0-9][a-z0-9-]*$/.test(name) ? name : "run";
  return `${safe}-${taskId.slice(2, 10)}${round === undefined ? "" : `-${round}`}`;
}

const resultNameOf = (record: RunRecord): string =>
  resultName({ ...record, taskId: runOf(record)?.taskId ?? record.id });

/**
 * The supervisor's file storage in Node.js. Inputs and checkpoints go into the market's state folder, and results into a
 * folder of the user's choice. `env` supplies the user's credentials.
 */
export function createDiskFiles(state: string, store: RecordStore, env: Env): HostFiles {
  const inputsAt = (id: Hex): string => join(state, "inputs", id);
  const memoFolder = join(state, "sent");
  const defaultFolder = (record: RunRecord): string =>
    resolve((record.terms && record.origin.startedIn) ?? ".", resultNameOf(record));
  /**
   * Finds a later run that uses the same result folder. A resumed run shares the earlier run's salt, so a sink cannot tell
   * them apart.
   */
  const laterIn = async (
    folder: string,
    { id, run, createdAt, isClosed, wishes }: RunRecord,
  ): Promise<RunRecord | undefined> => {
    // Nobody has resumed a run that is undisturbed and has no files yet, so a short job need not read all other records.
    if (run === undefined || (!isClosed && wishes.length === 0 && !existsSync(folder))) return undefined;
    const later = await loadSelectedRecords(store, false, (heads) =>
      heads.filter((other) => other.folder === folder && other.id !== id && other.createdAt > createdAt),
    );
    return later.find((other) => other.run?.spec.salt === run.spec.salt);
  };
  const sinkFor = async (record: RunRecord, folder: string) => {
    const later = await laterIn(folder, record);
    if (later === undefined) return folderSink(folder, { salt: record.run?.spec.salt });
    throw new DekuperError(
      "PATH_INVALID",
      `${folder} has the result of run ${later.run?.taskId.slice(0, 10)}.`,
      {
        details: { path: folder },
        hint: msg`Give another folder with ${option("to")}.`,
      },
    );
  };
  const checkpointsOf = (record: RunRecord, site: number) =>
    openCheckpointStore(join(checkpointsFolder(state, record), `${site}`), {
      within: join(state, "checkpoints"),
      lender: async () => {
        const before = record.resumes && (await store.load(record.resumes).catch(() => undefined));
        return before && join(checkpointsFolder(state, before), `${site}`);
      },
    });
  return {
    sealer: threadSealer,
    memoOf: (key) => chunkCache(memoFolder, key),
    defaultFolder,
    requireFree: async (folder, salt) => void (await folderSink(folder, { salt })),
    output: (record, folder = record.folder ?? defaultFolder(record)) => sinkFor(record, resolve(folder)),
    plainFolder: plainFolderSink,
    saveProvenance: (folder, run) => writeRecordFiles(state, folder, run),
    outputCopy: async (record) => {
      const { folder } = record;
      const later = folder === undefined ? undefined : await laterIn(folder, record);
      return folder === undefined || later?.saved?.hasFiles || later?.isDelivered
        ? undefined
        : readOutputCopy(folder);
    },
    writtenFiles: async ({ folder }, wanted) =>
      folder === undefined ? [] : listWrittenFiles(folder, wanted),
    checkpoints: (record) => (site) => ({
      ...checkpointsOf(record, site),
      unpacked: async () =>
        record.folder === undefined ? undefined : readUnpackedCheckpoint(record.folder, record.id, site),
    }),
    dropCheckpoints: async (record, which) => {
      const folder = checkpointsFolder(state, record);
      const stores = (runOf(record)?.leases ?? []).map((_, site) => checkpointsOf(record, site));
      if (which === "all") return removeCopy(folder);
      if (which === "unpacked") {
        const remaining = await Promise.all(stores.map((held) => held.dropLastTwo()));
        return remaining.includes(true) ? undefined : removeCopy(folder);
      }
      for (const held of stores) await (which === "previous" ? held.dropPrevious() : held.retain(new Set()));
    },
    bucket: (address) => checkpointBucket(address, env),
    saveInputs: (id, inputs) => copyInputs(inputs, inputsAt(id)),
    loadInputs: async ({ task }) => task?.inputs && readInputsCopy(inputsAt(task.inputs)),
    dropInputs: (id) => rm(inputsAt(id), { recursive: true, force: true }).catch(() => undefined),
    erase: async (records, open) => {
      const shared = new Set(open.flatMap((record) => pathsOf(state, record)));
      for (const path of new Set(records.flatMap((record) => pathsOf(state, record))))
        if (!shared.has(path)) await removeCopy(path);
      // Runs that have ended share the archive of their code too.
      const ids = new Set(records.map(({ id }) => id));
      const others = [...(await readHeads(store, false)), ...open.map(headOf)].filter(
        ({ id }) => !ids.has(id),
      );
      const archives = new Set(others.map(({ archive }) => archive));
      for (const { archive } of records.map(headOf))
        if (archive && !archives.has(archive)) await rm(archivePath(state, archive), { force: true });
    },
    hubLogin: () => readHubLoginForInputs(env),
    pinInputs: (context) => pinRemoteInputs({ ...context, env }),
    rebuildTask: taskRebuilder({ env, memoFolder, inputsAt }),
    indexHosts: () => indexHostsOf(process.env),
    savedOutput: ({ id, folder, isDelivered }) =>
      folder === undefined
        ? undefined
        : outputOnDisk(join(isDelivered ? resultFolderOf(folder, id) : folder, "output")),
    earlierLogs: async (run, { links }, signal, onMissing) =>
      (await earlierLogs({ folder: state, links }, run, signal, onMissing)).map(({ rank, path }) => ({
        rank,
        read: () => readFile(path),
      })),
    onMoved: async ({ run }, { links }, signal) => run && earlierLogs({ folder: state, links }, run, signal),
    inherit: async (record, fetch) => {
      const folder = record.folder ?? defaultFolder(record);
      await importControllerCopies(state, record, folder, fetch);
      return folder;
    },
    deliver: async (record, { signer: { links, key }, fetch, onProgress, signal, folder: to }) => {
      const sink = await sinkFor(record, resolve(to ?? record.folder ?? defaultFolder(record)));
      const { folder } = sink;
      const fetched = await fetch(sink, checkpointDestination(folder, record.id));
      const { run, task } = record;
      const earlierLogsPath =
        run && (await deliverLogs(await earlierLogs({ folder: state, links }, run, signal), folder));
      const paths = {
        folder,
        outputPath: join(folder, "output"),
        logPath: join(folder, "log"),
        earlierLogsPath,
        ...(fetched.hasReceipt && { receiptPath: join(folder, RECEIPT_PATH) }),
      };
      if (task?.isCopyPublic && fetched.statement.outcome !== "Success") return { ...fetched, ...paths };
      const part = task?.copyFolder && (await publishedFolder(paths.outputPath, task.copyFolder, fetched));
      const copiedTo = task?.copyFolder
        ? part && task.copyTo
        : task?.copyTo && `${task.copyTo}/${resultNameOf(record)}`;
      if (!task || !copiedTo || record.isDelivered) return { ...fetched, ...paths, copiedTo };
      await requireSameCopyStore(task, env);
      const withheld = await copyResult({
        folder: part || folder,
        isOutputFolder: Boolean(part),
        to: copiedTo,
        publicLog: task.publicLog,
        beforePublishing: () => requirePublishable(record, key),
        env,
        signal,
        onProgress: (done, total) => onProgress(`copying the result to ${task.copyTo}`, done, total),
      });
      return { ...fetched, ...paths, copiedTo, ...withheld };
    },
  };
}
