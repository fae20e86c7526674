/** Saves bytes as a file of the person's computer. The folders become part of the name. */
export function saveAs(path: string, bytes: Uint8Array | Blob): void {
  const url = URL.createObjectURL(new Blob([bytes as BlobPart], { type: "application/octet-stream" }));
  const link = document.createElement("a");
  link.href = url;
  link.download = path.replaceAll("/", "_");
  link.click();
  setTimeout(() => URL.revokeObjectURL(url), 60_000);
}
