/**
 * The settings of a task that only the client acts on. Providers never see them.
 *
 * To add one, put it into the task file's schema and into this file, and read it from `record.task` where it takes effect. It then reaches
 * every prepared task and every run record, and survives moves and restarts. Values must be plain JSON.
 */

import type { TaskFile } from "@dekuper/protocol";
import { type ProviderChoice, providerChoiceOf } from "../model/provider-choice.ts";
import { resolveWebhookUrl } from "./webhook.ts";

/** Where a shell finds a bucket or a repository. Without an `endpoint`, that is AWS. */
export interface CopyStore {
  readonly endpoint?: string | undefined;
  /** The AWS profile. Unset for Hugging Face. */
  readonly profile?: string | undefined;
}

export interface ClientSettings {
  /** The name or id of the run with whose files the task starts. */
  readonly after?: string | undefined;
  /** The kinds of finding that do not stop the launch. */
  readonly allow?: readonly string[] | undefined;
  /** Which providers may run the task. Default: all. */
  readonly choice?: ProviderChoice | undefined;
  /** The bucket or repository that gets a copy of the result. */
  readonly copyTo?: string | undefined;
  /** The store that `copyTo` meant at the launch. No other gets the copy. */
  readonly copyStore?: CopyStore | undefined;
  /** The folder below /output whose files go straight into `copyTo`, instead of the whole result. */
  readonly copyFolder?: string | undefined;
  /** True if `copyTo` was public at the launch, which takes the user's consent. */
  readonly isCopyPublic?: boolean | undefined;
  /** Copies the log too, even if `copyTo` is public. */
  readonly publicLog?: boolean | undefined;
  /** The URL to call when the run ends, fails or is short of money. */
  readonly notify?: string | undefined;
}

type Environment = Readonly<Record<string, string | undefined>>;

export const copyTargetOf = ({ output }: TaskFile): string | undefined =>
  output?.to?.replace(/(?<!\/)\/+$/, "");

const SETTING_READERS: {
  readonly [Name in keyof ClientSettings]-?: (file: TaskFile, env?: Environment) => ClientSettings[Name];
} = {
  after: ({ after }) => after,
  allow: ({ allow }) => allow,
  choice: (file) => providerChoiceOf(file),
  copyTo: copyTargetOf,
  copyStore: () => undefined, // only the loader can tell
  copyFolder: ({ output }) => output?.folder,
  isCopyPublic: () => undefined, // only the loader can tell
  publicLog: ({ output }) => output?.publicLog,
  notify: ({ notify }, env) => (notify === undefined ? undefined : resolveWebhookUrl(notify, env)),
};

export const readClientSettings = (file: TaskFile, env?: Environment): ClientSettings =>
  Object.fromEntries(Object.entries(SETTING_READERS).map(([name, read]) => [name, read(file, env)]));

/** Returns a task's client settings without its other fields. */
export const pickClientSettings = (task: ClientSettings): ClientSettings =>
  Object.fromEntries(Object.entries(task).filter(([name]) => Object.hasOwn(SETTING_READERS, name)));
