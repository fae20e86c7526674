/**
 * The signature of a lab's network file. The founder numbers and signs each version, so that whoever has one version can take a
 * later one from any source. The signature covers every field, also those that this release does not know.
 */
import { type Hex, isAddressEqual, isHex, type LocalAccount, recoverMessageAddress } from "viem";
import { canonicalJson, tryParseJson } from "../base/canonical-json.ts";
import { DekuperError } from "../base/errors.ts";
import { type Deployment, type Lab, type Network, networkSchema } from "./deployment.ts";

type Content = Readonly<Record<string, unknown>>;

/** A lab's network file. `content` is its JSON, with the signature and with unknown fields. */
export interface LabFile {
  readonly network: Network & { readonly lab: Lab };
  readonly content: Content;
}

/** Labs that were last published by release 0.5.0 have no number. */
export const serialOf = (lab: Pick<Lab, "serial"> | undefined): number => lab?.serial ?? 0;

const statementOf = ({ signature: _, ...content }: Content): string =>
  `Dekuper network file\n${new TextDecoder().decode(canonicalJson(content))}`;

/** Returns the text of the signed file. */
export async function signLabFile(content: Content, founder: LocalAccount): Promise<string> {
  const signature = await founder.signMessage({ message: statementOf(content) });
  return `${JSON.stringify({ ...content, signature }, null, 2)}\n`;
}

/** Returns undefined unless `text` is a lab's network file. It does not check the signature. */
export function parseLabFile(text: string): LabFile | undefined {
  const content = tryParseJson<Content>(text);
  const { data } = networkSchema.safeParse(content);
  return content && data?.lab && !data.local ? { network: { ...data, lab: data.lab }, content } : undefined;
}

/** Throws `CONFIG_INVALID` unless this lab's founder has signed `text`, and it is at least as new as `known`. */
export async function verifyLabFile(text: string, known: Lab, deployment?: Deployment): Promise<LabFile> {
  const refused = (why: string): DekuperError =>
    new DekuperError("CONFIG_INVALID", `This network file ${why}.`, {
      hint: "Nothing was changed. Ask the founder for the lab's current address.",
    });
  const file = parseLabFile(text);
  if (file === undefined) throw refused("is not a lab's");
  const { network, content } = file;
  if (!isAddressEqual(network.lab.founder, known.founder)) throw refused("belongs to another lab");
  if (deployment !== undefined && !keepsDeployment(network.deployment, deployment))
    throw refused("names other contracts than the lab's");
  if (!(await isSignedBy(content, known.founder))) throw refused("is not signed by the lab's founder");
  if (serialOf(network.lab) < serialOf(known)) throw refused("is older than the one that you have");
  return file;
}

/** A later file may add a contract, but neither drop nor replace one. */
export const keepsDeployment = (later: Deployment, known: Deployment): boolean =>
  JSON.stringify(later, Object.keys(known)) === JSON.stringify(known, Object.keys(known));

async function isSignedBy(content: Content, founder: Hex): Promise<boolean> {
  const { signature } = content;
  try {
    if (!isHex(signature)) return false;
    return isAddressEqual(await recoverMessageAddress({ message: statementOf(content), signature }), founder);
  } catch {
    return false; // The signature or the text is malformed.
  }
}
