/** Decides whether an earlier trial had the same files as a new one. Dekuper's own files in the project do not count. */

import type { FolderTree, SourceFile } from "@dekuper/protocol";
import { type Hex, sha256, stringToBytes } from "viem";
import { changedInputs, inputComparer, inputDigestsOf } from "../../lease/upload/changed-inputs.ts";
import type { Run } from "../../model/run.ts";
import type { PreparedTask } from "../../task/task.ts";
import { parseTrialCode } from "../../task/trials.ts";
import type { Account } from "../account.ts";
import { restoreTask } from "../stored-task.ts";
import type { TrialRun } from "./group.ts";

export interface OwnFileOptions {
  /** @internal Tells whether an input is Dekuper's rather than the user's, such as the sweep's own log. */
  readonly isOwnFile?: ((file: SourceFile) => Promise<boolean>) | undefined;
  readonly signal?: AbortSignal | undefined;
}

type RecordedInputs = Pick<NonNullable<Run["inputs"]>, "content" | "files">;

interface UserFiles {
  readonly files: readonly SourceFile[];
  readonly ownPaths: ReadonlySet<string>;
  /** A digest of the names, sizes and times of `files`, and of the links. Empty unless they are on a disk. */
  readonly listing: string;
  /** Whether earlier inputs are the same, by their content digest. */
  readonly verdicts: Map<string, boolean>;
}

/** Reads the inputs of a submission at most once, however many trials share them. */
export class InputsComparer {
  readonly #account: Account;
  readonly #options: OwnFileOptions;
  readonly #trees = new Map<FolderTree, UserFiles>();
  readonly #copies = new Map<Hex, RecordedInputs | undefined>();

  constructor(account: Account, options: OwnFileOptions) {
    [this.#account, this.#options] = [account, options];
  }

  async listingOf({ inputs }: PreparedTask): Promise<string> {
    return inputs === undefined ? "" : (await this.#userFilesOf(inputs)).listing;
  }

  async hasInputs(run: TrialRun, { inputs }: PreparedTask): Promise<boolean> {
    const { run: ordered, task } = run.record;
    if (inputs === undefined) return (ordered ? ordered.inputs : task?.inputs) === undefined;
    const recorded = ordered ? ordered.inputs : await this.#readCopy(run);
    if (recorded === undefined) return false;
    const { verdicts } = await this.#userFilesOf(inputs);
    const verdict =
      verdicts.get(recorded.content) ??
      (recorded.content === (await inputs.sealed(this.#options.signal)).content ||
        (await this.#differsOnlyByOwnFiles(inputs, recorded, run)));
    verdicts.set(recorded.content, verdict);
    return verdict;
  }

  /** Returns the user's files that have been added or edited since a trial was launched. */
  async changedFilesOf(task: PreparedTask, { record }: TrialRun): Promise<string[]> {
    const paths = record.run ? await changedInputs(task, record.run, record.createdAt) : [];
    const own = task.inputs && (await this.#userFilesOf(task.inputs)).ownPaths;
    return paths.filter((path) => !own?.has(path));
  }

  /** A result can also add an empty folder, which changes the inputs' digest. */
  async #differsOnlyByOwnFiles(
    inputs: FolderTree,
    recorded: RecordedInputs,
    run: TrialRun,
  ): Promise<boolean> {
    const { files, ownPaths, listing } = await this.#userFilesOf(inputs);
    const { digests = [], isComplete } = recorded.files ?? {};
    // Sizes and times can miss an edit, so they count only if our own files explain why the digest differs.
    const isListedAlike =
      ownPaths.size > 0 && listing !== "" && listing === parseTrialCode(run.record.trial.code).listing;
    // A record has digests for only part of a large project, and does not say where links point.
    const isCovered =
      isComplete &&
      !inputs.folder.links?.length &&
      digests.filter(([path]) => !ownPaths.has(path)).length === files.length;
    if (!isListedAlike && !isCovered) return false;
    const isChanged = inputComparer(inputs, { inputs: recorded as Run["inputs"] }, Number.POSITIVE_INFINITY);
    for (const file of files) if (await isChanged(file)) return false;
    return true;
  }

  async #userFilesOf(inputs: FolderTree): Promise<UserFiles> {
    const known = this.#trees.get(inputs);
    if (known !== undefined) return known;
    const ownPaths = new Set<string>();
    for (const file of inputs.files) if (await this.#options.isOwnFile?.(file)) ownPaths.add(file.path);
    const files = inputs.files.filter(({ path }) => !ownPaths.has(path));
    const listed = [
      files.map(({ path, size, mtime, mode }) => [path, size, mtime, mode]),
      inputs.folder.links,
    ];
    const isOnDisk = files.every(({ onDisk }) => onDisk !== undefined);
    const listing = isOnDisk ? sha256(stringToBytes(JSON.stringify(listed))).slice(2, 26) : "";
    const found = { files, ownPaths, listing, verdicts: new Map() };
    this.#trees.set(inputs, found);
    return found;
  }

  /** A trial that still waits has no digests yet, but a copy of its inputs. */
  async #readCopy({ record }: TrialRun): Promise<RecordedInputs | undefined> {
    const [account, { signal }, id] = [this.#account, this.#options, record.task?.inputs];
    if (id === undefined || record.isClosed) return undefined;
    if (this.#copies.has(id)) return this.#copies.get(id);
    const read = async (): Promise<RecordedInputs | undefined> => {
      const { inputs } = await restoreTask(account, await account.reveal(record), signal);
      return (
        inputs && { content: (await inputs.sealed(signal)).content, files: await inputDigestsOf(inputs) }
      );
    };
    // A task that cannot be rebuilt counts as changed, so the user decides.
    this.#copies.set(id, await read().catch(() => void signal?.throwIfAborted()));
    return this.#copies.get(id);
  }
}
