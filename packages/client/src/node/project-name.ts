/**
 * Chooses the project for a task that does not set `project`. The project determines which volumes and caches a run finds,
 * so its name is derived from the repository and remembered across moves and changes of remote. A repository with
 * volumes keeps its project when it gets a new remote. Without a remote, a copy or a move to another disk is a new project.
 */

import { existsSync } from "node:fs";
import { dirname, resolve } from "node:path";
import type { TaskWarning } from "@dekuper/protocol";
import { inTaskFile, type Message, msg, taskWarning } from "@dekuper/protocol";
import { surveyVolumes, type VolumeSearch } from "../data/volumes/list.ts";
import type { RecordFormat } from "../model/record-format.ts";
import { projectOfVolumes, type VolumeName } from "../model/volume-keys.ts";
import type { RunRecord } from "../run/record.ts";
import { folderProjectOf } from "./older-formats/folder-project.ts";
import { tryReadRecord, writeRecord } from "./record-file.ts";
import { isSameRepository, labelOf, nameOfRepository, type Repository, repositoryOf } from "./repository.ts";

/** The projects that this machine has used before. */
export interface KnownProjects {
  /** The file that records each repository's project, so that moving the repository or changing its remote has no effect. */
  readonly path: string;
  /** Returns the run records, newest first. */
  records(): Promise<readonly Pick<RunRecord, "origin" | "run">[]>;
}

export interface ProjectSearch {
  /** The task file's folder. */
  readonly folder: string;
  /** The named volumes that the task needs. */
  readonly volumes: readonly string[];
  readonly known?: KnownProjects | undefined;
  /** Filters a list of volumes down to those that exist at some provider. */
  readonly existing?: ((volumes: VolumeName[]) => Promise<readonly VolumeName[]>) | undefined;
}

interface ProjectChoice {
  readonly name: string;
  readonly warnings: readonly TaskWarning[];
}

interface RememberedProject extends Repository {
  readonly name: string;
}

/** An earlier run's use of a default project name. */
interface PastProjectUse {
  readonly name: string;
  readonly volumes: readonly string[];
  readonly folder: string;
  /** Which repository the run came from. `gone` means that its folder was moved or deleted. */
  readonly by: "us" | "other" | "gone";
}

const PROJECT_LIST_FORMAT: RecordFormat<{ readonly projects: readonly RememberedProject[] }> = {
  name: "list of projects",
  version: 1,
  fields: { projects: "array" },
};
const MAX_REMEMBERED_PROJECTS = 1_000;

/**
 * Returns a task file's default project name, derived from its repository. A machine keeps using an earlier name that has
 * data.
 */
export const projectNameOf = (path: string): string => nameOfRepository(repositoryOf(dirname(resolve(path))));

const hasRepositoryHash = (name: string): boolean => /-[0-9a-f]{8}$/.test(name);

/**
 * Chooses a project and remembers it for the repository's next task. Run records are read only the first time, or if the
 * task has volumes.
 */
export async function chooseProject(search: ProjectSearch): Promise<ProjectChoice> {
  const { folder, volumes, known } = search;
  const own = repositoryOf(folder);
  const notes = readRememberedProjects(known);
  const noted = notes.find((note) => isSameRepository(note, own));
  const isTaken = (name: string) => notes.some((note) => note !== noted && note.name === name);
  const usual = nameOfRepository(own);
  const fresh = own.remote === undefined && isTaken(usual) ? nameOfRepository(own, own.inode) : usual;
  const uses =
    noted !== undefined && volumes.length === 0 ? [] : await findPastUses(search, own, noted, isTaken);
  const ours = uses.filter(({ by, name }) => by === "us" && !isTaken(name));
  // Without a remote, the name derives from the path and would change with a move, so prefer the remembered name.
  const lasting = own.remote === undefined && noted && hasRepositoryHash(noted.name) ? noted.name : fresh;
  const choice =
    volumes.length === 0
      ? {
          name: noted?.name ?? (ours.find((use) => use.volumes.length > 0) ?? ours[0])?.name ?? fresh,
          warnings: [],
        }
      : await chooseProjectForVolumes(search, own, uses, lasting);
  const note = { ...own, name: choice.name };
  if (known !== undefined && JSON.stringify(note) !== JSON.stringify(noted)) rememberProject(known, note);
  return choice;
}

/** Implements `ProjectSearch.existing` by querying the providers. */
export const existingVolumes =
  (search: VolumeSearch): ProjectSearch["existing"] =>
  async (only) =>
    (await surveyVolumes({ ...search, only })).copies.map(({ volume }) => volume);

function readRememberedProjects(known: KnownProjects | undefined): readonly RememberedProject[] {
  return (
    (known && tryReadRecord(PROJECT_LIST_FORMAT, known.path)?.projects.filter((note) => note?.name)) ?? []
  );
}

function rememberProject(known: KnownProjects, note: RememberedProject): void {
  const others = readRememberedProjects(known).filter((other) => !isSameRepository(other, note));
  try {
    writeRecord(PROJECT_LIST_FORMAT, known.path, {
      projects: [note, ...others].slice(0, MAX_REMEMBERED_PROJECTS),
    });
  } catch {
    // A failed write is harmless: the next task derives the same name, unless the repository changes first.
  }
}

async function findPastUses(
  { known }: ProjectSearch,
  own: Repository,
  noted: RememberedProject | undefined,
  isTaken: (name: string) => boolean,
): Promise<PastProjectUse[]> {
  const owners = new Map<string, PastProjectUse["by"]>();
  const ownerOf = (folder: string): PastProjectUse["by"] => {
    const by =
      owners.get(folder) ??
      (!existsSync(folder) ? "gone" : isSameRepository(repositoryOf(folder), own) ? "us" : "other");
    owners.set(folder, by);
    return by;
  };
  return ((await known?.records()) ?? []).flatMap(
    ({ origin: { file, project: folder }, run }): PastProjectUse[] => {
      const { project, named = [] } = run?.leases[0]?.volumes ?? {};
      const name = project && projectOfVolumes(project);
      if (name === undefined || folder === undefined) return [];
      const use = { name, folder, volumes: named.map((volume) => volume.name) };
      if (name === noted?.name && hasRepositoryHash(name)) return [{ ...use, by: "us" }];
      if (name === folderProjectOf(file === undefined ? folder : dirname(file)))
        return [{ ...use, by: ownerOf(folder) }];
      // Another repository may have been in this folder.
      const isLeft = hasRepositoryHash(name) && (ownerOf(folder) === "gone" || !isTaken(name));
      return isLeft ? [{ ...use, by: ownerOf(folder) }] : [];
    },
  );
}

/** Chooses the project for a task with volumes. Existing volumes stay in their project, and new ones go into `usual`. */
async function chooseProjectForVolumes(
  search: ProjectSearch,
  own: Repository,
  uses: readonly PastProjectUse[],
  usual: string,
): Promise<ProjectChoice> {
  const { folder, volumes, existing = async () => [] } = search;
  const released = folderProjectOf(folder);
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
    return choiceWithWarning(
      name,
      "project-shared",
      msg`${other.folder} has used the same ones, of the project ${name}. ${apart}`,
    );
  if (ours.length > 0)
    return name === usual || name === released || own.remote === undefined || !hasRepositoryHash(name)
      ? { name, warnings: [] }
      : choiceWithWarning(
          name,
          "project-note",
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
    return choiceWithWarning(
      name,
      maker.by === "gone" ? "volume-missed" : "project-note",
      msg`${first.name} begins empty. For the one of ${maker.folder}, write ${inTaskFile(`\`project: ${first.project}\``)}.`,
    );
  return choiceWithWarning(
    released,
    "project-shared",
    msg`${first.name} is that of the project ${released}, which only has the name of this folder. If it is another repository's, write ${inTaskFile(`\`project: ${usual}\``)}; else ${inTaskFile(`\`project: ${released}\``)}.`,
  );
}

const choiceWithWarning = (name: string, kind: string, words: Message): ProjectChoice => ({
  name,
  warnings: [taskWarning(kind, msg`volumes: ${words}`)],
});
