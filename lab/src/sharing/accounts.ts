/** Looks up this machine's users and groups, also those of a directory service. */
import { spawnSync } from "node:child_process";
import { DekuperError } from "@dekuper/protocol";

type Database = "passwd" | "group";

function getent(database: Database, ...keys: string[]): string[][] {
  const { stdout } = spawnSync("getent", [database, "--", ...keys], { encoding: "utf8", maxBuffer: 2 ** 26 });
  return (stdout ?? "").split("\n").flatMap((line) => (line === "" ? [] : [line.split(":")]));
}

/** Takes a name or a number. Files may belong to a number that has no name. */
export function idOf(database: Database, name: string): number {
  const id = /^\d{1,10}$/.test(name) ? name : name && getent(database, name)[0]?.[2];
  if (id && Number(id) < 2 ** 32 - 2) return Number(id);
  const kind = database === "passwd" ? "user" : "group";
  throw new DekuperError("USAGE", `--${kind}: this machine has no ${kind} ${JSON.stringify(name)}.`);
}

export const nameOf = (database: Database, id: number): string =>
  getent(database, `${id}`)[0]?.[0] ?? `${id}`;

export const homeFolders = (): string[] => [
  ...new Set(getent("passwd").flatMap((fields) => (fields[5]?.startsWith("/") ? fields[5] : []))),
];
