/**
 * Keeps what a lab's workstations already have out of the upload. A project often reaches its data through a symlink, such as
 * `data -> /mnt/datasets/imagenet`. The pod gets that link too, if a workstation has the target.
 */

import { readlink, realpath } from "node:fs/promises";
import { dirname, resolve } from "node:path";
import type { LabFolders, SharedLink } from "@dekuper/project/paths";
import { isWithinFolder } from "@dekuper/project/paths";
import type { TaskWarning } from "@dekuper/protocol";
import { sharedFolderOf, sharedPathSchema } from "@dekuper/protocol";
import { isWithin } from "@dekuper/protocol/host";
import type { InputRoot } from "../../task/inputs/walk.ts";

/** Each link costs a request and a line of the setup. */
const MAX_LINKS = 16;

export class SharedLinks {
  readonly links: SharedLink[] = [];
  readonly #lab: LabFolders;
  readonly #project: string;
  readonly #warn: (warning: TaskWarning) => void;
  #asked = 0;

  /** `project` is the real path of the task file's folder. */
  constructor(lab: LabFolders, project: string, warn: (warning: TaskWarning) => void) {
    this.#lab = lab;
    this.#project = project;
    this.#warn = warn;
  }

  /** Takes over a symlink that the walker has found. Its target need not exist on this machine. */
  async takesLink(absolute: string, path: string): Promise<boolean> {
    if (this.#lab.folders.length === 0) return false;
    const written = resolve(dirname(absolute), await readlink(absolute));
    const real = await realpath(absolute).catch(() => written);
    if (isWithin(real, this.#project)) return false;
    return this.#take([path], sharedFolderOf(written, this.#lab.folders) ? written : real);
  }

  /** Takes over an input that leaves the project through a symlink. One that names a shared path itself is uploaded as asked. */
  async takesInput(named: string, { root, own, place, kind }: InputRoot): Promise<boolean> {
    if (kind !== "path" || place === "" || isWithin(root, this.#project)) return false;
    const paths = [...new Set([own ?? place, place])];
    if (this.links.some(({ path }) => isWithinFolder(own ?? place, path))) return true;
    if (!sharedFolderOf(named, this.#lab.folders)) return this.#take(paths, root);
    if (await this.#isAtWorkstation(named))
      this.#warn({
        kind: "shared-path",
        message: `${named} is uploaded, although a workstation shares it. To read it in place, remove it from the inputs and use that path.`,
      });
    return false;
  }

  async #take(paths: readonly string[], target: string): Promise<boolean> {
    if (paths.some((path) => /\p{Cc}/u.test(path)) || !(await this.#isAtWorkstation(target))) return false;
    this.links.push(...paths.map((path) => ({ path, target })));
    this.#warn({
      kind: "project-note",
      message: `${paths[0]} leads to ${target}, so the task reads the workstation's files there.`,
    });
    return true;
  }

  /** A workstation that is off gets the benefit of the doubt, because the alternative may be an upload of terabytes. */
  async #isAtWorkstation(path: string): Promise<boolean> {
    if (!sharedFolderOf(path, this.#lab.folders) || !sharedPathSchema.safeParse(path).success) return false;
    if (++this.#asked > MAX_LINKS) {
      const message = `Only ${MAX_LINKS} links can lead into shared folders, so the targets of the others are uploaded. Link to their folder instead.`;
      this.#warn({ kind: "shared-path", message });
      return false;
    }
    const sharing = (await this.#lab.find([path])).filter(({ folders }) => sharedFolderOf(path, folders));
    return sharing.some(({ found }) => (found.get(path)?.readable ?? path) === path);
  }
}
