import dynamic from "next/dynamic";
import { definePage } from "../features/shell/site-page.ts";

export default definePage({
  title: "Provide",
  Live: dynamic(async () => (await import("../features/provide/provide-page.tsx")).ProvidePage, {
    ssr: false,
  }),
});
