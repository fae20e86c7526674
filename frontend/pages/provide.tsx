import dynamic from "next/dynamic";
import { sitePage } from "../features/shell/site-page.ts";

export default sitePage({
  title: "Provide",
  Live: dynamic(async () => (await import("../features/provide/provide-page.tsx")).ProvidePage, {
    ssr: false,
  }),
});
