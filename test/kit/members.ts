/** Reads the members of a task with roles, as `dekuper show NAME --json` lists them. */

import assert from "node:assert/strict";
import type { Address, Hex } from "viem";
import { jsonHere } from "./in-process.ts";
import type { User } from "./user.ts";

export interface ShownMember {
  /** Its host name, such as `rollout-0`. */
  readonly member: string;
  /** The name of its run. */
  readonly name: string;
  readonly phase: string;
  readonly folder: string;
  readonly leases: readonly {
    readonly node: Address;
    readonly taskId: Hex;
    readonly index: number;
    readonly ratePerHour: string;
  }[];
}

export async function membersOf(user: User, group: string): Promise<readonly ShownMember[]> {
  return (await jsonHere<{ members: ShownMember[] }>(user, "show", group)).members;
}

export async function memberOf(user: User, group: string, name: string): Promise<ShownMember> {
  const members = await membersOf(user, group);
  return members.find(({ member }) => member === name) ?? assert.fail(`${group} has no member ${name}.`);
}
