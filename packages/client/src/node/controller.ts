/**
 * Runs the controller of managed runs inside its pod. The supervision logic is in `control`; this module supplies the
 * input files, the control port and the disk limit. On exit, the runs' copies are moved to where the user can download
 * them.
 */
import { once } from "node:events";
import { readFile, stat } from "node:fs/promises";
import { createServer, type Socket } from "node:net";
import { join } from "node:path";
import { DekuperError, type Network, type SourceFile, type SourceFolder } from "@dekuper/protocol";
import { isHash } from "viem";
import { returnAllowance } from "../account/allowance-return.ts";
import { moveBalance } from "../account/move-balance.ts";
import { type PresignedFolder, presignedBucket } from "../data/presigned-bucket.ts";
import { Account } from "../run/account.ts";
import { fullAccountOf } from "../run/account-view.ts";
import type { HostFiles } from "../run/host.ts";
import {
  BRIEF_FORMAT,
  CONTROLLER_PATHS,
  type InputListPage,
  keysOfBrief,
  type PageRange,
  requireOwnProtocol,
} from "../run/managed/brief.ts";
import { type ControllerPod, superviseManagedRuns } from "../run/managed/controller.ts";
import { CONTROL_PORT, MAX_REPORT_BYTES, REPORT_FILE } from "../run/managed/report.ts";
import type { Env } from "./bucket/address.ts";
import { checkpointBucket } from "./bucket/checkpoints.ts";
import { connect } from "./connect.ts";
import { ControllerDisk } from "./controller-disk.ts";
import { exportControllerCopies } from "./host/held-copies.ts";
import { readRecord, replaceFile } from "./record-file.ts";
import { sourceFileFromDisk } from "./source-file.ts";
import { writeUserTrust } from "./trust-file.ts";

/** Idle connections are closed after this many milliseconds. */
const IDLE_TIMEOUT_MS = 30_000;

/** Supervises the runs assigned to this pod in its input folder until they end. Throws `USAGE` outside a controller's pod. */
export async function runController(options: {
  readonly network: Network;
  readonly env: Env;
  readonly signal: AbortSignal;
  readonly onEvent: ControllerPod["onEvent"];
}): Promise<void> {
  const { network, env, signal, onEvent } = options;
  const { DEKUPER_INPUT_DIR: work, CHECKPOINT_DIR: saves, DEKUPER_TASK_ID: taskId = "", ATTEMPT } = env;
  const brief = work === undefined ? undefined : readRecord(BRIEF_FORMAT, join(work, CONTROLLER_PATHS.brief));
  if (work === undefined || saves === undefined || brief === undefined || !isHash(taskId))
    throw new DekuperError("USAGE", "This command runs only in the pod of a controller.", {
      hint: "`dekuper run --managed` launches one.",
    });
  requireOwnProtocol(brief);
  const stateFolder = join(work, CONTROLLER_PATHS.state);
  const [key, ...formerKeys] = keysOfBrief(brief);
  await using dekuper = await connect({ network, key, formerKeys, stateFolder, env });
  const { host, signers } = fullAccountOf(dekuper);
  const inputs = new Map<number, Promise<SourceFolder>>();
  const disk = new ControllerDisk(stateFolder, brief.roomBytes);
  const { login, expiresAt = 0 } = brief.bucket ?? {};
  const { deliver } = host.files;
  const files: HostFiles = {
    ...host.files,
    loadInputs: ({ task }) => {
      const range = (task?.inputs && brief.pagesOfRoles?.[task.inputs]) ?? [0, brief.pages ?? 0];
      const folder = inputs.get(range[0]) ?? readUploadedInputs(work, range);
      inputs.set(range[0], folder);
      return folder;
    },
    checkpoints: (record) => (site) =>
      disk.limitStore(host.files.checkpoints(record)(site), `${record.id} ${site}`),
    output: async (record, folder) => disk.limitSink(await host.files.output(record, folder), record.id),
    ...(deliver && {
      deliver: (record, how) =>
        deliver(record, { ...how, fetch: (sink) => how.fetch(disk.limitSink(sink, record.id)) }),
    }),
    bucket: (address) =>
      login
        ? checkpointBucket(address, login)
        : presignedBucket(presignedFolderReader(work), expiresAt, host.clock),
  };
  const account = new Account({ ...host, files }, signers);
  const path = join(saves, REPORT_FILE);
  const pod: ControllerPod = {
    taskId,
    onEvent,
    serve: serveControlPort,
    isRestart: ATTEMPT !== "1",
    report: await readFile(path, "utf8").catch(() => undefined),
    save: async (report) => replaceFile(path, report, false),
    saveTrust: (user) => writeUserTrust(dekuper.folder, user),
    folderOf: (id) => join(stateFolder, "results", id),
    giveBack: (holder, parent, isFinal) =>
      isFinal ? returnAllowance(holder, parent) : moveBalance(holder.market, parent),
  };
  const hold = async (): Promise<void> => {
    for (const record of await account.records())
      if (record.controller)
        await exportControllerCopies(dekuper.folder, record, join(work, CONTROLLER_PATHS.held(record.id)));
  };
  // After an error the controller is restarted and still needs its copies, so they must not be moved.
  await superviseManagedRuns(account, brief, pod, signal).catch((error: unknown) => {
    if (!signal.aborted) throw error;
  });
  await hold();
}

async function readUploadedInputs(work: string, [from, to]: PageRange): Promise<SourceFolder> {
  const files: SourceFile[] = [];
  let first: InputListPage | undefined;
  for (let number = from; number < to; number++) {
    const page: InputListPage = JSON.parse(await readFile(join(work, CONTROLLER_PATHS.page(number)), "utf8"));
    first ??= { ...page, files: [] };
    for (const [at, file] of page.files.entries()) {
      const path = join(work, CONTROLLER_PATHS.file(number, at));
      files.push({ ...sourceFileFromDisk(path, file.path, await stat(path)), ...file });
    }
  }
  return { ...first, files };
}

/** Returns a reader of presigned URLs. It caches the last folder, which a replacement asks for once for each chunk. */
function presignedFolderReader(work: string): (folder: string) => Promise<PresignedFolder | undefined> {
  let last: { readonly folder: string; readonly urls: Promise<PresignedFolder | undefined> } | undefined;
  const read = (folder: string) =>
    readFile(join(work, CONTROLLER_PATHS.presigned(folder)), "utf8").then(JSON.parse, () => undefined);
  return (folder) => {
    if (last?.folder !== folder) last = { folder, urls: read(folder) };
    return last.urls;
  };
}

const serveControlPort: ControllerPod["serve"] = async (answer, signal) => {
  const talk = async (socket: Socket): Promise<void> => {
    const pieces: Buffer[] = [];
    for await (const piece of socket.iterator({ destroyOnReturn: false })) {
      if (socket.bytesRead > MAX_REPORT_BYTES) return void socket.destroy();
      pieces.push(piece);
    }
    socket.end(await answer(Buffer.concat(pieces).toString()));
  };
  const server = createServer({ allowHalfOpen: true }, (socket) => {
    socket.on("error", () => undefined).setTimeout(IDLE_TIMEOUT_MS, () => socket.destroy());
    talk(socket).catch(() => socket.destroy());
  });
  await once(server.listen({ port: CONTROL_PORT, host: "127.0.0.1", signal }), "listening");
};
