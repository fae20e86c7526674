import { markdownTable, type Report, rounded } from "../report.ts";
import { measureTransfer } from "./loopback-transfer.ts";

const MIB_SENT = 2048;

/** Measures how fast data travels between a consumer and a node. */
export async function measureTransfers(): Promise<Report> {
  const { uploadSeconds, downloadSeconds, curlSeconds, memoryMiB } = await measureTransfer(MIB_SENT);
  const upload = { ratio: rounded(curlSeconds / uploadSeconds), mbPerSecond: speed(uploadSeconds) };
  const download = { ratio: rounded(curlSeconds / downloadSeconds), mbPerSecond: speed(downloadSeconds) };
  const table = markdownTable(
    ["", "measured", "aim"],
    [
      ["upload, MB/s", upload.mbPerSecond, ""],
      ["the same / `curl` over HTTPS piped through `age`", upload.ratio, "at least 0.5"],
      ["download, MB/s", download.mbPerSecond, ""],
      ["the same / `curl` over HTTPS piped through `age`", download.ratio, "at least 0.5"],
      ["most memory of client and node, MiB", memoryMiB, "flat"],
    ],
  );
  const method = `The command's transfer code and a node's part server move ${MIB_SENT} MiB over loopback. An upload reads, seals, sends and stores; it ends when the node has synced all parts.`;
  return { figures: { upload, download, memoryMiB }, section: { title: "Data on its way", table, method } };
}

const speed = (seconds: number) => Math.round((MIB_SENT * 2 ** 20) / 1e6 / seconds);
