/**
 * What a run ran: its command, variables, code, inputs, packages and machine. The manual calls this the run's record. The
 * code says provenance, because a `RunRecord` is the supervisor's state. No secret is part of it.
 */

import type { LocalLayout, SharedLink } from "@dekuper/project/paths";
import type { InstalledPackage, RunNote, TaskFile } from "@dekuper/protocol";
import type { Address } from "viem";

export type GitState = NonNullable<RunNote["git"]>;

/**
 * The record of a run, as `dekuper show --json` and a result's `record/run.json` have it.
 *
 * @example
 * const { command, git, packages } = (await dekuper.read(run).provenance()) ?? {};
 */
export interface Provenance
  extends Pick<
    RunNote,
    | "launchedWith"
    | "command"
    | "setup"
    | "git"
    | "uploads"
    | "downloads"
    | "image"
    | "imageDigest"
    | "resumes"
  > {
  readonly id: string;
  readonly name: string;
  /** Unix time. */
  readonly startedAt: number;
  /** The value of a secret is null. */
  readonly env: Readonly<Record<string, string | null>>;
  /** How many variables only the machine that launched the run knows. */
  readonly moreEnv?: number | undefined;
  readonly network?: readonly string[] | undefined;
  /** The version of Python. It and `packages` are known once a provider has delivered a result. */
  readonly python?: string | undefined;
  readonly packages?: readonly InstalledPackage[] | undefined;
  readonly machine: Pick<RunNote, "workers" | "resources"> & {
    /** `gpu` describes the GPUs of each worker there. */
    readonly providers: readonly {
      readonly node: Address;
      readonly name?: string | undefined;
      readonly gpu?: string | undefined;
    }[];
    readonly cpu?: string | undefined;
    readonly driver?: string | undefined;
  };
}

/** How a task depends on the place of its project, in a form that can be stored. */
export interface RecordedLayout extends Omit<LocalLayout, "isEnvironment"> {
  readonly sharedLinks: readonly SharedLink[];
}

/** What the loader knew of a task, and its spec does not say. */
export interface WrittenTask {
  /** The task file with its flags applied. A stored one has no secrets, and none of the fields that the spec tells better. */
  readonly file: TaskFile;
  /** The variables that are no secrets, although the stored spec conceals them to be safe, such as a random name. */
  readonly plainValues?: Readonly<Record<string, string>> | undefined;
  readonly git?: GitState | undefined;
  /** The folder from which the paths in `git` start. */
  readonly gitRoot?: string | undefined;
  /** A result folder carries no file from outside this folder. */
  readonly projectRoot?: string | undefined;
  /** The variables from ignored env files, which a result folder has only by name. */
  readonly privateVariables?: readonly string[] | undefined;
  /** For a replica, the budget of its whole task with roles. */
  readonly groupBudget?: TaskFile["budget"] | undefined;
  readonly uploads?: { readonly files: number; readonly bytes: number } | undefined;
  /** The uploaded Git repositories, each as `ADDRESS@COMMIT`. */
  readonly commits?: readonly string[] | undefined;
  readonly layout?: RecordedLayout | undefined;
  /** The access that the user has granted by typing it. Only a repeat on this machine gets it again. */
  readonly typed?: object | undefined;
  /** The name of this machine's archive of the uploaded files. Runs with the same files share it. */
  readonly archive?: string | undefined;
}

/** A replica's place in its task with roles. */
export interface RecordedReplica {
  /** The name of the whole task, and of all its roles. */
  readonly group: string;
  readonly roles: readonly string[];
  readonly role: string;
  readonly seat: number;
  /** The role's `replicas`, if it has that field. */
  readonly replicas?: number | undefined;
  /** The whole task's. */
  readonly budget?: TaskFile["budget"] | undefined;
}

/** What it takes to launch a run again, besides its provenance and its archive. */
export interface RepeatableTask extends Pick<WrittenTask, "layout" | "archive" | "privateVariables"> {
  /** Its inputs are those from elsewhere, each at the version that the run got. A secret is only a name in `env`. */
  readonly file: TaskFile;
  /** The launcher whose file was translated, and whose rules the scripts therefore follow. */
  readonly tool?: string | undefined;
  readonly imageCuda?: string | undefined;
  /** True if the uploads' digest is that of content-defined chunks. */
  readonly isSteady: boolean;
  /** Short digests of the uploaded files that are nearest to the project's root. */
  readonly digests: Readonly<Record<string, string>>;
  readonly replica?: RecordedReplica | undefined;
}

/** The contents of a result's `record/run.json`. */
export interface RepeatableRun extends Provenance {
  /** Missing unless this machine has launched the run. */
  readonly task?: RepeatableTask | undefined;
}
