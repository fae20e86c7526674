/** Checks and warnings for a "light" local market, which runs pods as local processes. See docs/start/local-market.md. */
import {
  DekuperError,
  msg,
  type Network,
  onCommandLine,
  subject,
  type TaskSpec,
  type TaskWarning,
  taskWarning,
} from "@dekuper/protocol";

const KUBERNETES_HINT = "start the market with --kubernetes, which needs Debian and root";
/** Matches an unconditional `apt install`: not indented, as it would be inside an `if`, and with no `||` fallback. */
const ALWAYS_CALLS_APT = /^(sudo )?apt(-get)? [^|\n]*\binstall\b[^|\n]*$/m;

/** The kind of finding for a task that would run as a plain process. */
export const NOT_ISOLATED = "not-isolated";

export const needsConsentToRunUnisolated = (network: Pick<Network, "light" | "allowsUnisolated">): boolean =>
  network.light === "processes" && network.allowsUnisolated !== true;

/** Throws `IMAGE_INVALID` if a light market would have to pull this image. */
export function requireAvailableImage(image: string, { light, images }: Network): void {
  if (light === undefined || Object.entries(images).flat().includes(image)) return;
  throw new DekuperError(
    "IMAGE_INVALID",
    msg`${subject("image")}a light market cannot run ${image}, because its pods are local processes.`,
    {
      details: { got: image },
      hint: `Use \`template: pytorch\` or \`batch\` in place of the image, or ${KUBERNETES_HINT}.`,
    },
  );
}

/**
 * Throws `TASK_FILE_INVALID` if the task requires something that a light market cannot provide, and returns warnings where
 * its code only suggests so. `sources` holds the text of the scripts that the task runs.
 */
export function reviewForLightMarket(
  spec: TaskSpec,
  sources: readonly string[],
  network: Network,
): TaskWarning[] {
  if (network.light === undefined) return [];
  requireAvailableImage(spec.image, network);
  const warnings: TaskWarning[] = [];
  const shellText = [spec.setup ?? "", spec.command.join(" ")].join("\n");
  const noApt = "a light market has no system of its own for apt to install into.";
  const hint = `Tasks see the programs in your /usr. For others, ${KUBERNETES_HINT}.`;
  if (/^(set -- ')?dekuper-apt /m.test(spec.setup ?? ""))
    throw new DekuperError("USAGE", `--apt: ${noApt}`, { hint });
  if (ALWAYS_CALLS_APT.test(spec.setup ?? ""))
    throw new DekuperError("TASK_FILE_INVALID", msg`${subject("setup")}${noApt}`, {
      details: { field: "setup" },
      hint,
    });
  if (/\bapt(-get)? .*\binstall\b/.test(shellText))
    warnings.push(
      taskWarning("no-apt", msg`The task may call apt, but ${noApt}${onCommandLine(` ${hint}`)}`),
    );
  if (network.light === "namespaces") return warnings;

  if (spec.group !== undefined)
    throw new DekuperError(
      "TASK_FILE_INVALID",
      msg`${subject("roles")}this light market cannot connect the members of a run, because it has no user namespaces.`,
      { details: { field: "roles" }, hint: `To run it, ${KUBERNETES_HINT}.` },
    );
  if (spec.providers !== undefined)
    throw new DekuperError(
      "TASK_FILE_INVALID",
      msg`${subject("providers")}this light market cannot connect workers at several providers, because it has no user namespaces.`,
      { details: { field: "providers" }, hint: `Use one provider, or ${KUBERNETES_HINT}.` },
    );
  if (needsConsentToRunUnisolated(network))
    warnings.push({
      kind: NOT_ISOLATED,
      message: "The task is not isolated: it would run as you, and could reach your files and network.",
    });
  const paths = sources.flatMap((source) => source.match(/(?<=^|[\s"'=>])\/[\w./-]+/g) ?? []);
  for (const folder of ["/input", "/output", "/checkpoint", ...(spec.mounts ?? [])])
    if (paths.some((path) => `${path}/`.startsWith(`${folder}/`)))
      warnings.push({
        kind: "fixed-path",
        message: `A script names ${folder}, which is not the task's folder on this light market. Pass that path as an argument or a variable.`,
      });
  return warnings;
}
