/** A failure and its cure, as data. The command turns a remedy into a command line, and the app into a button. */

import type { findPackageRemedy } from "@dekuper/project/packages";
import type { Machine, Message, SettingName, TaskSpec } from "@dekuper/protocol";
import type { Hex } from "viem";
import type { TokenInfo } from "../../chain/account.ts";
import type { EndKind } from "../../model/ends.ts";
import type { Incident } from "../../model/incidents.ts";
import type { Advice } from "../read/advice.ts";
import type { LastError } from "../read/last-error.ts";

/** The value is written as for the setting's flag. `with`, `extra` and `apt` name something to install. */
export interface NewSetting {
  readonly name: SettingName | "env" | "with" | "extra" | "apt";
  readonly value: string;
}

export interface Remedy {
  /** Why the run failed, in whole sentences. */
  readonly cause: string;
  /** What the user must do by hand first, as a lowercase clause. */
  readonly step?: Message | undefined;
  /** True if `step` or `field` alone is the cure, so that keeping the machine to debug would only cost money. */
  readonly isStepEnough?: boolean | undefined;
  /** A command to run on the user's machine first. */
  readonly command?: string | undefined;
  readonly setting?: NewSetting | undefined;
  /** Further settings that go with `setting`. */
  readonly more?: readonly NewSetting[] | undefined;
  /** A field that only a task file can set. */
  readonly field?: { readonly path: string; readonly value: string } | undefined;
  /** Shell code to run instead of the task's command. */
  readonly script?: string | undefined;
}

/** What is known about a failed run, and how to find out more. */
export interface Failure {
  readonly kind: EndKind | undefined;
  readonly spec: TaskSpec;
  readonly advice: Advice | undefined;
  readonly error: LastError | undefined;
  readonly incidents: readonly Incident[];
  readonly token: Pick<TokenInfo, "symbol" | "decimals">;
  /** True in a lab's market, where only the founder can add credits. */
  readonly isLab?: boolean | undefined;
  /** The task file, as the user would name it. Missing if the task has none. */
  readonly file?: string | undefined;
  /** The flags with which the user has added to the setup. */
  readonly setupFlags?: readonly string[] | undefined;
  /** The words of the task's command, if the user typed them and can type others. */
  readonly typedCommand?: string | undefined;
  /** The order of the kept machine that the run has reused. */
  readonly reusedMachine?: Hex | undefined;
  /** Missing if the user's files are out of reach, as in a browser. */
  readonly clues?: LocalClues | undefined;
  /** Tells whether the run already had this setting. */
  hadSetting(setting: NewSetting): boolean;
  /** The market's machines, or none if they cannot be read. */
  machines(): Promise<readonly Machine[]>;
  findPackage(lack: Parameters<typeof findPackageRemedy>[0]): ReturnType<typeof findPackageRemedy>;
}

/** What a look at the user's machine adds. Each remedy is undefined unless its cause is found there. */
export interface LocalClues {
  /** `words` are those of the error, any of which may be the missing path. */
  missingFile(words: readonly string[], failure: Failure): Promise<Remedy | undefined>;
  projectModule(module: string, failure: Failure): Remedy | undefined;
  permission(failure: Failure): Remedy | undefined;
  /** A guess, for an error that names no path. */
  excludedPath(failure: Failure): Remedy | undefined;
  hasModule(name: string): boolean;
  /** Counts only the system's programs, which a package of the distribution provides. */
  hasProgram(name: string): boolean;
  hasVariable(name: string): boolean;
}
