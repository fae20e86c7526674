import { X509Certificate } from "node:crypto";
import { lookup } from "node:dns/promises";
import { readFile } from "node:fs/promises";
import type { Lab as LabFields } from "@dekuper/protocol";
import { DekuperError } from "@dekuper/protocol";
import { type Handler, plural, printFields } from "../../../cli/src/plugin-api.ts";
import { findLab, lockLabs } from "./lab-folder.ts";
import { readAuthorities, readPrivateHost, readRegistry } from "./private-hosts.ts";
import { publishNetwork } from "./publish.ts";

interface AllowOptions {
  readonly registry?: boolean;
  readonly remove?: boolean;
  readonly ca?: string;
}

type Allowed = Pick<LabFields, "privateHosts" | "registries" | "privateCa">;

const MAX_ENTRIES = 64;

/** `dekuper market allow [HOST]`: changes or lists the lab's private hosts and registries. */
export const allow: Handler<AllowOptions> = async (context, [typed = ""], options) => {
  const { registry, remove, ca } = options;
  if (typed === "" && (registry || remove))
    throw new DekuperError("USAGE", `--${remove ? "remove" : "registry"} needs a host.`, {
      hint: "`dekuper market allow` lists those that are allowed.",
    });
  const entry = typed === "" ? undefined : (registry ? readRegistry : readPrivateHost)(typed);
  const authorities = ca === undefined ? {} : { privateCa: ca === "none" ? undefined : await readCaFile(ca) };
  const isChange = entry !== undefined || ca !== undefined;
  let lab = await findLab(context);
  if (isChange) {
    using _lock = await lockLabs(context.env);
    lab = await publishNetwork(lab.folder, (network) => ({
      ...network,
      lab: { ...network.lab, ...(entry && withEntry(network.lab ?? {}, entry, options)), ...authorities },
    }));
  }
  const host = remove ? undefined : entry?.replace(/^https?:\/\/|:\d+$/g, "");
  if (host !== undefined)
    await lookup(host).catch(({ code }) =>
      context.out.warn(`${host} does not resolve here (${code}). It must on the workstations.`),
    );
  const { privateHosts = [], registries = [], privateCa, serial = null } = lab.network.lab ?? {};
  const fingerprints = (privateCa?.split(/(?=-----BEGIN)/) ?? []).map(
    (pem) => new X509Certificate(pem).fingerprint256,
  );
  return {
    json: { name: lab.name, serial, privateHosts, registries, authorities: fingerprints },
    print: (out) => {
      const rows = (title: string, entries: readonly string[]): [string, string][] =>
        (entries.length > 0 ? entries : ["none"]).map((text, at) => [at === 0 ? title : "", text]);
      printFields(out, [
        ...rows("hosts", privateHosts),
        ...rows("registries", registries),
        ["authorities", privateCa && plural(fingerprints.length, "certificate")],
      ]);
      if (!isChange) return;
      out.line();
      out.paragraph("Workstations follow within a minute. Tasks that are running keep what they have.");
      if (host !== undefined && !registry) out.next(`dekuper run --allow-host ${host} -- COMMAND`);
    },
  };
};

/** A registry has one entry, with or without TLS. */
function withEntry(allowed: Allowed, entry: string, { registry, remove }: AllowOptions): Allowed {
  const key = registry ? "registries" : "privateHosts";
  const before = allowed[key] ?? [];
  const hostOf = (text: string): string => text.replace(/^https?:\/\//, "");
  const others = before.filter((other) => hostOf(other) !== hostOf(entry));
  if (remove && others.length === before.length)
    throw new DekuperError(
      "NOT_FOUND",
      `${entry} is not among the lab's ${registry ? "registries" : "hosts"}.`,
      {
        hint: "`dekuper market allow` lists them. Give the port, and for a registry add --registry.",
      },
    );
  if (!remove && others.length >= MAX_ENTRIES)
    throw new DekuperError("USAGE", `A lab can have at most ${MAX_ENTRIES} of these.`, {
      hint: "Close one with --remove.",
    });
  return { [key]: remove ? others : [...others, entry].sort() };
}

async function readCaFile(path: string): Promise<string> {
  const pem = await readFile(path, "utf8").catch((cause) => {
    throw new DekuperError("PATH_INVALID", `--ca: ${path} cannot be read (${cause.code}).`, { cause });
  });
  return readAuthorities(pem);
}
