/**
 * Lets a task reach only what the user has seen. What they typed is granted, and what a file asks for needs their approval.
 * If nobody can be asked, the task goes ahead after a warning, or is refused if `DEKUPER_REQUIRE_APPROVAL` is set.
 */

import { relative } from "node:path";
import { DekuperError } from "@dekuper/protocol";
import { shellQuoted } from "../../base/shell-syntax.ts";
import {
  type AccessItem,
  describeUnapproved,
  escapeControls,
  UNAPPROVED_ACCESS,
} from "../../model/access.ts";
import type { ProviderChoice } from "../../model/provider-choice.ts";
import type { TaskWarning } from "../../model/task-problems.ts";
import type { RunRecord } from "../../run/record.ts";
import { type RunOptions, reportMessage } from "../../run/submission.ts";
import type { Env } from "../bucket/address.ts";
import { addApprovals, approvalTest } from "./approvals.ts";
import { type AccessRequest, keyOf, type TypedAccess } from "./request.ts";

/** Task files and env files cannot set a variable with this prefix, and never change this process's environment. */
const REQUIRE_APPROVAL_ENV_VAR = "DEKUPER_REQUIRE_APPROVAL";

export interface AccessCallback {
  /**
   * Asks before a task first uses something outside its project. Return true to approve the items for that project from
   * now on, or false to cancel. Without it, the run emits a warning instead, or fails if `DEKUPER_REQUIRE_APPROVAL` is set.
   */
  readonly confirmAccess?: ((items: readonly AccessItem[], project: string) => Promise<boolean>) | undefined;
  /** @internal */
  readonly access?: AccessOptions | undefined;
}

export interface AccessOptions extends Pick<AccessCallback, "confirmAccess"> {
  readonly typed?: TypedAccess | undefined;
  /** The command that approves the task. Default: `dekuper approve` with the task file. */
  readonly approveWith?: string | undefined;
  /** Default: a warning of the process. */
  readonly warn?: ((words: string) => unknown) | undefined;
  /** The items that were warned of. The trials of a sweep share it. */
  readonly warned?: Set<string> | undefined;
  readonly records?: (() => Promise<readonly RunRecord[]>) | undefined;
}

/** Returns the gate's options for one launch. Pass them on as `access` to warn only once for several tasks. */
export function accessOptionsOf(
  options: RunOptions & AccessCallback & { readonly choice?: ProviderChoice | undefined },
): AccessOptions {
  const { access, confirmAccess, choice, after = access?.typed?.after, onEvent } = options;
  return {
    confirmAccess,
    warn: onEvent && ((words) => reportMessage(options, words, true)),
    warned: new Set(),
    ...access,
    typed: { ...access?.typed, after, only: choice?.only },
  };
}

/** A program may give the SDK an environment of its own, which must not hide the setting. */
export const isApprovalRequired = (env: Env): boolean =>
  [env, process.env].some((one) => !/^(|0|false|no|off)$/i.test(one[REQUIRE_APPROVAL_ENV_VAR] ?? ""));

/** The decisions so far. Gates that share them ask one at a time, and all fail after a refusal. */
export interface Decisions {
  last: Promise<void>;
}

/** Checks the requests of one task. */
export class AccessGate {
  readonly #project: string;
  readonly #env: Env;
  readonly #options: AccessOptions;
  readonly #approveWith: string;
  readonly #items = new Map<string, AccessItem>();
  readonly #decisions: Decisions;

  /** `path` is the task file, and `project` the real path of its project's root. */
  constructor(
    path: string,
    project: string,
    env: Env,
    options: AccessOptions,
    decisions: Decisions = { last: Promise.resolve() },
  ) {
    this.#decisions = decisions;
    this.#project = project;
    this.#env = env;
    this.#options = options;
    this.#approveWith = escapeControls(
      options.approveWith ?? `dekuper approve ${shellQuoted(relative(".", path))}`,
    );
  }

  get items(): AccessItem[] {
    return [...this.#items.values()];
  }

  get warnings(): TaskWarning[] {
    const items = this.items.filter(({ grant }) => grant === "none");
    return items.length === 0 ? [] : [{ kind: UNAPPROVED_ACCESS, message: this.#warningAbout(items) }];
  }

  /** Resolves once the task may use these items. Throws `NOT_ALLOWED`, and then does so for all later requests. */
  require(requests: readonly AccessRequest[]): Promise<void> {
    this.#decisions.last = this.#decisions.last.then(() => this.#decide(requests));
    return this.#decisions.last;
  }

  async #decide(requests: readonly AccessRequest[]): Promise<void> {
    if (requests.length === 0) return;
    const isApproved = approvalTest(this.#project, this.#env);
    const missing: AccessRequest[] = [];
    for (const [key, same] of Map.groupBy(requests, keyOf)) {
      const request = same.find(({ grant }) => grant) ?? (same[0] as AccessRequest);
      if (this.#items.has(key)) continue;
      const item = itemOf(request, request.grant ?? (isApproved(request) ? "approved" : "none"));
      this.#items.set(key, item);
      if (item.grant === "none") missing.push(request);
    }
    if (missing.length === 0) return;
    const { confirmAccess, warned, warn = (words: string) => process.emitWarning(words) } = this.#options;
    const items = missing.map((request) => itemOf(request, "none"));
    if (confirmAccess !== undefined) {
      if (!(await confirmAccess(items, this.#project)))
        throw this.#refusal(
          "You did not approve the project's access, so nothing was uploaded or ordered.",
          "Remove what the task should not use from its files, or run the command again and answer y.",
        );
      addApprovals(this.#project, missing, this.#env);
      for (const request of missing) this.#items.set(keyOf(request), itemOf(request, "approved"));
      return;
    }
    if (isApprovalRequired(this.#env))
      throw this.#refusal(
        describeUnapproved(items),
        `${REQUIRE_APPROVAL_ENV_VAR} is set, so the user must review this list, and approve it with \`${this.#approveWith}\`.`,
      );
    const news = missing.filter((request) => !warned?.has(keyOf(request)));
    for (const request of news) warned?.add(keyOf(request));
    if (news.length > 0) await warn(this.#warningAbout(news.map((request) => itemOf(request, "none"))));
  }

  #warningAbout(items: readonly AccessItem[]): string {
    return `${describeUnapproved(items)}\nAn unattended run goes ahead. To approve: ${this.#approveWith}`;
  }

  #refusal(message: string, hint: string): DekuperError {
    const details = { reason: UNAPPROVED_ACCESS, project: this.#project };
    return new DekuperError("NOT_ALLOWED", message, { details, hint });
  }
}

const itemOf = ({ digest: _, ...request }: AccessRequest, grant: AccessItem["grant"]): AccessItem => ({
  ...request,
  grant,
});
