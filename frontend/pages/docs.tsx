import dynamic from "next/dynamic";
import { DocsPage } from "../features/shell/docs-page.tsx";
import { sitePage } from "../features/shell/site-page.ts";

export default sitePage({
  title: "Docs",
  Static: DocsPage,
  Live: dynamic(async () => (await import("../features/shell/market-facts.tsx")).MarketFacts, { ssr: false }),
});
