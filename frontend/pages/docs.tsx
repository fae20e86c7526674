import dynamic from "next/dynamic";
import { DocsPage } from "../features/shell/docs-page.tsx";
import { definePage } from "../features/shell/site-page.ts";

export default definePage({
  title: "Docs",
  Static: DocsPage,
  Live: dynamic(async () => (await import("../features/shell/market-facts.tsx")).MarketFacts, { ssr: false }),
});
