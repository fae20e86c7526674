import dynamic from "next/dynamic";
import { Headline } from "../features/gpus/headline.tsx";
import { definePage } from "../features/shell/site-page.ts";

export default definePage({
  title: "GPUs",
  Static: Headline,
  Live: dynamic(async () => (await import("../features/gpus/gpu-list.tsx")).GpuList, { ssr: false }),
});
