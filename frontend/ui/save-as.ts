/** Saves bytes as a file of the person's computer. The name loses its folders. */
export function saveAs(path: string, bytes: Uint8Array): void {
  const url = URL.createObjectURL(new Blob([bytes as Uint8Array<ArrayBuffer>]));
  const link = document.createElement("a");
  link.href = url;
  link.download = path.split("/").at(-1) ?? "output";
  link.click();
  setTimeout(() => URL.revokeObjectURL(url), 60_000);
}
