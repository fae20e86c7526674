import type { ListedFile } from "@dekuper/client/internal/results";
import { useQuery } from "@tanstack/react-query";
import { ErrorNotice } from "../../ui/error-notice.tsx";
import { Facts } from "../../ui/facts.tsx";
import { Skeleton } from "../../ui/page.tsx";
import { MAX_SHOWN_BYTES, parseMetricsJson, previewTextOf } from "./file-content.ts";
import styles from "./files.module.css";
import { type FileSource, streamFile } from "./transfer.ts";

const MAX_PICTURE_BYTES = 16 * 2 ** 20;

/** Encodes an image as a `data:` URL. With a `blob:` URL, an SVG opened in a tab could run scripts in the app's origin. */
function dataUrlOf(blob: Blob, type: string): Promise<string> {
  const reader = new FileReader();
  reader.readAsDataURL(blob.slice(0, blob.size, type));
  return new Promise((resolve) => reader.addEventListener("loadend", () => resolve(String(reader.result))));
}

/** Previews an image or a small text file. */
export function Preview({ path, size, source }: ListedFile & { source: FileSource }) {
  const kind = /\.(png|jpe?g|gif|webp|svg)$/.exec(path.toLowerCase())?.[1]?.replace("svg", "svg+xml");
  const { data, error } = useQuery({
    queryKey: ["preview", path, size],
    queryFn: async () => {
      if (size > (kind ? MAX_PICTURE_BYTES : MAX_SHOWN_BYTES)) return {};
      const blob = await streamFile(source, path, (bytes) => new Response(bytes).blob());
      return kind
        ? { picture: await dataUrlOf(blob, `image/${kind}`) }
        : { text: previewTextOf(new Uint8Array(await blob.arrayBuffer())) };
    },
    gcTime: 0,
  });
  if (data === undefined) return error ? <ErrorNotice error={error} /> : <Skeleton height="6rem" />;
  // biome-ignore lint/performance/noImgElement: no server has this picture
  if (data.picture) return <img className={styles.picture} src={data.picture} alt={`Content of ${path}`} />;
  if (data.text === undefined)
    return <p className="muted">This file is too large to preview, or is not text.</p>;
  const figures = parseMetricsJson(path, data.text);
  return figures ? <Facts facts={figures} /> : <pre className={styles.text}>{data.text}</pre>;
}
