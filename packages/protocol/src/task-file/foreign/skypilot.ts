import { MAX_RETRIES } from "../../task/spec.ts";
import {
  type Accelerator,
  gitInputUrl,
  isYamlFields,
  type Translation,
  toArray,
  type YamlFields,
} from "./translation.ts";

export const SKYPILOT_ENV_EXPORTS = [
  "export SKYPILOT_NODE_RANK=$NODE_RANK SKYPILOT_NUM_NODES=$NNODES SKYPILOT_TASK_ID=$DEKUPER_TASK_ID",
  'export SKYPILOT_NODE_IPS="$(echo "$NODE_IPS" | tr , \'\\n\')" SKYPILOT_NUM_GPUS_PER_NODE=GPUS',
  'export SKYPILOT_SETUP_NODE_RANK=$NODE_RANK SKYPILOT_SETUP_NODE_IPS="$SKYPILOT_NODE_IPS" SKYPILOT_SETUP_NUM_GPUS_PER_NODE=GPUS',
].join("; ");

const TASK_FIELD_SUPPORT = {
  read: "name workdir num_nodes resources envs secrets file_mounts setup run",
  ignored: "config inputs outputs",
  refused: {
    service: "runs tasks that end, and no service",
    pool: "has no pools of workers",
    volumes: "cannot reach SkyPilot's volumes; its own task files have `volumes`",
  },
};
const RESOURCE_FIELD_SUPPORT = {
  read: "accelerators gpus cpus memory disk_size image_id any_of ordered instance_type ports use_spot job_recovery spot_recovery",
  ignored: "infra cloud region zone disk_tier network_tier labels autostop priority",
  refused: { accelerator_args: "has no TPUs" },
};

/**
 * Translates a SkyPilot task. Its paths are relative to the current directory, and `local` makes them relative to the task
 * file. `exports` is more shell code to run before each script.
 */
export function fromSkyPilot(
  task: YamlFields,
  to: Translation,
  local: (path: string) => string,
  exports = "",
): YamlFields {
  to.commandText = toArray(task.run).join("\n");
  to.check(task, TASK_FIELD_SUPPORT);
  to.addVariables(task.envs);
  // `secrets:NAME` refers to a secret on SkyPilot's server. In Dekuper, the user supplies the value.
  const named = (name: unknown): string => String(name).replace(/^secrets:(\w+\.)?/, "");
  const { secrets } = task;
  to.addVariables(
    isYamlFields(secrets)
      ? Object.fromEntries(Object.entries(secrets).map(([name, value]) => [named(name), value]))
      : toArray(secrets).map(named),
  );
  to.secrets.push(...(isYamlFields(secrets) ? Object.keys(secrets) : toArray(secrets)).map(named));
  const { workdir } = task;
  if (isYamlFields(workdir))
    to.inputs.push({ from: to.expand("workdir", gitInputUrl(workdir.url, workdir.ref)), to: "" });
  else if (workdir != null) to.inputs.push({ from: local(to.expand("workdir", String(workdir))), to: "" });
  if (/sky_workdir/.test(`${task.setup} ${task.run}`)) to.link("/input", "~/sky_workdir");
  for (const [written, mount] of Object.entries(to.fieldsAt("file_mounts", task.file_mounts))) {
    const field = `file_mounts.${written}`;
    const [path, source] = [to.expand(field, written), isYamlFields(mount) ? mount.source : mount];
    if (source == null) to.keep("file_mounts", path);
    else if (typeof source !== "string") to.refuse(field, "takes one source for a path");
    else if (isYamlFields(mount) && /checkpoint|ckpt|output/i.test(path) && mount.mode !== "COPY")
      to.refuse(
        field,
        "cannot mount a bucket for writing: without `source`, the folder comes back with the result",
      );
    else to.send(field, local(to.expand(field, source)), path);
    if (isYamlFields(mount) && source != null && mount.mode !== "COPY")
      to.notes.push(`file_mounts: ${path} is a copy. What the task writes there does not reach the bucket.`);
  }

  const usual = to.fieldsAt("resources", task.resources);
  const choices = [...toArray(usual.any_of), ...toArray(usual.ordered)]
    .filter(isYamlFields)
    .map((choice) => ({ ...usual, ...choice }));
  const [first = usual] = choices;
  to.check(first, RESOURCE_FIELD_SUPPORT, "resources.");
  const kinds = [first, ...choices.slice(1)].flatMap(({ accelerators, gpus }) =>
    acceleratorsOf(accelerators ?? gpus),
  );
  if (first.instance_type != null && kinds.length === 0)
    to.refuse(
      "resources.instance_type",
      "knows no cloud's machines: name `accelerators`, `cpus` and `memory`",
    );
  if (first.ports != null)
    to.notes.push("resources.ports: none is public. `dekuper forward RUN PORT` opens one on your machine.");
  const sizes = { cpu: first.cpus, memory: first.memory, storage: first.disk_size, shm: undefined };
  const resources = to.resources("resources.accelerators", kinds, sizes);
  const variables = SKYPILOT_ENV_EXPORTS.replaceAll("=GPUS", `=${kinds[0]?.count ?? 0}`) + exports;
  const [setup, run] = [task.setup, task.run].map((script) =>
    script == null ? undefined : toArray(script).join("\n"),
  );
  if (run === undefined) return to.refuse("run", "launches no machine without a command");
  return {
    name: task.name,
    workers: task.num_nodes,
    interruptible: acceptsSpot([first, ...choices], to),
    retries: retriesOf(first.job_recovery ?? first.spot_recovery, to),
    resources,
    ...to.finish({ variables, setup, run, image: imageOf(first.image_id, to) }),
  };
}

/** Reads `job_recovery`. A plain string is only a strategy for choosing the next region. */
function retriesOf(recovery: unknown, to: Translation): number | undefined {
  if (!isYamlFields(recovery)) return undefined;
  if (recovery.recover_on_exit_codes != null)
    to.notes.push("recover_on_exit_codes: all exit codes count towards max_restarts_on_errors alike.");
  if (recovery.max_restarts_on_errors == null) return undefined;
  const restarts = Number(recovery.max_restarts_on_errors);
  if (restarts > MAX_RETRIES) to.notes.push(`max_restarts_on_errors: at most ${MAX_RETRIES}.`);
  return Math.min(restarts, MAX_RETRIES);
}

/** Tells whether any of a task's alternatives sets `use_spot`. Returns undefined if none has the field. */
function acceptsSpot(choices: readonly YamlFields[], to: Translation): boolean | undefined {
  const values = choices.flatMap(({ use_spot }) => toArray(use_spot)).map(String);
  if (!values.every((value) => /^(true|yes|on|false|no|off)$/i.test(value)))
    to.notes.push("resources.use_spot: expected true or false. Any other value counts as false.");
  return values.length === 0 ? undefined : values.some((value) => /^(true|yes|on)$/i.test(value));
}

/** Parses `H100`, `H100:8`, `{H100: 8}`, and lists and sets of them. Fractional GPUs are rounded up. */
function acceleratorsOf(given: unknown): Accelerator[] {
  const texts = isYamlFields(given)
    ? Object.entries(given).map(([name, count]) => (count == null ? name : `${name}:${count}`))
    : toArray(given).map(String);
  return texts.map((text) => {
    const [, model = "", count = "1"] = /^(?:nvidia:)?(.*?)(?::([\d.]+))?$/i.exec(text) ?? [];
    return { model, count: Math.ceil(Number(count)) };
  });
}

/**
 * Returns the container image for an `image_id`. For SkyPilot's own images it returns undefined, which selects the default
 * image.
 */
function imageOf(id: unknown, to: Translation): string | undefined {
  if (id == null || /^skypilot:/.test(String(id))) return undefined;
  if (typeof id !== "string" || !/^docker:|^[\w.-]+\.\w+\//.test(id))
    return to.refuse("resources.image_id", "runs containers, and no images of machines: write docker:NAME");
  return to.expand("resources.image_id", id.replace(/^docker:/, ""));
}
