/** Works out which of the dropped items is the receipt, and what must be compared with it. */

import {
  decodeReceipt,
  type FileSelection,
  isResultArchive,
  missingReceiptError,
  type Receipt,
  selectArchive,
  selectFolder,
  WHOLE_OUTPUT,
} from "@dekuper/client/internal/receipts";
import { blobFile, RECEIPT_PATH } from "@dekuper/client/internal/results";
import { DekuperError, isDekuperError, type SourceFile } from "@dekuper/protocol";
import { type PickedItem, topLevelEntriesOf } from "../draft/picked.ts";

interface FoundReceipt {
  readonly item: PickedItem;
  readonly receipt: Receipt;
}

interface Selected {
  readonly receipt: Receipt;
  readonly selection: FileSelection;
}

export type Missing = "needs-receipt" | "needs-files";

const isFolder = ({ content }: PickedItem): boolean => typeof content === "object";
const isOutput = (item: PickedItem): boolean => isFolder(item) && item.name === WHOLE_OUTPUT;

/**
 * Accepts a result folder, its contents, its ZIP archive, or a receipt with either loose files or one folder of the output. Otherwise
 * it says what is still to come. Throws `RECEIPT_MISSING`, `RECEIPT_INVALID`, `PATH_INVALID` or `USAGE`.
 */
export async function selectDropped(items: readonly PickedItem[]): Promise<Selected | Missing> {
  const loose = await findReceipt(
    items.filter(
      ({ name }) => /receipt.*\.json$/i.test(name) || (items.length <= 2 && name.endsWith(".json")),
    ),
  );
  const rest = items.filter((item) => item !== loose?.item);
  if (rest.length === 0) return "needs-files";
  const folder = rest.find(isFolder);
  if (folder === undefined)
    return (await selectFiles(await filesOf(rest), loose?.receipt)) ?? "needs-receipt";
  const isContents = rest.some(isOutput);
  if (!isContents && rest.length > 1)
    throw new DekuperError("USAGE", "Only one folder can be verified at a time, without other files.", {
      hint: "Start over, and drop the whole result folder.",
    });
  const inside = isContents ? rest : await childrenOf(folder);
  const found = loose ?? (await findReceipt(inside.filter(({ name }) => name === RECEIPT_PATH)));
  if (found === undefined) {
    if (!inside.some(isOutput) || (isContents && rest.length === 1)) return "needs-receipt";
    throw missingReceiptError(inside.map(({ name }) => name));
  }
  const { receipt } = found;
  const files = await filesOf(inside.filter((item) => item !== found.item));
  return { receipt, selection: selectFolder(receipt, isContents ? "" : folder.name, files) };
}

async function selectFiles(
  files: readonly SourceFile[],
  receipt: Receipt | undefined,
): Promise<Selected | undefined> {
  const [only, ...others] = files;
  if (only === undefined || others.length > 0 || !isResultArchive(only, receipt))
    return receipt && { receipt, selection: { entries: files } };
  return selectArchive(only, receipt).catch((error: unknown): undefined => {
    if (!isDekuperError(error, "RECEIPT_MISSING")) throw error;
  });
}

async function findReceipt(candidates: readonly PickedItem[]): Promise<FoundReceipt | undefined> {
  for (const item of candidates) {
    if (typeof item.content === "object") continue;
    const receipt = decodeReceipt(new Uint8Array(await (await item.content()).arrayBuffer()));
    if (receipt !== undefined) return { item, receipt };
  }
  return undefined;
}

const childrenOf = async (folder: PickedItem): Promise<PickedItem[]> =>
  (await topLevelEntriesOf(folder)).map(([name, content]) => ({ name, content }));

async function filesOf(
  items: readonly PickedItem[],
  prefix = "",
  found: SourceFile[] = [],
): Promise<SourceFile[]> {
  for (const item of items)
    if (typeof item.content === "object")
      await filesOf(await childrenOf(item), `${prefix}${item.name}/`, found);
    else found.push(blobFile(prefix + item.name, await item.content()));
  return found;
}
