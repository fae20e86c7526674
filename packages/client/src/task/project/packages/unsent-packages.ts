import type { SourceFolder } from "@dekuper/protocol";
import { msg, onCommandLine } from "@dekuper/protocol/internal";
import { folderOf, normalizePath } from "../../../base/paths.ts";
import { type TaskWarning, taskWarning } from "../../../model/task-problems.ts";
import { installerArgumentsIn } from "../../command/installer.ts";
import { projectFromFileList } from "../../inputs/project-files.ts";
import { readPythonProject } from "./declaration.ts";
import { pathSourcesOf } from "./local-packages.ts";
import { isOutside, type LocalReference, uploadedPathOf } from "./local-paths.ts";
import { detectPackageUsage } from "./requests.ts";
import { RequirementReader } from "./requirement-files.ts";

/** Names the packages outside the project that a handwritten call of the installer needs, and that no input brings. */
export async function unsentPackageWarnings(
  setup: string,
  inputs: SourceFolder | undefined,
): Promise<TaskWarning[]> {
  const words = installerArgumentsIn(setup);
  if (words === undefined || inputs === undefined) return [];
  const files = projectFromFileList(
    inputs.files.filter(({ path }) => /(\.txt|\.toml|\.whl|setup\.py)$/.test(path)),
    async (file, maxBytes) => file.read(0, Math.min(file.size, maxBytes)),
  );
  const valuesOf = (option: RegExp) =>
    words.filter((_, at) => option.test(words[at - 1] ?? "")).map(normalizePath);
  const references: LocalReference[] = [];
  for (const path of valuesOf(/^(-r|--requirement)$/)) {
    const reader = new RequirementReader(files, folderOf(path).replace(/(^|\/)requirements$/, ""));
    await reader.addFile(path);
    references.push(...reader.list.references);
  }
  for (const folder of valuesOf(/^--project$/)) {
    const project = await readPythonProject(
      detectPackageUsage({ files, gpus: 0, command: "" }, []),
      folder,
      [],
    );
    for (const source of project ? await pathSourcesOf(files, project) : [])
      if (project?.requirements.some(({ name }) => name === source.name)) references.push(source);
  }
  const isSent = (named: string): boolean =>
    setup.includes(`${named}=`) ||
    inputs.files.some(({ path }) => `${path}/`.startsWith(`${uploadedPathOf(named)}/`));
  return references
    .filter(
      ({ named }) =>
        (isOutside(named) || named.startsWith("/")) &&
        !/^\/(input|workspace)\b/.test(named) &&
        !isSent(named),
    )
    .map(({ named, file }) =>
      taskWarning(
        "package-skipped",
        msg`${named} is outside the project and is not uploaded, although ${file} names it.${onCommandLine(` Add \`--with ${named}\`.`)}`,
      ),
    );
}
