/**
 * Lets a task reach only what the user has seen. What they typed is granted, and what a file asks for needs their approval.
 * If nobody can be asked, the task is refused.
 */

import { relative } from "node:path";
import { DekuperError, shellQuote } from "@dekuper/protocol";
import { type AccessItem, type AccessKind, escapeControls, formatAccess } from "../../model/access.ts";
import type { ProviderChoice } from "../../model/provider-choice.ts";
import type { RunRecord } from "../../run/record.ts";
import type { RunOptions } from "../../run/submission.ts";
import type { Env } from "../bucket/address.ts";
import { addApprovals, approvalTest } from "./approvals.ts";
import { type AccessRequest, keyOf, type TypedAccess } from "./request.ts";

/** The items that the loader opens with the user's logins, even for a plan. */
const LOGIN_KINDS: readonly AccessKind[] = ["input", "registry", "output", "checkpoints"];

export interface AccessCallback {
  /**
   * Asks before a task first uses something outside its project. Return true to approve the items for that project from
   * now on, or false to cancel. Without it, such a task fails with `NOT_ALLOWED`.
   */
  readonly confirmAccess?: ((items: readonly AccessItem[], project: string) => Promise<boolean>) | undefined;
  /** @internal */
  readonly access?: AccessOptions | undefined;
}

export interface AccessOptions extends Pick<AccessCallback, "confirmAccess"> {
  readonly typed?: TypedAccess | undefined;
  /** The command that approves the task. Default: `dekuper approve` with the task file. */
  readonly approveWith?: string | undefined;
  /** Lets a plan continue without an approval, as long as it uses no login. It receives the error of a launch. */
  readonly onRefusal?: ((error: DekuperError) => void) | undefined;
  readonly records?: (() => Promise<readonly RunRecord[]>) | undefined;
}

/** Returns the gate's options for one launch. */
export function accessOptionsOf(
  options: RunOptions & AccessCallback & { readonly choice?: ProviderChoice | undefined },
): AccessOptions {
  const { access, confirmAccess, choice, allow, after = access?.typed?.after } = options;
  return { confirmAccess, ...access, typed: { ...access?.typed, after, allow, only: choice?.only } };
}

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
      options.approveWith ?? `dekuper approve ${shellQuote(relative(".", path))}`,
    );
  }

  get items(): AccessItem[] {
    return [...this.#items.values()];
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
    const { confirmAccess, onRefusal } = this.#options;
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
    // An unapproved `only` admits nobody, so all that it can do is narrow the search.
    const refused = items.filter(({ kind }) => kind !== "node");
    if (refused.length === 0) return;
    const error = this.#refusal(
      `This project asks for access that you have not approved. The task\n${formatAccess(refused)}`,
      `Review this list, and approve it with \`${this.#approveWith}\`.`,
    );
    if (onRefusal === undefined || refused.some(({ kind }) => LOGIN_KINDS.includes(kind))) throw error;
    onRefusal(error);
  }

  #refusal(message: string, hint: string): DekuperError {
    const details = { reason: "unapproved-access", project: this.#project };
    return new DekuperError("NOT_ALLOWED", message, { details, hint });
  }
}

const itemOf = ({ digest: _, ...request }: AccessRequest, grant: AccessItem["grant"]): AccessItem => ({
  ...request,
  grant,
});
