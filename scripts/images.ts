/** `npm run images`: builds the images and the chart, and publishes them. `--help` lists the options, and deploy/README.md explains them. */
import { mkdtempSync, rmSync } from "node:fs";
import { mkdir, rm, writeFile } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join, relative } from "node:path";
import { DekuperError, shellQuote } from "@dekuper/protocol";
import { exitCodeOf, exitCodes, printError, toDekuperError } from "../cli/src/output/errors.ts";
import { Terminal } from "../cli/src/output/terminal.ts";
import { writeArchive, writeChart, writeImages, writeLayers } from "./images/build.ts";
import { type ImagesFile, readImagesFile } from "./images/images-file.ts";
import { buildOci, type Oci, RegistryError } from "./images/oci.ts";
import { type ImagesOptions, readImagesOptions } from "./images/options.ts";
import { requireApt } from "./images/system.ts";

const OCI = "oci://";
const LOG_IN = process.env.DEKUPER_REGISTRY_PASSWORD
  ? "The registry has refused DEKUPER_REGISTRY_USER and DEKUPER_REGISTRY_PASSWORD. Correct them, or unset them and run `docker login`."
  : "Run `docker login` for the registry, or set DEKUPER_REGISTRY_USER and DEKUPER_REGISTRY_PASSWORD.";

const cwd = process.env.INIT_CWD ?? process.cwd();
const out = new Terminal(process, false);
const scratch = mkdtempSync(join(tmpdir(), "dekuper-images-"));
process.once("exit", () => rmSync(scratch, { recursive: true, force: true, maxRetries: 3 }));
process.once("SIGINT", () => process.exit(exitCodes.interrupted));
process.umask(0o022); // the files' modes go into the images
try {
  await publish(readImagesOptions(process.argv.slice(2), cwd));
} catch (thrown) {
  const error = toDekuperError(thrown);
  printError(out, error, process.env.DEKUPER_DEBUG === "1");
  process.exitCode = exitCodeOf(error);
}

async function publish(options: ImagesOptions): Promise<void> {
  const path = join(options.folder, "images.json");
  const save = (file: ImagesFile) => writeFile(path, `${JSON.stringify(file, null, 2)}\n`);
  const before = options.isOnlyCheck ? readImagesFile(path) : undefined;
  if (before === undefined) requireApt();
  out.note("Preparing the tool for registries.");
  const oci = await buildOci();
  const { node, agent, chart } = before ?? (await build(oci, options));
  // Without `access`, so that `--check` can go on from here, and `npm run deploy` cannot.
  await save({ node, agent, chart });
  const isPushed = chart.startsWith(OCI);
  const access = isPushed ? await check(oci, [node, agent, chart.slice(OCI.length)], options) : "archive";
  await save({ node, agent, chart, access });

  const typed = (name: string) => shellQuote(relative(cwd, join(options.folder, name)));
  out.line(`daemon   ${node}`);
  out.line(`agent    ${agent}`);
  out.line(`chart    ${isPushed ? chart : typed(chart)}`);
  if (options.hasArchive) out.line(`archive  ${typed("images.tar")}`);
  out.line();
  const how = {
    public: "Anybody can pull them.",
    private: "They need a login: each provider sets the chart's pullSecret.",
    archive: "Each provider copies the archive into /var/lib/rancher/k3s/agent/images of every machine.",
  };
  out.paragraph(`${how[access]} To name them in a market's network file, add this to \`npm run deploy\`:`);
  out.line(`  --images ${typed("images.json")}`);
}

/** Builds everything, and pushes it if there is a registry. */
async function build(oci: Oci, options: ImagesOptions): Promise<ImagesFile> {
  const { registry, version, folder } = options;
  const failed = (error: unknown) => {
    throw explained(error, `Cannot push to ${registry}`, LOG_IN);
  };
  const tags = ["node", "agent", "dekuper"].map((name) => `${registry}/${name}:${version}`);
  if (registry !== undefined) await oci(["may-push", ...tags]).catch(failed);
  await mkdir(folder, { recursive: true });
  const layers = await writeLayers(scratch, options.architectures, (step) => out.note(step));
  const layout = join(scratch, "layout");
  const images = await writeImages(oci, layers, { layout, prefix: registry ?? "localhost/dekuper", version });
  for (const name of ["images.json", "images.tar"]) await rm(join(folder, name), { force: true });
  const chartFile = `dekuper-${version}.tgz`;
  const metadata = await writeChart(join(folder, chartFile), images, { scratch, version });
  if (options.hasArchive) await writeArchive(layout, join(folder, "images.tar"));
  const references = { node: images.node.reference, agent: images.agent.reference };
  if (registry === undefined) return { ...references, chart: chartFile };
  out.note(`Pushing to ${registry}.`);
  // The chart comes last, so that it never names images that are not there.
  const chart = `${registry}/dekuper:${version}`;
  await oci(["push", layout, images.node.tag, images.agent.tag]).catch(failed);
  await oci(["push-chart", join(folder, chartFile), chart], metadata).catch(failed);
  return { ...references, chart: OCI + chart };
}

/** Pulls as the clusters will. Throws unless the access is as the founder wants it. */
async function check(
  oci: Oci,
  references: readonly string[],
  { isPrivate, folder }: ImagesOptions,
): Promise<"public" | "private"> {
  if (!isPrivate) {
    const to =
      relative(cwd, folder) === join("dist", "images") ? "" : ` --to ${shellQuote(relative(cwd, folder))}`;
    const hint = `Make the repositories node, agent and dekuper public in the registry's settings, and run \`npm run images -- --check${to}\`. To keep them private, add --private to that.`;
    await oci(["pull-as-stranger", ...references]).catch((error) => {
      throw explained(error, "All is pushed, but a stranger cannot pull it", hint);
    });
    return "public";
  }
  await oci(["pull", ...references]).catch((error) => {
    throw explained(error, "All is pushed, but your login cannot pull it", LOG_IN);
  });
  for (const reference of references)
    await oci(["pull-as-stranger", reference]).then(
      () => out.warn(`Anybody can pull ${reference.split("@")[0]}, though you gave --private.`),
      () => undefined,
    );
  return "private";
}

function explained(error: unknown, what: string, hintIfDenied: string): unknown {
  if (!(error instanceof RegistryError)) return error;
  const message = `${what}: ${error.message}`;
  if (error.isDenied) return new DekuperError("LOGIN_MISSING", message, { hint: hintIfDenied });
  return new DekuperError("COMPONENT_FAILED", message, {
    hint: "Check the registry's name, and run the same command again. SSL_CERT_FILE names a certificate authority of your own.",
  });
}
