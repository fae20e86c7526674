/** Translates a dstack task with node groups. Each group becomes a role, and the first leads. */

import { fromDstack, parseGpuSpec } from "./dstack.ts";
import { nameParts, type Part, type TranslatedMember } from "./members.ts";
import { type Translation, toArray, type YamlFields } from "./translation.ts";

const GROUP_FIELD_SUPPORT = { read: "name nodes resources commands ports", ignored: "" };
const ADDRESS_PATTERN = /\$\{\{ *groups\[(\d+)\]\.nodes\[(\d+)\]\.IP_ADDRESS *\}\}/g;

export function fromNodeGroups(task: YamlFields, to: Translation): TranslatedMember[] {
  const { groups: listed, resources, stop_criteria, ...shared } = task;
  if (task.type !== "task") fromDstack(task, to); // throws
  for (const field of ["nodes", "commands", "ports"])
    if (toArray(task[field]).length > 0) to.refuse(field, "expects it in each of the `groups`");
  const groups = toArray(listed).map((group) => to.fieldsAt("groups", group));
  const written = groups.map(({ name, nodes }, at) => ({ name: String(name ?? at), nodes }));
  const parts = nameParts(written, "group", to);
  const [lead] = parts as [Part, ...Part[]];
  const endsWithMaster = stop_criteria === "master-done";
  if (endsWithMaster && lead.hosts.length > 1)
    to.refuse("stop_criteria", "ends a run when all nodes of its first group have ended");
  const notes = resources == null ? [] : ["resources: as in dstack, only each group's own count."];
  return groups.map((group, at) => {
    const { role } = parts[at] as Part;
    const own = to.forMember(`groups[${at}]`);
    own.check(group, GROUP_FIELD_SUPPORT);
    own.notes.push(...notes);
    if (parts.length > 1 && !endsWithMaster)
      own.deviations.push(
        `The run would end with its first group, ${lead.role}, even if the others are still working.${lead.hosts.length === 1 ? " If that is right, write `stop_criteria: master-done`." : ""}`,
      );
    const commands = toArray(group.commands).map((line) => withHostnames(String(line), parts, own));
    if (parts.length > 1 && commands.some((line) => line.includes("DSTACK_MPI_HOSTFILE")))
      own.refuse("DSTACK_MPI_HOSTFILE", "lets no group start processes on the nodes of another");
    const exports = parts.length > 1 ? exportsOf(groups, parts, at, to) : "";
    const fields = fromDstack({ ...shared, ...group, name: task.name, commands }, own, exports);
    return { role, fields, to: own };
  });
}

function withHostnames(line: string, parts: readonly Part[], to: Translation): string {
  return line.replace(
    ADDRESS_PATTERN,
    (whole, group: string, node: string) =>
      parts[Number(group)]?.hosts[Number(node)] ?? to.refuse(whole, "finds no such node"),
  );
}

/** dstack numbers the nodes of all groups together, whereas each role has ranks of its own. */
function exportsOf(
  groups: readonly YamlFields[],
  parts: readonly Part[],
  at: number,
  to: Translation,
): string {
  const hosts = parts.flatMap((part) => part.hosts);
  const before = parts.slice(0, at).flatMap((part) => part.hosts).length;
  const gpus = groups.reduce((sum, { resources }, other) => {
    const [kind] = parseGpuSpec(to.fieldsAt("resources", resources).gpu);
    return sum + (kind?.count ?? 0) * (parts[other]?.hosts.length ?? 0);
  }, 0);
  return [
    `; export DSTACK_NODE_RANK=$((${before} + NODE_RANK)) DSTACK_NODES_NUM=${hosts.length} DSTACK_GPUS_NUM=${gpus}`,
    `DSTACK_MASTER_NODE_IP=${hosts[0]} DSTACK_NODES_IPS="$(printf '%s\\n' ${hosts.join(" ")})"`,
  ].join(" ");
}
