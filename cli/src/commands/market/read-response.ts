import { decodeText } from "@dekuper/protocol";

const MAX_NETWORK_FILE_BYTES = 2 ** 20;

/** Reads the text of a response, up to the size of the largest network file. */
export async function readResponse(response: Response): Promise<string> {
  const chunks: Uint8Array[] = [];
  let bytes = 0;
  for await (const chunk of response.body ?? []) {
    chunks.push(chunk);
    bytes += chunk.length;
    if (bytes > MAX_NETWORK_FILE_BYTES) throw new Error("it is larger than any network file");
  }
  return decodeText(Buffer.concat(chunks));
}
