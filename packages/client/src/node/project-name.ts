/** Chooses the project of a task that names none. docs/design/volumes.md has the rules. */
import { existsSync } from "node:fs";
import { basename, dirname, resolve } from "node:path";
import { inTaskFile, type Message, msg } from "@dekuper/protocol/internal";
import { surveyVolumes, type VolumeSearch } from "../data/volumes/list.ts";
import type { RecordFormat } from "../model/record-format.ts";
import type { TaskWarning } from "../model/task-problems.ts";
import { taskWarning } from "../model/task-problems.ts";
import type { VolumeName } from "../model/volume-keys.ts";
import type { RunRecord } from "../run/record.ts";
import { tryReadRecord, writeRecord } from "./record-file.ts";
import { isSameRepository, labelOf, nameOfRepository, type Repository, repositoryOf } from "./repository.ts";

/** What a machine knows of its projects. */
export interface KnownProjects {
  /** The file in which it notes each repository's project, so that a move or a new remote does not change that. */
  readonly path: string;
  /** The newest first. */
  records(): Promise<readonly Pick<RunRecord, "origin" | "run">[]>;
}

export interface ProjectSearch {
  /** Of the task file. */
  readonly folder: string;
  /** The named volumes that the task needs. */
  readonly volumes: readonly string[];
  readonly known?: KnownProjects | undefined;
  /** Returns those of some volumes that a provider has. */
  readonly existing?: ((volumes: VolumeName[]) => Promise<readonly VolumeName[]>) | undefined;
}

interface Choice {
  readonly name: string;
  readonly warnings: readonly TaskWarning[];
}

interface Note extends Repository {
  readonly name: string;
}

/** A run with the project that its task got by default. */
interface Use {
  readonly name: string;
  readonly volumes: readonly string[];
  readonly folder: string;
  /** `gone`: its folder was moved or deleted. */
  readonly by: "us" | "other" | "gone";
}

const NOTES: RecordFormat<{ readonly projects: readonly Note[] }> = {
  name: "list of projects",
  version: 1,
  fields: { projects: "array" },
};
const MAX_NOTES = 1_000;

/** Returns the default name of a task file's project: that of its repository. A machine keeps an earlier name that has data. */
export const projectNameOf = (path: string): string => nameOfRepository(repositoryOf(dirname(resolve(path))));

/** Returns the default of releases up to 0.2.0 for a task file in this folder. */
export const releasedProjectOf = (folder: string): string => basename(resolve(folder)).slice(0, 63) || "root";

const isOfRepository = (name: string): boolean => /-[0-9a-f]{8}$/.test(name);

/** Chooses a project, and notes it for the repository's next task. It reads the records only for volumes, and the first time. */
export async function chooseProject(search: ProjectSearch): Promise<Choice> {
  const { folder, volumes, known } = search;
  const own = repositoryOf(folder);
  const notes = notesIn(known);
  const noted = notes.find((note) => isSameRepository(note, own));
  const isTaken = (name: string) => notes.some((note) => note !== noted && note.name === name);
  const usual = nameOfRepository(own);
  const fresh = own.remote === undefined && isTaken(usual) ? nameOfRepository(own, own.inode) : usual;
  const uses = noted !== undefined && volumes.length === 0 ? [] : await usesOf(search, own, noted, isTaken);
  const ours = uses.filter(({ by, name }) => by === "us" && !isTaken(name));
  // Without a remote, the name comes from the path, which a move has changed.
  const lasting = own.remote === undefined && noted && isOfRepository(noted.name) ? noted.name : fresh;
  const choice =
    volumes.length === 0
      ? {
          name: noted?.name ?? (ours.find((use) => use.volumes.length > 0) ?? ours[0])?.name ?? fresh,
          warnings: [],
        }
      : await withVolumes(search, own, uses, lasting);
  const note = { ...own, name: choice.name };
  if (known !== undefined && JSON.stringify(note) !== JSON.stringify(noted)) save(known, note);
  return choice;
}

/** Asks the providers, for a search's `existing`. */
export const existingVolumes =
  (search: VolumeSearch): ProjectSearch["existing"] =>
  async (only) =>
    (await surveyVolumes({ ...search, only })).copies.map(({ volume }) => volume);

function notesIn(known: KnownProjects | undefined): readonly Note[] {
  return (known && tryReadRecord(NOTES, known.path)?.projects.filter((note) => note?.name)) ?? [];
}

function save(known: KnownProjects, note: Note): void {
  const others = notesIn(known).filter((other) => !isSameRepository(other, note));
  try {
    writeRecord(NOTES, known.path, { projects: [note, ...others].slice(0, MAX_NOTES) });
  } catch {
    // The next task finds the same name, unless the repository changes before that.
  }
}

async function usesOf(
  { known }: ProjectSearch,
  own: Repository,
  noted: Note | undefined,
  isTaken: (name: string) => boolean,
): Promise<Use[]> {
  const owners = new Map<string, Use["by"]>();
  const ownerOf = (folder: string): Use["by"] => {
    const by =
      owners.get(folder) ??
      (!existsSync(folder) ? "gone" : isSameRepository(repositoryOf(folder), own) ? "us" : "other");
    owners.set(folder, by);
    return by;
  };
  return ((await known?.records()) ?? []).flatMap(({ origin: { file, project: folder }, run }): Use[] => {
    const { project: name, named = [] } = run?.leases[0]?.volumes ?? {};
    if (name === undefined || folder === undefined) return [];
    const use = { name, folder, volumes: named.map((volume) => volume.name) };
    if (name === noted?.name && isOfRepository(name)) return [{ ...use, by: "us" }];
    if (name === releasedProjectOf(file === undefined ? folder : dirname(file)))
      return [{ ...use, by: ownerOf(folder) }];
    // Another repository may have been in this folder.
    const isLeft = isOfRepository(name) && (ownerOf(folder) === "gone" || !isTaken(name));
    return isLeft ? [{ ...use, by: ownerOf(folder) }] : [];
  });
}

/** A volume stays in the project in which it was made. `usual`: the project for new ones. */
async function withVolumes(
  search: ProjectSearch,
  own: Repository,
  uses: readonly Use[],
  usual: string,
): Promise<Choice> {
  const { folder, volumes, existing = async () => [] } = search;
  const released = releasedProjectOf(folder);
  const wanted = uses.filter((use) => use.volumes.some((volume) => volumes.includes(volume)));
  const otherOf = (name: string) => wanted.find((use) => use.by === "other" && use.name === name);
  const ours = wanted.filter(({ by }) => by === "us");
  const { name } =
    ours.find((use) => use.name === released) ??
    ours[0] ??
    uses.find((use) => use.by === "us" && use.volumes.length > 0 && otherOf(use.name) === undefined) ??
    ({ name: usual } as const);
  const other = otherOf(name);
  const apart = msg`For volumes of its own, write ${inTaskFile(`\`project: ${usual}\``)}.`;
  if (other !== undefined)
    return warned(
      name,
      "project-shared",
      msg`${other.folder} has used the same ones, of the project ${name}. ${apart}`,
    );
  if (ours.length > 0)
    return name === usual || name === released || own.remote === undefined || !isOfRepository(name)
      ? { name, warnings: [] }
      : warned(
          name,
          "project-renamed",
          msg`they are older than this repository's remote. Its clones find them only with ${inTaskFile(`\`project: ${name}\``)}.`,
        );

  const label = `${labelOf(own)}-`;
  const left = wanted.filter((use) => use.by === "gone" && use.name.slice(0, -8) === label);
  const projects = [...new Set([name, released, ...left.map((use) => use.name)])];
  const found = await existing(
    projects.flatMap((project) => volumes.map((volume) => ({ project, kind: "named", name: volume }))),
  );
  const first = projects.flatMap((project) => found.filter((volume) => volume.project === project))[0];
  if (first === undefined || first.project === name) return { name, warnings: [] };
  const maker = otherOf(first.project) ?? left.find((use) => use.name === first.project);
  if (maker !== undefined)
    return warned(
      name,
      "project-apart",
      msg`${first.name} begins empty. For the one of ${maker.folder}, write ${inTaskFile(`\`project: ${first.project}\``)}.`,
    );
  return warned(
    released,
    "project-by-folder",
    msg`${first.name} is that of the project ${released}, which only has the name of this folder. If it is another repository's, write ${inTaskFile(`\`project: ${usual}\``)}; else ${inTaskFile(`\`project: ${released}\``)}.`,
  );
}

const warned = (name: string, kind: string, words: Message): Choice => ({
  name,
  warnings: [taskWarning(kind, msg`volumes: ${words}`)],
});
