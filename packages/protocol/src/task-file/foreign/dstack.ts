import { type Accelerator, type Fields, isFields, leastOf, listOf, type Translation } from "./translation.ts";

export const DSTACK_VARIABLES = [
  "export DSTACK_NODE_RANK=$NODE_RANK DSTACK_NODES_NUM=$NNODES DSTACK_MASTER_NODE_IP=$MASTER_ADDR",
  'export DSTACK_NODES_IPS="$(echo "$NODE_IPS" | tr , \'\\n\')" DSTACK_GPUS_PER_NODE=GPUS',
  "export DSTACK_GPUS_NUM=$((NNODES * DSTACK_GPUS_PER_NODE)) DSTACK_MPI_HOSTFILE=$OMPI_MCA_orte_default_hostfile",
  "export DSTACK_RUN_ID=$DEKUPER_TASK_ID DSTACK_JOB_ID=$DEKUPER_TASK_ID-$NODE_RANK",
].join("; ");

const TASK = {
  read: "type name image commands env nodes resources files repos volumes working_dir max_duration max_price ports stop_criteria",
  ignored:
    "python shell spot_policy retry backends regions availability_zones fleets idle_duration creation_policy startup_order priority tags",
  refused: {
    privileged: "runs no privileged container",
    docker: "runs no Docker inside a task",
    groups: "runs the same command on all workers",
    nvcc: "has no default image with a compiler: name an `image`",
    entrypoint: "runs only `commands`",
    registry_auth: "takes the login from your Docker: write `login: true`",
    schedule: "starts a task at once",
  },
};
const KINDS: Readonly<Record<string, string>> = { service: "service", "dev-environment": "dev environment" };

/** Translates a configuration of dstack. */
export function fromDstack(task: Fields, to: Translation): Fields {
  if (task.type !== "task")
    to.refuse("type", `runs tasks that end, and no ${KINDS[String(task.type)] ?? task.type}`);
  to.check(task, TASK);
  if (task.stop_criteria === "master-done")
    to.refuse("stop_criteria", "ends a run when all its workers have ended");
  if (task.ports != null) to.notes.push("ports: `dekuper forward RUN PORT` opens one on your machine.");
  to.addVariables(task.env);
  for (const file of listOf(task.files)) {
    const [from = "", path = from.replace(/^\/.*\//, "")] = isFields(file)
      ? [file.local_path, file.path].map(String)
      : String(file).split(":");
    to.send("files", from, path);
  }
  for (const repo of listOf(task.repos)) to.send("repos", ...repoOf(repo));
  for (const volume of listOf(task.volumes)) {
    const [from = "", path = ""] = isFields(volume)
      ? [volume.instance_path ?? volume.name, volume.path].map(String)
      : String(volume).split(":");
    if (/cache/i.test(path)) to.notes.push(`volumes: ${path} begins empty in each run.`);
    else if (!from.startsWith("/") || /checkpoint|ckpt|output/i.test(path)) to.keep("volumes", path);
    else to.refuse("volumes", `gives no task a folder of the machine, such as ${from}`);
  }

  const given = isFields(task.resources) ? task.resources : {};
  to.check(given, { read: "gpu cpu memory shm_size disk", ignored: "" }, "resources.");
  const kinds = gpusOf(given.gpu);
  const cpu = isFields(given.cpu) ? given.cpu.count : given.cpu?.toString().replace(/^x86:/, "");
  const storage = isFields(given.disk) ? given.disk.size : given.disk;
  const resources = to.resources("resources.gpu", kinds, {
    cpu,
    memory: given.memory,
    storage,
    shm: given.shm_size,
  });
  const lines = listOf(task.commands).map((line) =>
    String(line)
      .trimEnd()
      .replace(/\$\{\{ *run\.args *\}\}/g, ""),
  );
  if (lines.length === 0) to.refuse("commands", "hires no machine without a command");
  const [placeholder] = /\$\{\{.*?\}\}/.exec(JSON.stringify([lines, task.env])) ?? [];
  if (placeholder !== undefined) to.refuse(placeholder, "fills in only variables: name one under `env`");
  const folder = task.working_dir == null ? [] : [`mkdir -p ${task.working_dir} && cd ${task.working_dir}`];
  const name = String(task.name ?? "task").replace(/[^\w-]/g, "-");
  const variables = `${DSTACK_VARIABLES.replace("=GPUS", `=${kinds[0]?.count ?? 0}`)} DSTACK_RUN_NAME=${name}`;
  const image = task.image == null ? undefined : String(task.image);
  const duration =
    task.max_duration === "off" ? undefined : task.max_duration?.toString().replace(/^\d+$/, "$&s");
  return {
    ...{ name: task.name, workers: task.nodes, rate: task.max_price, resources: { ...resources, duration } },
    ...to.finish({ variables, run: ["set -e", ...folder, ...lines].join("\n"), image }),
  };
}

/** Returns where a repository comes from, and its path in the pod. */
function repoOf(repo: unknown): [from: string, path: string] {
  const [, written = "", rest = "."] = /^(.*?)(?::([/~.][^/].*|\.))?$/.exec(String(repo)) ?? [];
  const fields: Fields = isFields(repo)
    ? repo
    : { path: rest, [written.includes("://") ? "url" : "local_path"]: written };
  const { url, local_path, branch, hash, path } = fields;
  const version = hash ?? branch;
  return [
    url == null ? String(local_path) : `git+${url}${version ? `@${version}` : ""}`,
    String(path ?? "."),
  ];
}

/** Reads `nvidia:A100,H100:80GB:1..8` in any order and with any part missing, or the same as a map. */
function gpusOf(given: unknown): Accelerator[] {
  if (given == null) return [];
  const parts = isFields(given)
    ? [
        given.vendor,
        listOf(given.name).join(),
        given.memory?.toString().replace(/^[\d.]+$/, (range) => `${leastOf(range)}GB`),
        given.count,
      ]
    : String(given).replaceAll(" ", "").split(":");
  const words = parts.flatMap((part) =>
    part == null || /^(nvidia)?$/i.test(String(part)) ? [] : String(part),
  );
  const [names = ""] = words.filter((word) => /^[a-z]/i.test(word));
  const memory = leastOf(words.find((word) => /^[\d.].*[a-z]/i.test(word)));
  const count = Number(leastOf(words.find((word) => /^[\d.]+$/.test(word))) ?? 1);
  return names.split(",").map((name) => ({ model: [name, memory].filter(Boolean).join(" "), count }));
}
