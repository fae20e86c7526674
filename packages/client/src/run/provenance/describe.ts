/** Words a run's provenance, and the differences between two, for the command and the app. */

import { formatBytes, formatMiB, type InstalledPackage } from "@dekuper/protocol";
import type { GitState, Provenance, RepeatableRun } from "../../model/provenance.ts";
import { withoutPinningStep } from "../../task/version-pins.ts";

/** A fact in which two runs differ. A value is null for the run that lacks it. */
export interface Difference {
  readonly kind: "setting" | "variable" | "file" | "input" | "package" | "machine";
  readonly name: string;
  readonly values: readonly [string | null, string | null];
}

export const SECRET_VALUE = "(secret)";

const SHORT_DIGEST_LENGTH = 12;
const shortDigest = (digest: string): string =>
  digest.replace(/^(0x|sha256:)/, "").slice(0, SHORT_DIGEST_LENGTH);
const counted = (count: number, noun: string): string =>
  `${count.toLocaleString("en-US")} ${noun}${count === 1 ? "" : "s"}`;

export function describeCommit({ commit, branch, changeCount }: GitState): string {
  const changes = changeCount === 0 ? "" : `, with uncommitted changes in ${counted(changeCount, "file")}`;
  return `${shortDigest(commit)}${branch ? ` on ${branch}` : ""}${changes}`;
}

export function describeUploads({ files, bytes, digest }: NonNullable<Provenance["uploads"]>): string {
  const size = files === undefined ? [] : [counted(files, "file"), formatBytes(bytes ?? 0)];
  return [...size, ...(digest ? [`digest ${shortDigest(digest)}`] : [])].join(", ");
}

export const describeImage = ({ image, imageDigest }: Provenance): string =>
  imageDigest ? `${image}, digest ${shortDigest(imageDigest)}` : image;

export const describePackage = ({ version, url, commit, manager }: InstalledPackage): string =>
  `${version}${url ? ` from ${url}` : manager === "pip" ? "" : ` (${manager})`}${commit ? ` at ${shortDigest(commit)}` : ""}`;

export function describePackageCounts({ python, packages = [] }: Provenance): string | undefined {
  const added = packages.filter(({ isAdded }) => isAdded).length;
  const parts = [
    python && `Python ${python}`,
    added > 0 && `${added} installed`,
    packages.length > added && `${packages.length - added} from the image`,
  ];
  return parts.filter(Boolean).join(", ") || undefined;
}

/** Returns the facts about a run's hardware, by their names. */
export function machineFactsOf({ machine }: Provenance): Record<string, string | undefined> {
  const { workers, resources, providers, cpu, driver } = machine;
  const distinct = (texts: readonly (string | undefined)[]) => [...new Set(texts)].filter(Boolean).join(", ");
  const wanted = resources.gpus > 0 ? `${resources.gpus}x ${resources.gpuModel || "GPU"}` : undefined;
  return {
    provider: distinct(providers.map(({ name, node }) => name ?? node)) || undefined,
    workers: `${workers}`,
    gpu: distinct(providers.map(({ gpu }) => gpu)) || wanted,
    driver,
    cpu,
    vCPUs: `${resources.vCpus}`,
    memory: formatMiB(resources.memoryMiB),
  };
}

type Facts = Readonly<Record<string, string | undefined>>;

const factsOf = <Item>(items: readonly Item[], entryOf: (item: Item) => readonly [string, string]): Facts =>
  Object.fromEntries(items.map(entryOf));

/** Each returns undefined for a run whose facts of that kind are unknown, which then differ from no others. */
const FACTS: Readonly<Record<Difference["kind"], (run: RepeatableRun) => Facts | undefined>> = {
  setting: (run) => ({
    command: run.command,
    setup: run.setup && withoutPinningStep(run.setup).trimEnd(),
    commit: run.git && describeCommit({ ...run.git, branch: undefined }),
    uploads: run.uploads && describeUploads(run.uploads),
    image: describeImage(run),
    resumes: run.resumes?.slice(0, 10),
  }),
  variable: ({ env }) => factsOf(Object.entries(env), ([name, value]) => [name, value ?? SECRET_VALUE]),
  file: ({ task, uploads }) => {
    const digests = Object.entries(task?.digests ?? {});
    return digests.length > 0 || uploads === undefined
      ? factsOf(digests, ([path, digest]) => [path, shortDigest(digest)])
      : undefined;
  },
  input: ({ downloads = [] }) =>
    factsOf(downloads, ({ from, to }) => [to ?? from.replace(/@\w+$/, ""), from]),
  package: ({ python, packages }) =>
    packages && { ...factsOf(packages, (one) => [one.name, describePackage(one)]), Python: python },
  machine: machineFactsOf,
};

const hasAllDigests = ({ task, uploads }: RepeatableRun): boolean =>
  Object.keys(task?.digests ?? {}).length === (uploads ? uploads.files : 0);

/** Lists what differs between two runs. Secrets are not compared, because no record has them. */
export function differencesOf(one: RepeatableRun, other: RepeatableRun): Difference[] {
  return Object.entries(FACTS).flatMap(([kind, read]) => {
    const [first, second] = [read(one), read(other)].map((facts) => facts && new Map(Object.entries(facts)));
    if (first === undefined || second === undefined) return [];
    return [...new Set([...first.keys(), ...second.keys()])].flatMap((name) => {
      const values = [first.get(name) ?? null, second.get(name) ?? null] as const;
      // A large project has digests of only some files, so one that is not listed may still have been there.
      const isUnknown = kind === "file" && [one, other].some((run, at) => !values[at] && !hasAllDigests(run));
      return values[0] === values[1] || isUnknown ? [] : { kind: kind as Difference["kind"], name, values };
    });
  });
}
