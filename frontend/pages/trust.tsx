import dynamic from "next/dynamic";
import { definePage } from "../features/shell/site-page.ts";

export default definePage({
  title: "Who gets your data",
  Live: dynamic(async () => (await import("../features/trust/trust-page.tsx")).TrustPage, { ssr: false }),
});
