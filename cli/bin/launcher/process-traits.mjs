import { readlinkSync } from "node:fs";

/**
 * Returns what decides which files and networks this process reaches, and how it creates files. Another process may act for it only
 * if they are equal.
 * @type {() => unknown[]}
 */
export const processTraits = () => [
  [process.execPath, process.version, process.umask(), process.getgroups?.()],
  process.platform === "linux" && ["mnt", "net", "pid"].map((kind) => readlinkSync(`/proc/self/ns/${kind}`)),
];
