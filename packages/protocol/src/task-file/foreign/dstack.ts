import { parseMiB } from "../../base/units.ts";
import { slugify } from "../name.ts";
import {
  type Accelerator,
  gitInputUrl,
  isYamlFields,
  lowerBoundOf,
  quoteShellPath,
  type Translation,
  toArray,
  type YamlFields,
} from "./translation.ts";

export const DSTACK_ENV_EXPORTS = [
  "export DSTACK_NODE_RANK=$NODE_RANK DSTACK_NODES_NUM=$NNODES DSTACK_MASTER_NODE_IP=$MASTER_ADDR",
  'export DSTACK_NODES_IPS="$(echo "$NODE_IPS" | tr , \'\\n\')" DSTACK_GPUS_PER_NODE=GPUS',
  "export DSTACK_GPUS_NUM=$((NNODES * DSTACK_GPUS_PER_NODE)) DSTACK_MPI_HOSTFILE=$OMPI_MCA_orte_default_hostfile",
  "export DSTACK_RUN_ID=$DEKUPER_TASK_ID DSTACK_JOB_ID=$DEKUPER_TASK_ID-$NODE_RANK",
].join("; ");

const TASK_FIELD_SUPPORT = {
  read: "type name image nvcc commands env nodes resources files repos volumes working_dir max_duration max_price ports stop_criteria spot_policy retry utilization_policy",
  ignored:
    "python shell backends regions availability_zones fleets idle_duration creation_policy startup_order priority tags",
  refused: {
    privileged: "runs no privileged container",
    docker: "runs no Docker inside a task",
    entrypoint: "runs only `commands`",
    registry_auth: "takes the login from your Docker: write `login: true`",
    schedule: "starts a task at once",
  },
};
/** dstack sets no limit to the number of retries. */
const RETRIES = 3;
const GPU_FIELD_SUPPORT = { read: "vendor name count memory total_memory compute_capability", ignored: "" };
const UNSUPPORTED_TYPE_LABELS: Readonly<Record<string, string>> = {
  service: "service",
  "dev-environment": "dev environment",
};

/** Translates a dstack configuration into the fields of a Dekuper task file. `exports` is more shell code to run first. */
export function fromDstack(task: YamlFields, to: Translation, exports = ""): YamlFields {
  to.commandText = toArray(task.commands).join("\n");
  if (task.type !== "task")
    to.refuse(
      "type",
      `runs tasks that end, and no ${UNSUPPORTED_TYPE_LABELS[String(task.type)] ?? task.type}`,
    );
  to.check(task, TASK_FIELD_SUPPORT);
  if (task.stop_criteria === "master-done")
    to.refuse("stop_criteria", "ends a run when all its workers have ended");
  if (task.ports != null) to.notes.push("ports: `dekuper forward RUN PORT` opens one on your machine.");
  if (task.image == null && /^(true|yes|on)$/i.test(String(task.nvcc)))
    to.notes.push(
      "nvcc: the task gets the market's PyTorch image. If that lacks nvcc, name another `image`.",
    );
  to.addVariables(task.env);
  for (const file of toArray(task.files)) {
    const [from = "", path = from] = isYamlFields(file)
      ? [file.local_path, file.path].map(String)
      : String(file).split(":");
    to.send("files", from, path);
  }
  const repos = toArray(task.repos).map((repo) => parseRepo(repo, to));
  for (const repo of repos) to.send("repos", ...repo);
  for (const volume of toArray(task.volumes)) {
    const [from = "", path = ""] = isYamlFields(volume)
      ? [volume.instance_path ?? volume.name, volume.path].map(String)
      : String(volume).split(":");
    if (/cache/i.test(path)) to.notes.push(`volumes: ${path} begins empty in each run.`);
    else if (!from.startsWith("/") || /checkpoint|ckpt|output/i.test(path)) to.keep("volumes", path);
    else to.refuse("volumes", `gives no task a folder of the machine, such as ${from}`);
  }

  const workingDir = task.working_dir == null ? undefined : String(task.working_dir);
  if (workingDir !== undefined && /^[/~]/.test(workingDir)) to.showInputsIn(workingDir);

  const given = to.fieldsAt("resources", task.resources);
  to.check(given, { read: "gpu cpu memory shm_size disk", ignored: "" }, "resources.");
  if (isYamlFields(given.gpu)) to.check(given.gpu, GPU_FIELD_SUPPORT, "resources.gpu.");
  const kinds = parseGpuSpec(given.gpu);
  if (/arm/i.test(String(isYamlFields(given.cpu) ? given.cpu.arch : given.cpu)))
    to.refuse("resources.cpu", "cannot choose ARM processors");
  const cpu = isYamlFields(given.cpu)
    ? (given.cpu.count ?? given.cpu)
    : given.cpu?.toString().replace(/:?x86:?/, "") || undefined;
  const storage = isYamlFields(given.disk) ? given.disk.size : given.disk;
  const resources = to.resources("resources.gpu", kinds, {
    cpu,
    memory: given.memory,
    storage,
    shm: given.shm_size,
  });
  const capability = isYamlFields(given.gpu) && kinds[0]?.count ? given.gpu.compute_capability : undefined;
  const lines = toArray(task.commands).map((line) =>
    String(line)
      .trimEnd()
      .replace(/\$\{\{ *run\.args *\}\}/g, ""),
  );
  if (lines.length === 0) to.refuse("commands", "launches no machine without a command");
  const [placeholder] = /\$\{\{.*?\}\}/.exec(JSON.stringify([lines, task.env])) ?? [];
  if (placeholder !== undefined) to.refuse(placeholder, "fills in only variables: name one under `env`");
  const folder = workingDir
    ? [`mkdir -p ${quoteShellPath(workingDir)} && cd ${quoteShellPath(workingDir)} || exit`]
    : [];
  const repo = repos[0]?.[1];
  const repoDir =
    repo === undefined ? "" : ` DSTACK_REPO_DIR="$(cd ${quoteShellPath(repo)} 2>/dev/null && pwd)"`;
  // dstack joins commands with `&&`, so a multi-line command fails only if its last line does.
  const run = [...folder, `export DSTACK_WORKING_DIR="$PWD"${repoDir}`, lines.join("\n(exit $?) || exit\n")];
  const name = slugify(String(task.name ?? "task"));
  // dstack's `max_price` is per machine, whereas `rate` covers the whole run.
  const total = Number(task.max_price) * Number(task.nodes);
  const rate = total > 0 ? `${Number(total.toFixed(6))}` : task.max_price;
  const variables = `${DSTACK_ENV_EXPORTS.replace("=GPUS", `=${kinds[0]?.count ?? 0}`)} DSTACK_RUN_NAME=${name}${exports}`;
  const image = task.image == null ? undefined : String(task.image);
  const duration = task.max_duration === "off" ? undefined : withSeconds(task.max_duration);
  return {
    name: task.name,
    workers: task.nodes,
    interruptible: acceptsSpot(task.spot_policy, to),
    rate,
    retries: retriesOf(task.retry, to),
    minUtilization: minUtilizationOf(to.fieldsAt("utilization_policy", task.utilization_policy)),
    resources: {
      ...resources,
      ...(capability != null && { capability: toArray(capability).join(".") }),
      duration,
    },
    ...to.finish({ variables, run: run.join("\n"), image }),
  };
}

/** A duration without a unit is in seconds. */
const withSeconds = (duration: unknown): string | undefined => duration?.toString().replace(/^\d+$/, "$&s");

/** Reads `retry`. Only its event `error` needs a setting: a run always outlives an interruption. */
function retriesOf(retry: unknown, to: Translation): number | undefined {
  const isOnError = isYamlFields(retry)
    ? retry.on_events == null || toArray(retry.on_events).includes("error")
    : /^(true|yes|on)$/i.test(String(retry));
  if (!isOnError) return undefined;
  to.notes.push(`retry: a failed command restarts ${RETRIES} times, unless you set \`retries\`.`);
  return RETRIES;
}

function minUtilizationOf({ min_gpu_utilization, time_window }: YamlFields): YamlFields | undefined {
  const percent = Number(min_gpu_utilization ?? 0);
  return percent === 0 ? undefined : { percent, window: withSeconds(time_window) };
}

function acceptsSpot(policy: unknown, to: Translation): boolean | undefined {
  if (policy == null) return undefined;
  if (policy === "spot" || policy === "auto") return true;
  if (policy !== "on-demand")
    to.notes.push("spot_policy: expected spot, auto or on-demand. Any other value counts as on-demand.");
  return false;
}

/** Returns where a repository comes from, and its path in the pod. */
function parseRepo(repo: unknown, to: Translation): [from: string, path: string] {
  const [, url, folder, rest] =
    /^(?:(\w+:\/\/[^/]*[^:]*|[^:/]*@[^:]*:[^:]*)|((?:[a-z]:[\\/])?[^:]*))(?::(.*))?$/is.exec(String(repo)) ??
    [];
  const fields: YamlFields = isYamlFields(repo) ? repo : { url, local_path: folder, path: rest };
  const version = fields.hash ?? fields.branch;
  const path = String(fields.path ?? ".");
  if (fields.url != null) return [gitInputUrl(fields.url, version), path];
  if (version != null)
    to.refuse("repos", `uploads a folder as it is, and not at ${version}: name the repository's \`url\``);
  return [String(fields.local_path), path];
}

/** Reads `nvidia:A100,H100:80GB:1..8` in any order and with any part missing, or the same as a map. */
export function parseGpuSpec(given: unknown): Accelerator[] {
  if (given == null) return [];
  const {
    name,
    count: range,
    memory,
    total_memory,
    vendor,
  } = isYamlFields(given) ? given : splitGpuSpec(String(given));
  // A range without a lower bound needs only one GPU.
  const count = Number(
    lowerBoundOf(isYamlFields(range) ? range.min : range?.toString().replace(/^\.\..*/, "1")) ?? 1,
  );
  const gib = (size: unknown): number =>
    parseMiB(lowerBoundOf(size)?.replace(/^[\d.]+$/, "$&GB") ?? "1MB") / 1024;
  const least = Math.max(gib(memory), gib(total_memory) / Math.max(1, count));
  const size = (memory ?? total_memory) == null ? "" : `${Math.ceil(least)}GB`;
  const isOther = vendor != null && !/^nvidia$/i.test(String(vendor));
  const names = isOther ? [vendor] : toArray(name).join().split(",");
  return names.map((model) => ({ model: [model, size].filter(Boolean).join(" "), count }));
}

function splitGpuSpec(text: string): YamlFields {
  const words = text
    .replaceAll(" ", "")
    .split(":")
    .filter((word) => !/^(nvidia)?$/i.test(word));
  return {
    name: words.find((word) => /^[a-z]/i.test(word)),
    memory: words.find((word) => /^[\d.].*[a-z]/i.test(word)),
    count: words.find((word) => /^[\d.]+$/.test(word)),
  };
}
