/** `dekuper node share` and `unshare`. They change only the owner's list, which the daemon and the container runtime follow. */
import { existsSync } from "node:fs";
import { resolve } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { clusterLayout, readSharedFolders, type SharedFolder, writeSharedFolders } from "@dekuper/kubernetes";
import { DekuperError } from "@dekuper/protocol";
import { acquireLock } from "@dekuper/protocol/host";
import {
  type CommandContext,
  type CommandResult,
  configFolder,
  type Handler,
  loadOwnNode,
  type OwnNode,
  printTable,
  stateFolder,
  type Terminal,
  type WorkstationFiles,
  workstationFiles,
} from "../../../cli/src/plugin-api.ts";
import { requireRoot } from "../workstation/machine.ts";
import { notJoined, readRecord } from "../workstation/record.ts";
import { setupLockOf } from "../workstation/unit.ts";
import { homeFolders, idOf, nameOf } from "./accounts.ts";
import { checkAccess, checkKeys, checkList, checkPath, mountsOf, remoteTypeOf } from "./checks.ts";

interface ShareOptions {
  readonly user?: string;
  readonly group?: string;
}

const POLL_MS = 500;
/** The daemon looks at its offer every ten seconds. */
const ANNOUNCE_TIMEOUT_MS = 60_000;

export const share: Handler<ShareOptions> = async (context, [typed = ""], { user, group }) => {
  const files = openWorkstation(context, "share");
  const layout = clusterLayout(files.cluster);
  if (typed === "") {
    if ((user ?? group) !== undefined) throw new DekuperError("USAGE", "--user and --group need a folder.");
    return resultOf(readSharedFolders(layout));
  }
  const node = await loadOwnNode(context, files.config);
  const path = resolve(typed);
  const folder: SharedFolder = {
    path,
    source: checkPath(path),
    uid: user === undefined ? undefined : idOf("passwd", user),
    gid: group === undefined ? undefined : idOf("group", group),
  };
  const mounts = mountsOf(folder.source);
  const { stateDir, keystore, passwordFile = keystore } = node.config;
  const keyPaths = [
    files.folder,
    stateDir,
    keystore,
    passwordFile,
    stateFolder(context.env),
    configFolder(context.env),
  ];
  checkKeys(folder, mounts, { keyPaths, homes: homeFolders() });
  checkAccess(folder, mounts);
  const withFolder = (folders: readonly SharedFolder[]): SharedFolder[] => {
    const all = [...folders.filter((other) => other.path !== path), folder];
    checkList(all);
    return all.sort((one, other) => (one.path < other.path ? -1 : 1));
  };
  withFolder(readSharedFolders(layout));
  if ((user ?? group) !== undefined)
    await context.confirm(`Let every member of the lab read ${describeAccess(folder)} in ${path}?`);
  const folders = await change(context, files, node, withFolder);
  const remote = remoteTypeOf(mounts);
  return resultOf(folders, (out) => {
    out.paragraph(
      `New tasks find ${path} at the same path, read-only. They can read ${describeAccess(folder)}.`,
    );
    if (remote !== undefined)
      out.paragraph(
        `On ${remote}, the server or the mount's options decide what a user without an account may read.`,
      );
  });
};

export const unshare: Handler = async (context, [typed = ""]) => {
  const files = openWorkstation(context, "unshare");
  const path = resolve(typed);
  const folders = await change(context, files, await loadOwnNode(context, files.config), (before) => {
    if (before.some((folder) => folder.path === path)) return before.filter((folder) => folder.path !== path);
    throw new DekuperError("NOT_FOUND", `This machine does not share ${JSON.stringify(path)}.`, {
      hint: "`sudo dekuper node share` lists its folders.",
    });
  });
  return resultOf(folders, (out) =>
    out.paragraph(
      `New tasks do not get ${path}. Running tasks and kept machines have it until they end, or until \`sudo dekuper node drain --by now\`.`,
    ),
  );
};

function openWorkstation({ env }: CommandContext, command: string): WorkstationFiles {
  requireRoot(command);
  const files = workstationFiles(env);
  const record = readRecord(files);
  if (record === undefined || !existsSync(files.config)) throw notJoined();
  if (record.kubeconfig === undefined) return files;
  throw new DekuperError(
    "NOT_ALLOWED",
    "Shared folders need the embedded Kubernetes, and this node uses your own cluster, in which Dekuper may mount no path of a machine.",
    {
      hint: "Run `sudo dekuper node leave`, and join again without --kubeconfig; your cluster can stay. Or serve the data from a bucket or a private host: docs/providers/shared-folders.md.",
    },
  );
}

/** Edits the list, and waits until members can see the change in the node's offer. */
async function change(
  { out, progress, signal }: CommandContext,
  files: WorkstationFiles,
  node: OwnNode,
  edit: (folders: readonly SharedFolder[]) => SharedFolder[],
): Promise<SharedFolder[]> {
  const layout = clusterLayout(files.cluster);
  const lock = await acquireLock(setupLockOf(files));
  let folders: SharedFolder[];
  try {
    folders = edit(readSharedFolders(layout));
    writeSharedFolders(layout, folders);
  } finally {
    lock.release();
  }
  progress.step("announcing the change");
  const isAnnounced = await untilOffered(node, folders, signal).catch(() => false); // the founder's machine may be off
  signal.throwIfAborted();
  progress.done();
  if (!isAnnounced) out.warn("Members learn of the change once the node's service reaches the lab.");
  return folders;
}

async function untilOffered(
  node: OwnNode,
  folders: readonly SharedFolder[],
  signal: AbortSignal,
): Promise<boolean> {
  if ((await node.status()) === undefined) return false;
  const market = await node.market();
  for (const end = performance.now() + ANNOUNCE_TIMEOUT_MS; performance.now() < end;) {
    const { sharedFolders = [] } = (await market.node(node.address)).offer ?? {};
    if (sharedFolders.join() === folders.map(({ path }) => path).join()) return true;
    await sleep(POLL_MS, undefined, { signal });
  }
  return false;
}

function describeAccess({ uid, gid }: SharedFolder): string {
  const owners = [
    ...(uid === undefined ? [] : [`the user ${nameOf("passwd", uid)}`]),
    ...(gid === undefined ? [] : [`the group ${nameOf("group", gid)}`]),
  ];
  return `the world-readable files${owners.length > 0 ? `, and those of ${owners.join(" and ")}` : ""}`;
}

function resultOf(folders: readonly SharedFolder[], print?: (out: Terminal) => void): CommandResult {
  return {
    json: {
      folders: folders.map(({ path, source, uid = null, gid = null }) => ({ path, source, uid, gid })),
    },
    print:
      print ??
      ((out) => {
        if (folders.length === 0)
          return out.paragraph("This machine shares no folder: `sudo dekuper node share FOLDER` adds one.");
        const rows = folders.map((folder) => [folder.path, describeAccess(folder)]);
        printTable(out, [{ title: "FOLDER" }, { title: "TASKS READ", wraps: true }], rows);
      }),
  };
}
