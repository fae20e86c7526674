import type { Advice } from "@dekuper/client";
import type { TokenInfo } from "@dekuper/client/internal/account";
import type { LastError } from "@dekuper/client/internal/progress";
import type { Incident } from "@dekuper/client/internal/runs";
import type { findPackageRemedy } from "@dekuper/project/packages";
import type { Machine, TaskSpec } from "@dekuper/protocol";
import type { Rerun } from "../advice.ts";

/** What is known about a failed run, and how to find out more. */
export interface Failure extends Rerun {
  readonly spec: TaskSpec;
  /** The SDK's diagnosis, which knows nothing of this machine. */
  readonly advice: Advice | undefined;
  readonly error: LastError | undefined;
  readonly incidents: readonly Incident[];
  readonly token: Pick<TokenInfo, "symbol" | "decimals">;
  /** True in a lab's market, where only the founder can add credits. */
  readonly isLab?: boolean;
  /** The user's variables. */
  readonly shell: NodeJS.Dict<string>;
  /** The market's machines, or none if they cannot be read. */
  machines(): Promise<readonly Machine[]>;
  findPackage(lack: Parameters<typeof findPackageRemedy>[0]): ReturnType<typeof findPackageRemedy>;
  /** Finds the newest earlier run that wrote a path of the log. */
  findWriter(path: string): Promise<{ readonly name: string; readonly path: string } | undefined>;
}
